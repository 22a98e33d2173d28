"""Rare states in which a run finds a roll."""

import signal
import time

import pytest
from tests.e2e.clients import unit
from tests.e2e.running import run, wait_until
from tests.faults.faults import change_secret, container_at, ssh_black_holed
from tests.faults.trial import Trial

pytestmark = [pytest.mark.faults]

WAITING = "/run/onebaton-waiting/state"


def switch_off(zone: Trial, address: str) -> None:
    assert run(["podman", "kill", container_at(zone.lab, address)]).status == 0


def test_one_roll_through_lost_machines_a_lost_connection_and_a_kill(zone: Trial):
    lab, leader, follower = zone.lab, zone.leader(), zone.follower()
    with zone.writes() as writes:
        lab.onebaton("rollout", "--until", "provisioned")
        before = zone.machine_ids()[zone.node(1)]
        switch_off(zone, zone.new(1))
        with zone.command("rollout", "--until", "joined") as command:
            assert command.reached("started", "seed:")
            with ssh_black_holed(lab, zone.new(1)):
                wait_until(
                    "the seed to fail",
                    lambda: any(one.event == "failed" for one in command.transitions()),
                )
            outcome = command.finish()
        assert (outcome.status, "the step is repeated" in outcome.err) == (0, True), outcome.err
        assert zone.machine_ids()[zone.node(1)] != before

        switch_off(zone, follower)
        lab.onebaton("replace", lab.name_of(follower), "--yes")
        assert lab.endpoint(follower) not in lab.servers().values()

        with zone.rollout_reaching("started", "hand-over:") as command:
            lab.sh(leader, "while pgrep -x oned; do sleep 0.02; done")
            command.signal(signal.SIGKILL)
            assert command.transitions()[-1].event == "started"
        zone.rollout_ends()
    zone.require_end(writes)


def test_the_target_of_a_seed_still_runs_oned(zone: Trial):
    lab, new, containers = zone.lab, zone.new(3), zone.lab.containers()
    with zone.writes() as writes:
        with zone.rollout_reaching("done", "join:") as command:
            command.signal(signal.SIGKILL)
        lab.sh(new, f"until grep -qsx ready {WAITING}; do sleep 0.1; done")
        change_secret(lab, new)
        with zone.rollout_reaching("started", "seed:") as command:
            assert command.reached("done", "seed:")
            command.signal(signal.SIGKILL)
        assert lab.sh(new, "cat /var/lib/one/.one/one_auth").strip() == lab.session
        assert unit(lab, new)[0] == "inactive"
        zone.abort_ends()
    zone.require_unchanged(writes, containers)


def test_killed_while_a_member_waits_and_once_it_is_admitted(zone: Trial):
    lab, follower, containers = zone.lab, zone.follower(), zone.lab.containers()
    name, keeper = lab.name_of(follower), "$(cat /run/onebaton-waiting/pid)"

    def wait_until_it_is(state: str, then: str = "true") -> None:
        lab.sh(follower, f"until grep -qsx {state} {WAITING}; do sleep 0.01; done; {then}")

    with zone.writes() as writes:
        lab.onebaton("park", name)
        with zone.command("unpark", name):
            wait_until_it_is("starting")
        wait_until_it_is("ready")
        with zone.command("unpark", name):
            wait_until_it_is("starting")
            wait_until_it_is("ready", then=f"sleep 0.05; kill -STOP {keeper}")
            wait_until_it_is("admitted")
        pid = lab.sh(follower, "pgrep -ox oned")
        with zone.command("unpark", name) as command:
            assert command.reached("started", "restart:"), command.finish().err
            time.sleep(2)
            lab.sh(follower, f"kill -CONT {keeper}")
            outcome = command.finish()
        assert (outcome.status, lab.sh(follower, "pgrep -ox oned")) == (0, pid), outcome.err
    zone.require_unchanged(writes, containers)
    assert len(writes.leaders.by_term) == 1
