"""The write downtime of a cut: its stored record, its limit, and the duration of its parts."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace

from onebaton.core.errors import DeadlineError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.upgrade.cutover.limits import STANDBY_OUTAGE_S
from onebaton.upgrade.rollout.steps.proof import wait_write_through
from onebaton.upgrade.rollout.steps.step import StepContext, Timed


@dataclass(slots=True)
class Downtime:
    ctx: StepContext
    record: CutoverRecord
    limit_s: float

    def begin(self) -> None:
        now, accepted = self.ctx.clock.now(), self.ctx.accepted.words
        self.save(replace(self.record, began_at=now, cut_index=None, accepted=accepted))

    def save(self, record: CutoverRecord) -> None:
        self.ctx.cutover_note.save(record)
        self.record = record

    def wait_for_end(self) -> None:
        with self.timed("first write through the virtual IP"):
            wait_first_write(self.ctx)
        now = self.ctx.clock.now()
        self.save(self.record.as_served(now))
        self.ctx.reporter.detail(f"write downtime: {now - self.record.began_at:.1f} s at most")

    def require_time(self) -> float:
        limit_s = self.limit_s
        passed_s = self.ctx.clock.now() - self.record.began_at
        if passed_s >= limit_s:
            held_s = STANDBY_OUTAGE_S * self.ctx.deadline_factor
            raise DeadlineError(
                f"the downtime exceeds its limit of {limit_s:g} s: {passed_s:.1f} s have passed",
                resolution="Check which part was slow, then run the same command again. The limit "
                f"is rollout.max_outage_s; with the stand-by it is at most {held_s:g} s, which "
                "timeout_factor raises, unlike with the offline migration (--cut offline).",
            )
        return limit_s - passed_s

    def timed(self, part: str) -> AbstractContextManager[None]:
        return timed(self.ctx, "cutting over", part)


@contextmanager
def timed(ctx: StepContext, doing: str, part: str) -> Iterator[None]:
    begin = ctx.clock.monotonic()
    ctx.reporter.progress(f"{doing}: {part}")
    yield
    ctx.emit(Timed(part, ctx.clock.monotonic() - begin))


def wait_first_write(ctx: StepContext) -> None:
    """Wait until a write through the virtual IP succeeds, polling fast: the zone is down."""
    wait_write_through(ctx, "the virtual IP", ctx.vip_endpoint, interval_s=0.05)
