"""Clients that write all the time, and record what was acknowledged when."""

import itertools
import time
from dataclasses import dataclass

from tests.e2e.lab import Members
from tests.e2e.traffic import DOCUMENT, Traffic
from tests.real.estate import Estate

#: Templates of OneFlow. The migration to 7.0 keeps them, and OneFlow does not poll them.
DOCUMENT_TYPE = 101

_NUMBERS = itertools.count(1)


@dataclass(frozen=True)
class Write:
    """An acknowledged write; times are monotonic seconds.

    Its name is unique in the whole run.
    """

    id: int
    name: str
    sent: float
    acknowledged: float


class Writers(Traffic):
    """Writes through the virtual IP and through each server in turn."""

    def __init__(self, estate: Estate, vip_hz: float | None = None) -> None:
        super().__init__(
            estate.session,
            estate.vip,
            Members(estate).endpoints,
            vip_writes_hz=vip_hz or estate.write_rates_hz[0],
            member_writes_hz=estate.write_rates_hz[1],
            document_type=DOCUMENT_TYPE,
        )
        self.history: list[Write] = []

    def __enter__(self) -> "Writers":
        self.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self.stop()

    @property
    def vip_writes(self) -> int:
        """How many writes through the virtual IP were acknowledged."""
        return len(self.writes["vip"].successes)

    def _write(self, proxy) -> str | None:
        name, sent = f"write-{next(_NUMBERS)}", time.monotonic()
        answer = proxy.one.document.allocate(self._session, DOCUMENT.format(name), DOCUMENT_TYPE)
        if not answer[0]:
            return answer[1]
        self.history.append(Write(answer[1], name, sent, time.monotonic()))
        return None
