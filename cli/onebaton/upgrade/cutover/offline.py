"""The cut by offline migration: the whole database is migrated during the downtime."""

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.model.facts import FrontEndFacts
from onebaton.upgrade.cutover.method import CutMethod
from onebaton.upgrade.rollout.steps.proof import (
    require_at_index,
    require_parity_before_start,
    ship_until_caught_up,
)


class OfflineCut(CutMethod):
    def _explain_unready(self, facts: FrontEndFacts) -> str | None:
        if facts.database is None or facts.schema != self.downtime.record.schema:
            return f"{self.new.host.name} holds no copy of the zone's database"
        return f"oned is already running on {self.new.host.name}" if facts.oned_active else None

    def _catch_up(self) -> None:
        new = self.new
        # This creates the database's user: the migrator needs it, and a seed lacks it.
        self.ctx.configure(new.host, new.server.id, (new.server,), preferred=True)
        ship_until_caught_up(self.ctx, self.old.source, new.host)
        self._make_equal(require_parity_before_start)

    def finish_migration(self, index: int) -> None:
        with in_background(self._copy_last_images) as copied:
            self._migrate(index)
            copied.result()

    def promote(self) -> None:
        self.new.start()

    def _migrate(self, index: int) -> None:
        ctx = self.ctx
        # A killed run may have migrated it.
        if self.new.read_facts().schema == self.downtime.record.schema:
            with self.downtime.timed("last records shipped"):
                ctx.frontends.raft.ship_log(self.old.source, self.new.host, up_to=index)
                reached = ctx.frontends.raft.log_position(self.new.host).last_applied
                require_at_index(self.new.host.name, reached, index)
            ctx.cutover.databases.list_alone(self.new.host, server=self.new.server)
        with self.downtime.timed("database migrated"):
            left_s = self.downtime.require_time()
            ctx.cutover.databases.upgrade(self.new.host, source=self.old.source, timeout_s=left_s)
