"""Two checkouts with separate states start the same cut-over, and only one changes the zone."""

import shutil
import signal
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.e2e.conftest import LATEST, NEW, lab_of, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import Running, run, running, wait_until

from onebaton.core.errors import Status
from onebaton.core.state.zone_lock import FILE

pytestmark = pytest.mark.e2e


@pytest.fixture
def zone() -> Iterator[Lab]:
    with lab_of("two-checkouts", "two", "10.201.117", version=LATEST, bakes=(NEW, LATEST)) as lab:
        lab.onebaton("bootstrap", "--version", NEW)
        wait_whole(lab)
        lab.onebaton("rehearse")
        yield lab


def read_records(lab: Lab) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in (lab.folder / "state").rglob("*.json")}


def require_locked_out(lab: Lab, owner: Running) -> None:
    """The owner is suspended meanwhile, so that it stays at this point."""
    owner.signal(signal.SIGSTOP)
    try:
        outcome = run(lab.command("rollout"))
    finally:
        owner.signal(signal.SIGCONT)
    outcome.show("the second rollout")
    assert outcome.status == Status.LOCKED, outcome.err
    assert f"process {owner.process.pid}" in outcome.err


def test_the_second_rollout_is_locked_out_until_the_first_is_dead(zone: Lab, tmp_path: Path):
    other = replace(zone, folder=shutil.copytree(zone.folder, tmp_path / "other", symlinks=True))
    before = {lab: read_records(lab) for lab in (zone, other)}
    words = ("rollout", "--verbose")
    with running(zone.command(*words)) as one, running(other.command(*words)) as two:
        wait_until("one run to end", lambda: {one.process.poll(), two.process.poll()} != {None})
        winner, loser, first, second = one, two, zone, other
        if one.process.poll() is not None:
            winner, loser, first, second = two, one, other, zone
        outcome = loser.finish()
        assert outcome.status == Status.LOCKED, outcome.err
        # The end of the stop: during it, a pause lets the followers elect a leader, which undoes
        # the cut.
        for line in (r"\] seed ", "old servers stopped and masked: ", r"\] join "):
            winner.wait_for_line(line)
            require_locked_out(second, winner)
        winner.signal(signal.SIGKILL)
        winner.finish().show("the first rollout")
    assert read_records(second) == before[second]

    first.onebaton("rollout")
    wait_whole(zone, "b")
    assert [*zone.servers()] == ["two-b1", "two-b2", "two-b3"]
    second.onebaton("rollback", "--yes")
    wait_whole(zone, "a")
    assert all('"owner": null' in zone.sh(address, f"cat {FILE}") for address in zone.running())
