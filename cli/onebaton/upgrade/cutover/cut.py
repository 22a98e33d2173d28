"""Cut over: stop the old generation permanently, and let a server of the next release lead.

This is the most dangerous step. At every moment:

* no write is acknowledged after the old servers were stopped, and every write acknowledged before
  is in the new leader's database;
* two generations never lead at once, and two machines never hold the virtual IP;
* any failure rolls the cut-over back as long as the new server cannot have won its election;
  once it has led, only ``onebaton rollback`` does;
* if this run dies and is not repeated, one generation starts to serve again by itself: the new one
  if it was released in time, otherwise the old one.

The zone accepts no writes until the new server leads, so everything in between is short, polls at
small intervals, and reports its duration.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import NoReturn

from onebaton.core.concurrency.parallel import in_background, on_each
from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.world import World
from onebaton.upgrade.cutover.auto_restart import arm_auto_restart
from onebaton.upgrade.cutover.method import CutMethod
from onebaton.upgrade.cutover.phase import CutFacts, Phase, is_released, phase_of
from onebaton.upgrade.cutover.single import remove_change_log
from onebaton.upgrade.rollout.steps.proof import leads
from onebaton.upgrade.rollout.steps.step import preparing, require_leads


class AbandonedCutError(StepFailedError):
    """A killed run's cut was rolled back. The zone is sound, so a new cut may begin."""


class Cut:
    """Begins a cut, or continues that of a killed run from the phase that it is in."""

    def __init__(self, method: CutMethod, world: World, version: str) -> None:
        self.world, self.version = world, version
        self.method, self.ctx, self.downtime = method, method.ctx, method.downtime
        self.old, self.new = method.old, method.new

    def run(self) -> None:
        phase = self._observe_phase()
        reason = phase.value.format(new=self.new.host.name)
        abort = partial(self._abort, RefusedError(reason))
        actions: dict[Phase, Callable[[], None]] = {
            Phase.OLD_SERVES: self.begin,
            Phase.OLD_STOPPING: self.execute_cut,
            Phase.RELEASED: self.promote_again,
            Phase.NEW_LEADS: self.finish,
            Phase.ABANDONED: partial(abort, kind=AbandonedCutError),
            Phase.BOTH_MAY_LEAD: abort,
            Phase.BOTH_HAVE_LED: partial(self._refuse_to_choose, reason),
            Phase.NEW_MASKED: abort,
            Phase.COPY_LOST: abort,
            Phase.STANDBY_LOST: abort,
        }
        with self.ctx.cutover.auto_restart.postponing(self.old.hosts):
            actions[phase]()

    def begin(self) -> None:
        with preparing(self.ctx, self.new.host):
            self.method.prepare()
        with (
            self.method.with_migrators_started(),
            self.ctx.guard.quiesce(self.world, self.version) as recheck,
        ):
            self.method.files.require_little_left()
            require_leads(self.ctx, self.old.leader)
            arm_auto_restart(
                self.ctx, self.new.host, outgoing=self.old.hosts, after_s=self.downtime.limit_s
            )
            try:
                recheck()
                self.method.prepare_election()
                # Any of these may have stalled for long enough for another run to take the lock.
                self.ctx.require_lock_now()
                self.ctx.require_no_stop()
            except OnebatonError:
                on_each(self.old.hosts, self.ctx.cutover.auto_restart.cancel_auto_restart)
                raise
            self.downtime.begin()
            self.execute_cut()

    def execute_cut(self) -> None:
        with self._rolling_back_on_error(never_released=True):
            self.old.stop_and_mask(self.downtime)
            self.method.finish_migration(self.old.record_last_index(self.downtime))
            self.downtime.require_time()
        with self._rolling_back_on_error(never_released=False):
            self.method.promote()
            self.new.wait_until_leading()
        self.finish()

    def promote_again(self) -> None:
        with self._rolling_back_on_error(never_released=False):
            self.old.stop_and_mask(self.downtime)
            if self.new.read_facts().oned_active:
                self.method.promote()
            # Start it even if it runs: its node may have restarted it, and then its warm-up has to
            # be ended.
            self.new.start()
            self.new.wait_until_leading()
        self.finish()

    def finish(self) -> None:
        self.downtime.wait_for_end()
        with in_background(
            partial(on_each, self.old.hosts, self.ctx.cutover.auto_restart.cancel_auto_restart)
        ):
            self.method.complete_others()
        remove_change_log(self.ctx, self.old.servers)
        self.method.files.copy_logs()

    def _observe_phase(self) -> Phase:
        record = self.ctx.cutover_note.load()
        if record is None or not record.is_switching:
            return Phase.OLD_SERVES
        try:
            new = self.new.read_facts()
        except OnebatonError as error:
            if isinstance(error, UnavailableError) or record.cut_index is None:
                self._abort(error)
            raise
        is_abandoned = self.ctx.cutover.auto_restart.is_abandoned(self.new.host)
        new_leads = is_released(record, new) and self.new.is_leading()
        # If the new server answers at the virtual IP, an election of the old ones went unobserved.
        old = self.old.servers if new_leads else [self.old.leader]
        old_leads = any(leads(self.ctx, server) for server in old)
        return phase_of(record, CutFacts(new, is_abandoned, old_leads, new_leads))

    def _refuse_to_choose(self, reason: str) -> NoReturn:
        raise RefusedError(
            f"{reason}: nothing was changed",
            details=["each generation may hold writes that the other lacks"],
            resolution="Stop and mask opennebula.service on the old servers now, remove the "
            "virtual IP there, and check what they wrote. Then run the same command again to keep "
            "the new generation, or `onebaton rollback --discard-writes` to keep the old one.",
        )

    def _abort(
        self, error: OnebatonError, kind: type[StepFailedError] = StepFailedError
    ) -> NoReturn:
        self._roll_back(error, never_released=self.downtime.record.cut_index is None, kind=kind)

    @contextmanager
    def _rolling_back_on_error(self, *, never_released: bool) -> Iterator[None]:
        try:
            yield
        except OnebatonError as error:
            self._roll_back(error, never_released=never_released)

    def _roll_back(
        self,
        error: OnebatonError,
        *,
        never_released: bool,
        kind: type[StepFailedError] = StepFailedError,
    ) -> NoReturn:
        """Stop the new server, restart the old generation, and raise an error that reports it.

        :param never_released: the new server never had a server list with which it can win.
        :param kind: of the error, if the old generation serves again.
        :raises LockedError: if another run took the lock while this one was stalled (its machine
            was suspended). The new server may be serving.
        """
        with suppress(UnavailableError):
            self.ctx.require_lock()
        try:
            self.new.stop_unless_served(never_released=never_released)
            self.old.restore()
        except OnebatonError as second:
            raise StepFailedError(
                f"the cut-over failed and was not rolled back: {second.message}",
                details=[*second.details, f"it failed because: {error.message}", *error.details],
                resolution=second.resolution
                or "Run the same command again to finish the cut-over or roll it back.",
            ) from error
        self.method.discard()
        raise kind(
            f"the cut-over failed and was rolled back; the old generation serves: {error.message}",
            details=error.details,
            resolution=error.resolution
            or "Fix the cause, then run the same command again to retry.",
        ) from error
