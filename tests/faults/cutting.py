"""A zone that is ready for a cut-over, its clients, and a fault at a line of the rollout's log."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.conftest import lab_of, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import Outcome
from tests.e2e.traffic import DOCUMENT, SERVICE_TYPE, Traffic
from tests.e2e.watching import Watch
from tests.faults.conftest import TIMEOUTS
from tests.faults.trial import Command, Trial

OLD, NEXT = "6.10.5", "7.0.2"
#: The moment from which on nobody is served, and the one at which all rows are there.
FROZEN, MIGRATED = "old servers stopped and masked: ", "last records migrated: "
#: For :func:`~tests.faults.faults.migrator_trap`.
BROKEN = "raise RuntimeError('broken for this test')"


@contextlib.contextmanager
def rehearsed_zone(folder: str, name: str, net: str) -> Iterator[Trial]:
    """A zone of three on the old release, and a change of the schema that was rehearsed."""
    with lab_of(folder, name, net, version=NEXT, bakes=(OLD, NEXT), rollout=TIMEOUTS) as lab:
        lab.onebaton("bootstrap", "--version", OLD)
        wait_whole(lab)
        # Only what was there is rehearsed.
        for number in range(5):
            body = DOCUMENT.format(f"before-{number}")
            lab.call(lab.vip, "one.document.allocate", body, SERVICE_TYPE)
        lab.onebaton("rehearse")
        yield Trial(lab, generation="a")


@dataclass(frozen=True)
class Seen:
    """What clients were told, and who led and held the virtual IP meanwhile."""

    traffic: Traffic
    watch: Watch


@contextlib.contextmanager
def writes(lab: Lab) -> Iterator[Seen]:
    """Clients write all the while; some of them to the old servers, wherever they are."""
    traffic = lab.traffic(
        document_type=SERVICE_TYPE,
        vip_writes_hz=10.0,
        member_writes_hz=3.0,
        reads_hz=2.0,
        hammered=sorted(lab.servers().values()),
    )
    with Watch(lab) as watch:
        traffic.start()
        try:
            yield Seen(traffic, watch)
        finally:
            traffic.stop()


def rollout(
    zone: Trial, *words: str, config: Path | None = None
) -> contextlib.AbstractContextManager[Command]:
    return zone.command("rollout", *words, config=config)


def fails_after(
    zone: Trial,
    line: str,
    fault: Callable[[], object],
    *words: str,
    config: Path | None = None,
) -> Outcome:
    """Run a rollout to its end; the fault comes about when it has written such a line."""
    with rollout(zone, *words, config=config) as command:
        command.wait_for_line(line)
        with command.frozen():
            fault()
        return command.finish()
