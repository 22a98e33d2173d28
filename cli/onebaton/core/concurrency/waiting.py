"""Waits for a condition, with a deadline and progress messages."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from onebaton.core.errors import DeadlineError, OnebatonError
from onebaton.core.model.world import Member
from onebaton.core.model.zone import Server
from onebaton.core.ports import Clock, Reporter

#: Never a string: the type checker then rejects a reason that is not wrapped in Pending.
T = TypeVar("T", bound=int | Server | Member | dict[str, str] | None)


@dataclass(frozen=True, slots=True)
class Pending:
    """What a poll saw instead of its result.

    :param reason: one line, which the progress shows too.
    :param details: further lines for the error after a timeout, such as a log (never a secret).
    """

    reason: str
    details: Sequence[str] = ()


def wait_for(
    what: str,
    poll: Callable[[], T | Pending],
    clock: Clock,
    reporter: Reporter,
    *,
    timeout_s: float,
    interval_s: float = 0.5,
    resolution: str = "Find the cause, then run the same command again to resume.",
    error: type[OnebatonError] = DeadlineError,
) -> T:
    """Call ``poll`` until it returns a result; raise ``error`` after ``timeout_s`` seconds."""
    begin = clock.monotonic()
    while isinstance(result := poll(), Pending):
        waited = clock.monotonic() - begin
        if waited >= timeout_s:
            raise error(
                f"timed out after {timeout_s:g} s waiting for {what}",
                details=[f"last seen: {result.reason}", *result.details],
                resolution=resolution,
            )
        reporter.progress(f"waiting for {what}: {result.reason}", waited)
        clock.sleep(interval_s)
    return result
