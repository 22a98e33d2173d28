"""Servers with an unapplied mark in their logs, while clients write: their data decide."""

import itertools
from functools import partial

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.commands import commands
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

from onebaton.errors import RefusedError, UnavailableError
from onebaton.localfiles.mover import Mover
from onebaton.model.facts import LogPosition
from onebaton.model.world import Health
from onebaton.rollout.observed import choose_source

SAME, NEW = desired(3, of=OLD), desired(3)
FOLLOWER, LEADER, OTHER = ALL = ("z-a1", "z-a2", "z-a3")
each_marking = pytest.mark.parametrize("names", [(FOLLOWER,), (LEADER,), ALL], ids="+".join)


def mark(cluster: SimulatedCluster, *names: str, record: int = 1) -> SimulatedCluster:
    for name in names:
        cluster.machines[name].database.passed_over = record
    return cluster


def lose_write(cluster: SimulatedCluster, *names: str) -> SimulatedCluster:
    """Only the other servers have a row."""
    for name, machine in cluster.machines.items():
        if name not in names and machine.database is not None:
            machine.database.tables["vm_pool"] = {"7": "acknowledged"}
    return mark(cluster, *names, record=2)


def read_refusal(command) -> str:
    with pytest.raises(RefusedError) as error:
        command()
    return "\n".join(error.value.details)


@each_marking
@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
def test_a_mark_with_equal_data_does_not_stop_a_roll(names, strategy):
    goal = desired(3, strategy)
    cluster = running_zone(goal, leader=1)
    usual = Tool(cluster.copy(), goal).roll()
    assert Tool(mark(cluster, *names), goal).roll() == usual
    assert_rolled(cluster, goal)


@each_marking
@pytest.mark.parametrize("method", cutover.METHODS)
def test_a_mark_with_equal_data_stops_no_cut_over_and_no_rollback(names, method):
    goal = cutover.goal_of(method)
    cluster = mark(cutover.zone(goal), *names)
    assert "cut-over:z-b1" in Tool(cluster, goal).roll()
    cutover.assert_served_by_the_new(cluster.copy(), goal)
    Tool(mark(cluster, "z-b1", "z-b2"), goal).rollback()
    cutover.assert_served_by_the_old(cluster)


@each_marking
def test_a_switchover_reseeds_no_server_with_equal_data(names):
    cluster = running_zone(SAME, leader=1)
    usual = Tool(cluster.copy(), SAME).switch_over(FOLLOWER)
    assert Tool(mark(cluster, *names), SAME).switch_over(FOLLOWER) == usual
    assert_rolled(cluster, SAME)


def test_a_switchover_with_marks_everywhere_is_resumed_after_a_kill_anywhere():
    start = mark(running_zone(SAME, leader=1), *ALL)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, partial(Tool(cluster, SAME).switch_over, FOLLOWER), number):
            break
        Tool(cluster, SAME).switch_over(FOLLOWER)
        assert_rolled(cluster, SAME)


def test_a_cut_over_with_marks_everywhere_is_resumed_after_a_kill():
    goal = cutover.goal_of()
    start = mark(cutover.zone(goal), *ALL)
    for number in itertools.count(step=3):
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, goal).roll, number):
            break
        Tool(cluster, goal).roll()
        cutover.assert_served_by_the_new(cluster, goal)


@pytest.mark.parametrize("goal", [NEW, cutover.goal_of()], ids=["roll", "cut-over"])
@pytest.mark.parametrize("names", [(FOLLOWER,), (LEADER,), (FOLLOWER, OTHER)], ids="+".join)
def test_only_the_servers_that_lack_a_write_are_refused(names, goal):
    cluster = lose_write(mark(cutover.zone(goal), OTHER), *names)
    refusal = read_refusal(Tool(cluster, goal).roll)
    assert tuple(name for name in ALL if f"the data of {name} diverged" in refusal) == names
    assert "vm_pool" in refusal
    assert tuple(cluster.machines) == ALL


def test_a_follower_that_lacks_a_write_is_no_source_until_it_is_reseeded():
    cluster = lose_write(mark(running_zone(SAME, leader=1), OTHER), FOLLOWER)
    assert choose_source(Tool(cluster, SAME).ctx.observe()).host.name == OTHER
    Tool(cluster, SAME).park(FOLLOWER)
    assert Tool(cluster, SAME).unpark(FOLLOWER)[0] == f"seed:{FOLLOWER}"
    assert_rolled(cluster, SAME)


