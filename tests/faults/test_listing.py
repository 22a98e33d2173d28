"""A new server that runs and waits is not listed if it could not follow the leader."""

import contextlib

import pytest
from tests.e2e.clients import unit
from tests.e2e.running import wait_until
from tests.faults.faults import api_closed
from tests.faults.trial import FAILED, Trial, told

pytestmark = [pytest.mark.faults]

#: Holds the lock of a waiting server, which delays its admission, until /run/go exists.
DELAY = (
    "systemd-run -q flock /run/onebaton-waiting/lock "
    "sh -c 'until [ -e /run/go ]; do sleep 0.1; done'"
)


def test_one_that_the_leader_or_onebaton_does_not_reach(zone: Trial):
    lab, this_machine = zone.lab, f"{zone.lab.net}.1"
    with zone.writes() as writes:
        for number, caller in ((2, zone.leader()), (3, this_machine)):
            closed = api_closed(lab, zone.new(number), caller)
            with contextlib.ExitStack() as fault:
                outcome = zone.rollout_under(
                    f"join:{zone.node(number)}",
                    lambda _, closed=closed, fault=fault: fault.enter_context(closed),
                )
            told(outcome, FAILED, "was not listed")
            assert zone.node(number) not in lab.servers()
            assert unit(lab, zone.new(number)) == ["inactive", "masked"]
        zone.rollout_ends()
    zone.require_end(writes)


def test_one_whose_id_was_taken_meanwhile_is_stopped(zone: Trial):
    lab, node, stranger = zone.lab, zone.new(2), f"{zone.lab.net}.99"
    leader = lab.endpoint(zone.leader())
    with zone.writes() as writes:
        with zone.rollout_reaching("done", f"join:{zone.node(1)}") as command:
            with command.frozen():
                lab.sh(node, DELAY)
            wait_until("the join to be delayed", lambda: int(lab.sh(node, "pgrep -cx flock")) > 1)
            entry = f'SERVER=[NAME="stranger",ENDPOINT="{lab.endpoint(stranger)}"]'
            lab.call(leader, "one.zone.addserver", 0, entry)
            lab.sh(node, "touch /run/go")
            told(command.finish(), FAILED, "the zone's servers were changed meanwhile")
        assert unit(lab, node) == ["inactive", "masked"]
        lab.call(leader, "one.zone.delserver", 0, zone.server_id(stranger))
        zone.rollout_ends()
    zone.require_end(writes)
