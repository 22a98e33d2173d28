"""Servers that misbehave in the middle of a roll, new ones and those that are taken out."""

import contextlib

import pytest
from tests.e2e.lab import FOLLOWER
from tests.e2e.running import wait_until
from tests.faults.faults import (
    change_row,
    partition,
    remove_machine,
    revive,
    stop_and_mask,
    wait_for_term_to_rise,
)
from tests.faults.trial import DEADLINE, FAILED, REFUSED, UNAVAILABLE, Command, Trial, told

pytestmark = [pytest.mark.faults]


def test_a_new_server_cut_off_in_its_join(zone: Trial):
    old = zone.lab.addresses(zone.generation)
    with zone.writes() as writes:
        with contextlib.ExitStack() as fault, zone.rollout() as command:
            wait_until(
                "the new server to be listed",
                lambda: len(zone.lab.servers()) > zone.lab.size,
                interval_s=0.1,
            )
            with command.frozen():
                fault.enter_context(partition(zone.lab, zone.new(1), *old))
            # It may have caught up already: then a write through it is waited for.
            told(command.finish(), DEADLINE, zone.node(1))
            assert zone.lab.leader() in old
        zone.at_rest()
        zone.rollout_ends()
    zone.require_end(writes)


def test_a_new_server_that_differs_once_it_runs(zone: Trial):
    """It is stopped, stays listed, and the next run begins with its join."""
    with zone.writes() as writes:
        with zone.rollout() as command:
            command.wait_for_line(r"\] join ")
            wait_until(
                "the new server to follow",
                lambda: (zone.lab.raft(zone.new(1)) or {}).get("STATE") == FOLLOWER,
                interval_s=0.05,
            )
            with command.frozen():
                change_row(zone.lab, zone.new(1))
            told(command.finish(), FAILED, "differ at log index", "document_pool", zone.node(1))
        state = zone.lab.sh(zone.new(1), "systemctl show opennebula -p ActiveState -p LoadState")
        assert set(state.split()) == {"ActiveState=inactive", "LoadState=masked"}
        zone.lab.sh(zone.new(1), "mariadb -e 'DROP DATABASE opennebula'")
        zone.rollout_ends()
    zone.require_end(writes)


def test_a_removed_server_that_is_started_by_hand(zone: Trial):
    """It is no member and votes all the same: the term keeps rising until it is put away."""
    retired: list[str] = []

    def revived(command: Command) -> None:
        retired.append(zone.retiring(command))
        revive(zone.lab, retired[0])
        wait_for_term_to_rise(zone.lab, retired[0], by=2)

    with zone.writes() as writes:
        outcome = zone.rollout_under("retire:", revived, event="done")
        told(outcome, (REFUSED, UNAVAILABLE, DEADLINE))
        zone.rollout_fails(REFUSED, "oned runs on", "not in the zone", "Stop and mask")
        stop_and_mask(zone.lab, retired[0])
        zone.at_rest()
        zone.rollout_ends()
    zone.require_end(writes)


def test_a_new_member_removed_by_hand(zone: Trial):
    with zone.writes() as writes:
        with zone.rollout_reaching("done", f"join:{zone.node(2)}") as command:
            with command.frozen():
                remove_machine(zone.lab, zone.new(2))
            told(command.finish(), (FAILED, REFUSED, UNAVAILABLE, DEADLINE))
        zone.rollout_ends()
    zone.require_end(writes)


def test_an_old_member_removed_by_hand(zone: Trial):
    """Nobody knows what it held: it is the operator who takes it out of the zone."""
    gone = zone.follower()
    with zone.writes() as writes:
        remove_machine(zone.lab, gone)
        zone.rollout_fails(REFUSED, "no longer has its machine: `onebaton replace ")
        number = zone.server_id(gone)
        zone.lab.call(zone.lab.endpoint(zone.leader()), "one.zone.delserver", 0, number)
        zone.at_rest()
        zone.rollout_ends()
    zone.require_end(writes)
