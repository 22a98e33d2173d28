"""A failed or suspect machine is replaced: what is planned, and what is refused."""

import contextlib
from dataclasses import replace

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from tests.fakes.desired import desired, image
from tests.fakes.planned.plans import reasons_by_id, refused_for
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.model.node import NodeState
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.desired import DesiredState, Replacement
from onebaton.upgrade.rollout.lost import plan_removal
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.progress import goal_of
from onebaton.upgrade.rollout.repair import begin_replacement, plan_park, plan_replace, size_of

GOAL = desired(3, of=image("6.10.0"))
relaxed = settings(
    max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)


def goal_for(lab: Lab, one: Replacement) -> DesiredState:
    return replace(lab.desired, size=size_of(lab.observe(), one), replacement=one)


def carry_out(lab: Lab, one: Replacement) -> list[str]:
    """Observe, plan, carry out the first action, and again; ids of the actions done."""
    done = []
    plan = plan_replace(goal_for(lab, one), lab.observe())
    while plan.steps:
        assert plan.transitions[0].during.holds
        lab.do(plan.steps[0])
        lab.write(25)
        done.append(plan.steps[0].id)
        rest = plan_replace(goal_for(lab, one), lab.observe())
        assert rest.rest_of(plan), (done, [a.id for a in rest.steps])
        plan = rest
    return done


def of(size: int = 3, *, leader: int = 0) -> Lab:
    return zone(desired(size, of=image("6.10.0")), size, leader=leader)


def assert_replaced(lab: Lab, one: Replacement) -> None:
    """As many serve as before, under the same names, and another machine in the place."""
    names = {f"z-a{i + 1}" for i in range(lab.desired.size)}
    assert {s.name for s in lab.servers} == names == {m.name for m in lab.machines.values()}
    assert lab.machines[one.address].instance != one.instance
    for server in lab.servers:
        machine = lab.machines[server.address]
        assert lab.caught_up(server)
        assert machine.election_timeout_ms == 5000
        assert machine.vip == (server.id == lab.leader)
        others = lab.listed - {server.known_as}
        assert server.id == lab.leader or others <= machine.known
    assert plan_roll(lab.desired, lab.observe()) == Plan()


def reasons(lab: Lab, name: str) -> dict[str, str]:
    one = begin_replacement(lab.observe(), name)
    return reasons_by_id(plan_replace, goal_for(lab, one), lab.observe())


def test_a_suspect_follower():
    lab = of()
    one = begin_replacement(lab.observe(), "z-a2")
    assert carry_out(lab, one) == [
        "retire:1:z-a2",
        "destroy:z-a2",
        "provision:z-a2",
        "seed:z-a2",
        "join:z-a2",
        "restart:z-a3",  # z-a1 leads, and will reread the list when it is elected again
    ]
    assert lab.elections == 0
    assert_replaced(lab, one)


@pytest.mark.parametrize("harm", ["vanished", "switched off", "no ssh"])
def test_a_machine_that_does_not_answer_goes_before_its_server(harm):
    lab = of()
    machine = lab.named("z-a2")
    machine.oned = False
    machine.ssh = harm != "no ssh"
    machine.state = {
        "vanished": NodeState.VANISHED,
        "switched off": NodeState.STOPPED,
        "no ssh": NodeState.RUNNING,
    }[harm]
    one = begin_replacement(lab.observe(), "z-a2")
    assert carry_out(lab, one)[:2] == ["fence:1:z-a2", "provision:z-a2"]
    assert lab.elections == 0
    assert_replaced(lab, one)


def test_a_leader_hands_over_to_a_server_that_the_others_know():
    lab = of(leader=0)
    one = begin_replacement(lab.observe(), "z-a1")
    assert carry_out(lab, one)[:4] == [
        "restart:z-a2",
        "hand-over:0:z-a1:z-a2",
        "retire:0:z-a1",
        "destroy:z-a1",
    ]
    assert lab.elections == 1
    assert_replaced(lab, one)


def test_a_killed_leader_that_kept_the_virtual_ip():
    """Its follower hook did not run: two machines hold it (measured note)."""
    lab = of(leader=1)
    lab.named("z-a1").oned, lab.named("z-a1").vip = False, True
    one = begin_replacement(lab.observe(), "z-a1")
    assert carry_out(lab, one)[0] == "retire:0:z-a1"
    assert_replaced(lab, one)


