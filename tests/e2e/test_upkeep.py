"""Day two: a server is parked, the leadership moves, machines are replaced, a roll is aborted.

The zone may run any release, and comes out of this as it was.
"""

import json
import signal
import subprocess

import pytest
from tests.e2e.conftest import NEW, OLD, another_image, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import run, running

pytestmark = [pytest.mark.e2e, pytest.mark.long]


def follower(lab: Lab) -> str:
    """Name of a server that does not lead."""
    leader = lab.leader()
    return next(
        name for name, at in sorted(lab.servers().items()) if leader is None or leader not in at
    )


def version_of(lab: Lab) -> str:
    """Release that the zone runs."""
    return lab.call(lab.vip, "one.system.version")


def test_a_server_is_parked_and_comes_back(zone: Lab):
    name = follower(zone)
    before = zone.servers()
    zone.onebaton("park", name)
    assert zone.servers() == before
    outcome = run(zone.command("plan", "--version", NEW))
    assert outcome.status == 4
    assert f"onebaton unpark {name}" in outcome.err
    assert "parked since" in run(zone.command("status")).out
    other = next(n for n in before if n not in (name, zone.name_of(zone.leader())))
    outcome = run(zone.command("park", other))
    assert outcome.status == 4
    assert "no quorum" in outcome.err
    traffic = zone.traffic()
    traffic.start()
    try:
        zone.onebaton("unpark", name)
    finally:
        traffic.stop()
    wait_whole(zone)
    assert zone.servers() == before
    zone.require_none_lost(zone.running(), traffic)


def election_timeouts(lab: Lab) -> set[str]:
    """The values in all servers' oned.conf."""
    script = r"sed -n 's/^[^#]*ELECTION_TIMEOUT_MS *= *\([^ ,]*\).*/\1/p' /etc/one/oned.conf"
    return {lab.sh(address, script).strip() for address in lab.running()}


def test_the_leadership_moves_there_and_back(zone: Lab):
    """The first switchover is killed after its hand-over, and does not hand over again."""
    first, before, usual = zone.leader(), zone.servers(), election_timeouts(zone)
    name = zone.name_of(first)
    assert len(usual) == 1
    assert "" not in usual
    outcome = run(zone.command("park", name))
    assert outcome.status == 4
    assert "onebaton switchover" in outcome.err
    traffic = zone.traffic()
    traffic.start()
    try:
        with running(zone.command("switchover")) as command:
            command.wait_for_line(r"\] hand over[\s\S]*\] done")
            command.signal(signal.SIGKILL)
            command.finish()
        second = zone.leader()
        assert second not in (None, first)
        term = zone.raft(second)["TERM"]
        assert "onebaton switchover" in run(zone.command("status")).out
        zone.onebaton("switchover")
        assert (zone.leader(), zone.raft(second)["TERM"]) == (second, term)
        zone.onebaton("switchover", name)
        assert json.loads(zone.onebaton("switchover", name, "--json", capture=True))["steps"] == []
    finally:
        traffic.stop()
    wait_whole(zone)
    assert zone.leader() == first
    assert [address for address in zone.running() if zone.held_by(address)] == [first]
    assert zone.servers() == before
    assert election_timeouts(zone) == usual
    traffic.show()
    assert traffic.writes["vip"].successes
    zone.require_none_lost(zone.running(), traffic)


def test_machines_are_replaced_whether_they_answer_or_not(zone: Lab):
    """Killed on its way, the same command goes on; a leader hands over."""
    silent, leads = follower(zone), zone.name_of(zone.leader())
    names = set(zone.servers())
    subprocess.run(["podman", "kill", silent], check=True, capture_output=True, timeout=60)
    traffic = zone.traffic()
    traffic.start()
    try:
        with running(zone.command("replace", silent, "--yes")) as command:
            command.wait_for_line(r"\] provision[\s\S]*\] done")
            command.signal(signal.SIGKILL)
            command.finish()
        outcome = run(zone.command("rollout", "--version", version_of(zone)))
        assert outcome.status == 4
        assert f"onebaton replace {silent}" in outcome.err
        assert f"onebaton replace {silent}" in run(zone.command("status")).out
        zone.onebaton("replace", silent, "--yes")
        zone.onebaton("replace", leads, "--yes")
    finally:
        traffic.stop()
    wait_whole(zone)
    assert set(zone.servers()) == names
    assert len(zone.containers()) == len(names)
    zone.require_none_lost(zone.running(), traffic)


def test_a_roll_is_abandoned(zone: Lab):
    """By one who wants another image meanwhile, and is told to."""
    zone.onebaton("images", "promote", another_image(zone), "next")
    config = zone.variant("next", (f"version: {NEW}\n", f"version: {NEW}\n  channel: next\n"))
    before, containers = zone.servers(), zone.containers()
    with running(zone.command("rollout", config=config)) as command:
        command.wait_for_line(r"\] join[\s\S]*\] done")
        command.signal(signal.SIGKILL)
        command.finish()
    assert len(zone.servers()) > zone.size
    # One of the same version is not the one that it began with either.
    assert "onebaton abort" in run(zone.command("status")).out
    outcome = run(zone.command("plan", "--version", OLD))
    assert outcome.status == 4
    assert "unfinished" in outcome.err
    zone.onebaton("abort", "--yes")
    wait_whole(zone)
    assert zone.servers() == before
    assert zone.containers() == containers
