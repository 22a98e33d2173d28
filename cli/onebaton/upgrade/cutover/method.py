"""What the two methods of a cut have in common."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import RefusedError
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.cutover.downtime import Downtime
from onebaton.upgrade.cutover.new_leader import NewLeader, forget
from onebaton.upgrade.cutover.old_generation import OldGeneration
from onebaton.upgrade.cutover.single import prepare_solo
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.upgrade.rollout.steps.step import StepContext, require_leads


@dataclass(frozen=True)
class CutMethod(ABC):
    """How the new leader gets the zone's data in its own schema.

    :param others: new nodes whose copies are also premigrated.
    """

    ctx: StepContext
    old: OldGeneration
    new: NewLeader
    downtime: Downtime
    others: tuple[SshTarget, ...]
    files: FileHandOver

    def require_ready(self) -> None:
        require_leads(self.ctx, self.old.leader)
        if problem := self._explain_unready(self.new.read_facts()):
            raise RefusedError(problem, resolution="Run the same command again to make a new plan.")

    def prepare(self) -> None:
        """Do all slow work while the old generation still serves."""
        if self.old.leader.is_solo:
            prepare_solo(self.ctx, self.old.source)
        self.files.copy_logs()
        self.files.copy_ahead()
        self._catch_up()
        self.require_ready()

    def with_migrators_started(self) -> AbstractContextManager[None]:
        return nullcontext()

    def prepare_election(self) -> None:  # noqa: B027 - offline, the new server is not running yet
        """Prepare the new server's election, right before the downtime begins."""

    @abstractmethod
    def finish_migration(self, index: int) -> None:
        """Transfer and migrate everything up to the stopped zone's last record."""

    @abstractmethod
    def promote(self) -> None:
        """Let the new server win an election, even if this run dies."""

    def complete_others(self) -> None:  # noqa: B027 - an offline migration has no other copies
        """Complete the copies on the other new nodes, after the downtime."""

    def discard(self) -> None:
        """Kill ``oned`` on the other new nodes; remove the new leader's copy and the record.

        Call it only after the cut was rolled back, when the old generation serves again.
        """
        on_each(self.others, partial(self.ctx.frontends.service.cut_off_leader, drain_s=0.0))
        forget(self.ctx, [self.new.host])

    @abstractmethod
    def _explain_unready(self, facts: FrontEndFacts) -> str | None: ...

    @abstractmethod
    def _catch_up(self) -> None: ...

    def _make_equal(self, compare: Callable[[StepContext, SshTarget, SshTarget], object]) -> None:
        # Without a log, tables can only be compared once their server has stopped.
        if not self.old.leader.is_solo:
            compare(self.ctx, self.old.source, self.new.host)
        # Passwords may have changed since the new nodes were seeded, and the other servers reject a
        # leader that uses an old one.
        self.ctx.frontends.secrets.copy_secrets(self.old.source, [self.new.host, *self.others])

    def _copy_last_images(self) -> None:
        with self.downtime.timed("last images copied"):
            self.files.finish(self.downtime.require_time)
