"""An upgrade that moves the drivers' directory. The hosts object to a loss of a vTPM's state."""

from dataclasses import replace

import pytest
from tests.fakes.desired import image
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import let_die
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.tool import Tool
from tests.simulation.test_host_upgrade import OLD, make, refusal

NEW = "7.5.80"


def make_moving(**settings) -> tuple[Tool, SimulatedHosts]:
    goal, target = cutover.goal_of(), image(NEW, schema=cutover.NEXT_SCHEMA)
    rehearsal = replace(goal.cut.rehearsal, image_digest=target.digest)
    goal = replace(goal, image=target, cut=replace(goal.cut, rehearsal=rehearsal))
    tool, hosts = make(2, goal=goal, **settings)
    tool.cluster.take_in(target)
    return tool, hosts


@pytest.mark.parametrize("death", ["before keep", "after keep", "after install", "after libvirt"])
def test_the_former_drivers_work_until_no_rollback_is_possible(death):
    tool, hosts = make_moving()
    assert let_die(tool.cluster, tool.roll, death)
    tool.roll()
    assert (hosts.of_all("agent"), hosts.of_all("keeps_former")) == ([NEW] * 2, [True] * 2)
    assert tool.upgrade_hosts() == []
    assert let_die(tool.cluster, tool.finalize, "after release")
    tool.finalize()
    assert hosts.of_all("has_former_rules") == [False] * 2


def test_they_work_after_a_rollback_and_an_abort_also_on_a_host_that_was_added():
    tool, hosts = make_moving()
    tool.roll()
    hosts.hosts[1].has_former_rules = hosts.hosts[1].keeps_former = False
    tool.rollback()
    tool.abort()
    tool.upgrade_hosts()
    assert (hosts.of_all("agent"), hosts.of_all("keeps_former")) == ([OLD] * 2, [True] * 2)


def test_a_host_that_was_upgraded_by_hand_gets_the_rules_before_the_cut():
    tool, hosts = make_moving()
    hosts.hosts[1].packages = hosts.hosts[1].libvirt = NEW
    assert let_die(tool.cluster, tool.roll, "after freeze")
    assert hosts.of_all("keeps_former") == [True] * 2


def test_an_old_front_end_has_the_rules_only_during_its_wave_in_finalize():
    tool, hosts = make_moving(own=False)
    both = hosts.hosts[1]
    both.is_front_end = True
    tool.roll()
    assert (both.is_held, both.packages, both.has_former_rules) == (True, OLD, False)
    tool.finalize()
    assert (both.agent, hosts.of_all("has_former_rules")) == (NEW, [False] * 2)


@pytest.mark.parametrize(
    ("settings", "named"),
    [({"upgrade": False}, "hypervisors.upgrade"), ({"skip": ("kvm1",)}, "kvm1")],
)
def test_hosts_that_the_new_leader_could_not_manage_refuse_the_rollout(settings, named):
    tool, hosts = make_moving(**settings)
    assert named in refusal(tool.roll, hosts, cause="drivers-move")
    assert len(tool.cluster.machines) == 3
