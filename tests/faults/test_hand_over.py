"""A hand-over after which no server leads, or the new leader lacks a write."""

import contextlib

import pytest
from tests.faults.faults import drop_database, record_of_its_own, stop_and_mask
from tests.faults.trial import DEADLINE, FAILED, Trial, told

pytestmark = [pytest.mark.faults]

#: Once ``oned`` has ended, no record is pending: one would hide those after it.
SETTLE = (
    "systemd-run -q sh -c 'while pgrep -x oned; do sleep 0.05; done; "
    'mariadb opennebula -e "DELETE FROM logdb WHERE applied = 0"\''
)


def test_without_a_majority_the_old_leader_is_started_again(zone: Trial):
    with zone.writes() as writes:
        outcome = zone.rollout_under("hand-over:", lambda _: stop_and_mask(zone.lab, zone.new(3)))
        told(outcome, DEADLINE, "to lead")
        assert "is started again" in outcome.err
        zone.served()
        zone.rollout_ends()
    zone.require_end(writes)


def test_an_old_leader_with_a_write_that_the_new_one_lacks_is_parked(zone: Trial):
    """The remedy of the message is followed to the end of the roll."""
    lab, old = zone.lab, zone.leader()
    name = lab.name_of(old)
    lab.sh(old, SETTLE)
    with zone.writes() as writes:
        with contextlib.ExitStack() as fault:
            outcome = zone.rollout_under(
                "hand-over:", lambda _: fault.enter_context(record_of_its_own(lab, old))
            )
        told(outcome, FAILED, f"lacks writes that {name} had acknowledged", f"unpark {name}")
        drop_database(lab, old)
        lab.onebaton("unpark", name)
        zone.rollout_ends()
    zone.require_end(writes)