def test_a_later_mark_is_compared_again_in_the_same_run():
    cluster = mark(running_zone(NEW, leader=1), LEADER)
    let_happen(cluster, "after add_server z-b1", lambda: lose_write(cluster, LEADER))
    assert f"the data of {LEADER} diverged" in read_refusal(Tool(cluster, NEW).roll)


def test_no_rollback_takes_its_data_from_a_leader_that_lacks_a_write():
    goal = cutover.goal_of()
    Tool(cluster := cutover.zone(goal), goal).roll()
    lose_write(cluster, "z-b1", *ALL)
    for command in (Tool(cluster, goal).check_rollback, Tool(cluster, goal).rollback):
        assert "the data of z-b1 diverged" in read_refusal(command)


def never_meet(*_):
    return (LogPosition(5, 5, 1), {}), (LogPosition(6, 6, 1), {})


def fail(*_):
    raise UnavailableError("MariaDB does not answer")


@pytest.mark.parametrize("compare", [never_meet, fail])
def test_without_a_comparison_it_is_neither_accepted_nor_called_diverged(monkeypatch, compare):
    cluster = mark(running_zone(NEW, leader=1), FOLLOWER)
    monkeypatch.setattr(cluster.frontends.raft, "checksums_at_equal_index", compare)
    refusal = read_refusal(Tool(cluster, NEW).roll)
    assert "could not be compared" in refusal
    assert "park" not in refusal


@pytest.mark.parametrize(("change", "status"), [(mark, 0), (lose_write, 4)])
def test_the_doctor_goes_by_the_data(tmp_path, monkeypatch, capsys, change, status):
    zone = commands(tmp_path, change(running_zone(NEW, leader=1), FOLLOWER), monkeypatch, capsys)
    assert zone.run("doctor") == status, zone.out


@pytest.mark.parametrize("names", [(FOLLOWER,), (LEADER,), (FOLLOWER, OTHER)], ids="+".join)
def test_verify_fails_while_a_server_lacks_a_write(tmp_path, monkeypatch, capsys, names):
    cluster = mark(running_zone(SAME, leader=1), *names)
    zone = commands(tmp_path, cluster, monkeypatch, capsys)
    assert zone.run("verify") == 0, zone.err
    lose_write(cluster, *names)
    assert zone.run("verify") == 1
    assert all(f"onebaton unpark {name}" in zone.err for name in names), zone.err


def test_nothing_is_recovered_by_a_leader_that_lacks_a_write():
    cluster = running_zone(SAME, leader=1)
    Tool(lose_write(cluster.copy(), FOLLOWER), SAME).recover()
    refusal = read_refusal(Tool(lose_write(cluster, LEADER), SAME).recover)
    assert f"the data of {LEADER} diverged" in refusal


def test_a_follower_is_reseeded_under_a_leader_that_lacks_a_write_but_nothing_is_recovered(
    monkeypatch,
):
    cluster = running_zone(SAME, leader=1)
    Tool(cluster, SAME).park(FOLLOWER)
    lose_write(cluster, LEADER)
    monkeypatch.setattr(Mover, "gather", lambda *_: pytest.fail("disks were moved"))
    unpark = partial(Tool(cluster, SAME).unpark, FOLLOWER)
    assert f"the data of {LEADER} diverged" in read_refusal(unpark)
    assert all(
        member.health is Health.HEALTHY for member in Tool(cluster, SAME).ctx.observe().members
    )
    # This run has no steps.
    assert f"the data of {LEADER} diverged" in read_refusal(unpark)


@pytest.mark.parametrize("compare", [never_meet, fail])
def test_no_success_is_reported_without_a_comparison(tmp_path, monkeypatch, capsys, compare):
    cluster = mark(running_zone(SAME, leader=1), LEADER)
    zone = commands(tmp_path, cluster, monkeypatch, capsys)
    assert (zone.run("verify"), zone.run("recover")) == (0, 0), zone.err
    monkeypatch.setattr(cluster.frontends.raft, "checksums_at_equal_index", compare)
    for command, status in (("verify", 1), ("recover", 4)):
        assert zone.run(command) == status
        assert "could not be compared" in zone.err
