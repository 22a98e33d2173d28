"""The cut to a held stand-by: its ``oned`` runs already, and only the last batch is migrated."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from onebaton.core.concurrency.parallel import in_background, on_all, on_each
from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError
from onebaton.core.model.cutover import SETTINGS
from onebaton.core.model.facts import FrontEndFacts, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.cutover.method import CutMethod
from onebaton.upgrade.cutover.prepare import hold, require_replica_parity, start_followers
from onebaton.upgrade.rollout.observed import stage_of
from onebaton.upgrade.rollout.steps.proof import require_at_index, require_parity_before_start


class StandbyCut(CutMethod):
    def _explain_unready(self, facts: FrontEndFacts) -> str | None:
        is_held = facts.oned_active and stage_of(facts) is PremigrationStage.HELD
        return None if is_held else f"no stand-by is held on {self.new.host.name}"

    def _catch_up(self) -> None:
        ctx, old, new, others = self.ctx, self.old, self.new, self.others
        self._make_equal(require_replica_parity)
        start_followers(ctx, new.server, others)
        on_all(
            others, partial(ctx.frontends.service.wait_admissible, timeout_s=ctx.timeouts.start_s)
        )
        if ctx.config.rollout.track_changes and old.leader.is_solo:
            ctx.cutover.single.track_changes(old.source, is_on=True)
            # The last round that reads all rows. The rounds below take what was written meanwhile.
            follow = partial(
                ctx.cutover.copies.follow, old.source, timeout_s=ctx.timeouts.catch_up_s
            )
            on_all((new.host, *others), follow)
        hold(ctx, old.source, new.host, new.server, production=[*old.servers], others=others)

    @contextmanager
    def with_migrators_started(self) -> Iterator[None]:
        timeout_s = self.downtime.limit_s + 2 * self.ctx.timeouts.catch_up_s
        prime = partial(self.ctx.cutover.copies.prime, self.old.source, timeout_s=timeout_s)
        self.ctx.reporter.progress("starting the migrators of the last batch")
        with ExitStack() as migrators:
            on_all((self.new.host, *self.others), lambda host: migrators.enter_context(prime(host)))
            yield

    def prepare_election(self) -> None:
        self.new.prepare_election()

    def finish_migration(self, index: int) -> None:
        ctx, source = self.ctx, self.old.source

        def unfence_and_copy() -> None:
            ctx.cutover.standby.unfence(self.new.host, server=self.new.server)
            self._copy_last_images()

        with (
            self.downtime.timed("last records migrated"),
            in_background(unfence_and_copy) as unfenced,
        ):
            try:
                batch = ctx.cutover.copies.follow(
                    source, self.new.host, up_to=index, timeout_s=self.downtime.require_time()
                )
            except DeadlineError:
                # This raises a clearer error if the downtime has reached its limit.
                self.downtime.require_time()
                raise
            unfenced.result()
        require_at_index(self.new.host.name, batch.reached.last_applied, index)
        if SETTINGS in batch.rows:
            ctx.reporter.warn(
                f"the default quotas were changed in the last seconds: {self.new.server.name} "
                "still uses the previous ones. Set them again (`oneuser defaultquota`, `onegroup "
                "defaultquota`), or restart opennebula.service there when the others have joined"
            )
        with self.downtime.timed("last rows compared"):
            differing = ctx.cutover.copies.differing_rows(source, self.new.host)
        if differing:
            raise StepFailedError(
                f"after the last records, rows on {self.new.host.name} differ from {source.name}",
                details=[f"tables: {', '.join(differing)}"],
                resolution="Rehearse again (`onebaton rehearse`), or use the offline migration "
                "(--cut offline).",
            )

    def promote(self) -> None:
        with self.downtime.timed("stand-by released"):
            self.ctx.cutover.standby.promote(self.new.host, server=self.new.server)

    def complete_others(self) -> None:
        """Bring the other copies to the old zone's last record, so that they can join at once.

        This only saves time: if a copy fails, its node is seeded from the new leader instead.
        """
        ctx, index = self.ctx, self.downtime.record.cut_index

        def complete(host: SshTarget) -> None:
            timeout_s = ctx.timeouts.catch_up_s
            batch = ctx.cutover.copies.follow(
                self.old.source, host, up_to=index, timeout_s=timeout_s
            )
            require_at_index(host.name, batch.reached.last_applied, index)
            require_parity_before_start(ctx, self.new.host, host, outside=True)
            ctx.cutover.copies.mark_complete(host)

        for host, answer in on_each(self.others, complete).items():
            if isinstance(answer, OnebatonError):
                ctx.reporter.warn(
                    f"the copy on {host.name} is unusable and will be reseeded: {answer.message}"
                )
                ctx.cutover.copies.discard(host)