def test_a_parked_server():
    lab = of()
    lab.do(plan_park(GOAL, lab.observe(), "z-a2").steps[0])
    one = begin_replacement(lab.observe(), "z-a2")
    assert carry_out(lab, one)[0] == "retire:1:z-a2"
    assert_replaced(lab, one)


def test_the_quorum_is_kept():
    lab = of()
    lab.named("z-a3").oned = False
    assert "onebaton replace z-a3" in reasons(lab, "z-a2")["server-unhealthy"]
    lab.named("z-a2").oned = False
    one = begin_replacement(lab.observe(), "z-a2")
    found = refused_for(plan_replace, goal_for(lab, one), lab.observe())
    assert any(f.id == "server-unhealthy" and "z-a3" in f.what for f in found)
    pair = of(2)
    with pytest.raises(RefusedError, match="quorum"):
        plan_replace(goal_for(pair, begin_replacement(pair.observe(), "z-a2")), pair.observe())


def test_nobody_else_is_parked():
    lab = of()
    lab.do(plan_park(GOAL, lab.observe(), "z-a3").steps[0])
    assert "onebaton unpark z-a3" in reasons(lab, "z-a2")["server-parked"]


def test_machines_of_another_owner_and_names_that_nobody_has():
    lab = zone(desired(3), slot=None)
    with pytest.raises(RefusedError, match="not a machine that onebaton created"):
        begin_replacement(lab.observe(), "one-2")
    with pytest.raises(UsageError):
        begin_replacement(lab.observe(), "z-a7")


def test_a_roll_is_finished_first():
    lab = zone(desired(3))
    for _ in range(3):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    world = lab.observe()
    (found,) = refused_for(
        plan_removal, lab.desired, goal_of(lab.desired, 0.0), world.members[1], world
    )
    assert found.id == "machine-not-lost"
    # The same without a note of it: the image is that of the machine to be replaced.
    lab.desired = desired(3, of=image("6.10.0"))
    assert "images-mixed" in reasons(lab, "z-a2")


def test_the_new_machine_is_not_replaced_again():
    """The machine is recognised by its identity: under its name there is another one now."""
    lab = of()
    one = begin_replacement(lab.observe(), "z-a2")
    carry_out(lab, one)
    assert plan_replace(goal_for(lab, one), lab.observe()) == Plan()


@relaxed
@given(
    st.integers(3, 7),
    st.integers(0, 6),
    st.integers(0, 6),
    st.sampled_from(["", "down", "gone"]),
    st.dictionaries(st.integers(0, 20), st.integers(0, 4), max_size=8),
)
def test_killed_anywhere_it_resumes(size, leader, place, harm, crashes):
    lab = of(size, leader=leader % size)
    name = f"z-a{place % size + 1}"
    leads = place % size == leader % size
    if harm and not leads:
        lab.named(name).oned = False
        if harm == "gone":
            lab.named(name).state = NodeState.VANISHED
    one = begin_replacement(lab.observe(), name)
    for number in range(100):
        plan = plan_replace(goal_for(lab, one), lab.observe()).transitions
        if not plan:
            break
        assert all(step.during.holds for step in plan)
        steps = lab.steps(plan[0].step)
        for step in steps[: crashes.get(number, len(steps))]:
            step()
            lab.survive()
        lab.write(10)
    assert lab.elections == leads
    assert_replaced(lab, one)


@relaxed
@given(st.integers(0, 8), st.integers(0, 2), st.sampled_from(["down", "no ssh", "gone", "late"]))
def test_a_zone_that_is_harmed_on_the_way_is_refused_or_stays_safe(before, place, harm):
    lab = of()
    one = begin_replacement(lab.observe(), "z-a2")
    for _ in range(before):
        plan = plan_replace(goal_for(lab, one), lab.observe())
        if plan.steps:
            lab.do(plan.steps[0])
            lab.write(10)
    server = lab.servers[place % len(lab.servers)]
    machine = lab.machines[server.address]
    machine.oned = machine.oned and harm in ("no ssh", "late")
    machine.ssh = machine.ssh and harm != "no ssh"
    if harm == "gone":
        machine.state = NodeState.VANISHED
    if harm == "late" and server.id != lab.leader:
        machine.index = 0
    if not lab.runs(next(s for s in lab.servers if s.id == lab.leader)):
        lab.leader = None
    with contextlib.suppress(RefusedError):
        while plan := plan_replace(goal_for(lab, one), lab.observe()).transitions:
            assert all(step.during.holds for step in plan)
            lab.do(plan[0].step)
            lab.write(10)
        assert lab.healthy == 3
