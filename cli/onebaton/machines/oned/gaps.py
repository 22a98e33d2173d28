"""The gaps between the good answers that a probe gets."""

import heapq
import math
from collections import Counter
from dataclasses import dataclass, field
from typing import Literal

from onebaton.core.views import GapRow

Kind = Literal["read", "write"]

#: Shorter gaps are not listed, nor those as short as the pauses between requests.
MIN_LISTED_GAP_S = 0.5
#: For each target and kind only the longest gaps are kept.
KEPT_GAPS = 50


def _length(gap: tuple[float, float]) -> float:
    return gap[1] - gap[0]


@dataclass(slots=True)
class Ledger:
    """Counts answers, and keeps the longest gaps between good ones; times are monotonic."""

    begin: float
    worth_s: float = math.inf
    counts: Counter[bool] = field(default_factory=Counter)
    end: float | None = None
    #: Whether the last request succeeded.
    is_answering: bool = field(init=False, default=False)
    _last_answer: float = field(init=False)
    #: As ``_last_answer``, or the time of a later request that was skipped.
    _last_good: float = field(init=False)
    _longest: list[tuple[float, float]] = field(init=False, default_factory=list)
    #: Requests that were skipped since the last one that was sent.
    _skipped: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self._last_good = self._last_answer = self.begin

    def take(self, at: float, *, is_good: bool, is_slow: bool = False) -> None:
        """Count an answer, or a missing one, in the order of time; ignored after the end.

        :param is_slow: it has not failed, but it does not end a gap.
        """
        if self.end is None:
            self.counts[is_good] += 1
            self.is_answering = is_good and not is_slow
            if not self.is_answering:
                # The requests that were skipped before it may have fared no better.
                self._last_good = self._last_answer
            else:
                self._longest = heapq.nlargest(KEPT_GAPS, self.gaps(at), key=_length)
                self._last_good = self._last_answer = at

    def widen(self, begin: float) -> None:
        """The ongoing gap began at this time at the latest."""
        self._last_good = self._last_answer = min(self._last_answer, max(begin, self.begin))

    def take_turn(self, at: float, one_of: int) -> bool:
        """Whether to send the request that is due: one of so many while the target answers."""
        if self.is_answering and self._skipped < one_of - 1:
            self._skipped += 1
            self.skip(at)
            return False
        self._skipped = 0
        return True

    def skip(self, at: float) -> None:
        """A request was not sent: the probe's own pause is no gap, unless the probe was stalled."""
        if at - self._last_good < self.worth_s:
            self._last_good = at
        else:
            self.is_answering = False

    def close(self, at: float) -> None:
        """End: the time since the last good answer counts as a gap."""
        if self.end is None:
            self._longest = self.gaps(at)
            self.end = at

    def gaps(self, now: float) -> list[tuple[float, float]]:
        """Begin and end of the longest gaps; an ongoing gap ends now."""
        return [*self._longest, (self._last_good, now)] if self.end is None else self._longest


def gap_of(target: str, kind: Kind, ledgers: list[Ledger], now: float, epoch: float) -> GapRow:
    """The longest time between two good answers of a kind through one target.

    The times before the first and after the last good answer count too.

    :param ledgers: more than one if the target was removed and added again.
    :param now: on the monotonic clock; with ``epoch`` added, in seconds since the epoch.
    """
    begin, end = max((gap for ledger in ledgers for gap in ledger.gaps(now)), key=_length)
    counts = sum((ledger.counts for ledger in ledgers), Counter[bool]())
    listed = sorted(
        gap for ledger in ledgers for gap in ledger.gaps(now) if _length(gap) >= ledger.worth_s
    )
    return GapRow(
        target=target,
        kind=kind,
        longest_s=end - begin,
        began_at=epoch + begin,
        ended_at=epoch + end,
        requests=counts.total(),
        failed=counts[False],
        others=tuple((epoch + first, epoch + last) for first, last in listed),
    )
