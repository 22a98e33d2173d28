"""A follower out of service and back: what is planned, and what is refused."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from tests.fakes.desired import desired, image, next_release
from tests.fakes.planned.plans import reasons_by_id
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.errors import RefusedError, Status, UsageError
from onebaton.core.model.node import NodeState
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.bootstrap import plan_bootstrap
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.repair import plan_abort, plan_park, plan_unpark

GOAL = desired(3, of=image("6.10.0"))
relaxed = settings(
    max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)


def carry_out(lab: Lab, plan) -> list[str]:
    done = []
    while actions := plan(lab.desired, lab.observe(), "z-a2").transitions:
        assert all(step.during.holds for step in actions)
        lab.do(actions[0].step)
        lab.write(25)
        done.append(actions[0].step.id)
        assert len(done) < 10
    return done


def reasons(plan, lab: Lab, name: str = "z-a2") -> dict[str, str]:
    return reasons_by_id(plan, lab.desired, lab.observe(), name)


def parked_zone(goal=GOAL) -> Lab:
    lab = zone(goal)
    assert carry_out(lab, plan_park) == ["park:1:z-a2"]
    return lab


def test_park_and_unpark():
    lab = zone(GOAL)
    before = lab.copy()
    assert carry_out(lab, plan_park) == ["park:1:z-a2"]
    assert lab.servers == before.servers
    lab.write(1000)
    assert carry_out(lab, plan_unpark) == ["restart:z-a2"]
    assert lab.servers == before.servers
    assert lab.elections == 0
    assert lab.caught_up(lab.servers[1])
    assert plan_roll(GOAL, lab.observe()) == Plan()


def test_the_plan_says_what_the_zone_tolerates():
    (step,) = plan_park(GOAL, zone(GOAL).observe(), "z-a2").transitions
    assert str(step.during).startswith("2 of 3 needed, 2 healthy seen, survives no further")


def test_out_for_too_long_it_is_reseeded():
    lab = parked_zone()
    lab.write(125_000)
    assert carry_out(lab, plan_unpark) == ["seed:z-a2", "restart:z-a2"]
    assert lab.caught_up(lab.servers[1])


def test_other_secrets_are_replaced_by_the_zones():
    lab = parked_zone()
    lab.named("z-a2").secret = "another"
    assert carry_out(lab, plan_unpark)[0] == "seed:z-a2"


def test_one_that_skipped_a_record_of_the_log_is_reseeded():
    lab = zone(GOAL)
    lab.named("z-a2").passed_over = 7
    assert carry_out(lab, plan_park) == ["park:1:z-a2"]
    assert carry_out(lab, plan_unpark) == ["seed:z-a2", "restart:z-a2"]
    assert plan_roll(GOAL, lab.observe()) == Plan()


def test_nothing_is_copied_from_one_that_skipped_a_record():
    lab = parked_zone()
    lab.write(125_000)
    lab.named("z-a3").passed_over = 7
    seed, *_ = plan_unpark(GOAL, lab.observe(), "z-a2").steps
    assert seed.source == "z-a1"


def test_nothing_is_done_twice():
    lab = parked_zone()
    assert plan_park(GOAL, lab.observe(), "z-a2") == Plan()
    carry_out(lab, plan_unpark)
    assert plan_unpark(GOAL, lab.observe(), "z-a2") == Plan()


def test_the_leader_is_not_parked():
    message = reasons(plan_park, zone(GOAL), "z-a1")["server-leads"]
    assert "z-a1" in message
    assert "onebaton switchover" in message


def test_it_is_not_parked_where_the_others_have_no_majority():
    lab = zone(GOAL)
    lab.named("z-a3").oned = False
    message = reasons(plan_park, lab)["no-quorum-left"]
    assert "2 of 3 needed, 1 healthy seen, no quorum" in message
    assert "no-quorum-left" in reasons(plan_park, zone(desired(2, of=image("6.10.0"))))


def test_one_that_is_down_can_be_parked():
    lab = zone(GOAL)
    lab.named("z-a2").oned = False
    assert carry_out(lab, plan_park) == ["park:1:z-a2"]


def test_a_machine_that_does_not_answer_is_not_parked():
    lab = zone(GOAL)
    lab.named("z-a2").state = NodeState.STOPPED
    assert "onebaton replace z-a2" in reasons(plan_park, lab)["machine-uninspected"]


def test_a_name_that_nobody_has():
    with pytest.raises(UsageError) as error:
        plan_park(GOAL, zone(GOAL).observe(), "z-a9")
    assert error.value.status == Status.USAGE
    assert "z-a1, z-a2, z-a3" in str(error.value.resolution)


def test_servers_of_another_owner_are_parked_as_well():
    lab = zone(desired(3), slot=None)
    lab.do(plan_park(lab.desired, lab.observe(), "one-2").steps[0])
    assert plan_unpark(lab.desired, lab.observe(), "one-2").steps[0].id == "restart:one-2"


@pytest.mark.parametrize("goal", [GOAL, desired(3), desired(5), next_release(3)])
def test_no_rollout_is_begun_meanwhile(goal):
    lab = parked_zone(goal)
    found = reasons_by_id(plan_roll, goal, lab.observe())
    assert "onebaton unpark z-a2" in found["server-parked"]


@pytest.mark.parametrize("steps", range(1, 8))
@pytest.mark.parametrize("strategy", ["surge", "one-by-one"])
def test_nor_is_one_resumed(strategy, steps):
    """Stopped and masked is what a roll leaves that retires it: the note makes the difference."""
    lab = zone(desired(3, strategy))
    for _ in range(steps):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
        lab.write(25)
    name = next(s.name for s in lab.servers if s.id != lab.leader)
    lab.do(plan_park(lab.desired, lab.observe(), name).steps[0])
    found = reasons_by_id(plan_roll, lab.desired, lab.observe())
    assert f"onebaton unpark {name}" in found["server-parked"]
    while plan := plan_unpark(lab.desired, lab.observe(), name).steps:
        lab.do(plan[0])
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
        lab.write(25)
    assert lab.elections == 1


def test_nor_is_one_aborted():
    lab = zone(desired(3))
    for _ in range(4):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.do(plan_park(lab.desired, lab.observe(), "z-a2").steps[0])
    found = reasons_by_id(plan_abort, lab.desired, lab.observe())
    assert "onebaton unpark z-a2" in found["server-parked"]


def test_nor_does_a_bootstrap_start_it():
    lab = parked_zone()
    world = lab.observe()
    found = reasons_by_id(plan_bootstrap, GOAL, world)
    assert "onebaton unpark z-a2" in found["server-parked"]


def test_one_that_was_started_by_hand_is_still_noted():
    lab = parked_zone()
    lab.named("z-a2").masked = False
    lab.named("z-a2").oned = True
    lab.named("z-a2").index = lab.index
    with pytest.raises(RefusedError, match="nothing more was done"):
        plan_roll(desired(3), lab.observe())
    assert carry_out(lab, plan_unpark) == ["restart:z-a2"]
    plan_roll(desired(3), lab.observe())


def test_without_a_leader_nobody_comes_back():
    lab = parked_zone()
    lab.leader = None
    assert "no-leader" in reasons(plan_unpark, lab)


@relaxed
@given(
    st.integers(3, 7),
    st.integers(0, 6),
    st.integers(0, 6),
    st.sampled_from([0, 1000, 125_000]),
    st.dictionaries(st.integers(0, 12), st.integers(0, 4), max_size=6),
)
def test_killed_anywhere_it_resumes(size, leader, place, meanwhile, crashes):
    goal = desired(size, of=image("6.10.0"))
    lab = zone(goal, leader=leader % size)
    before = list(lab.servers)
    name = before[place % size].name
    if place % size == leader % size:
        assert "server-leads" in reasons(plan_park, lab, name)
        return
    number = 0
    for plan in (plan_park, plan_unpark):
        while planned := plan(goal, lab.observe(), name).transitions:
            assert all(step.during.holds for step in planned)
            steps = lab.steps(planned[0].step)
            for step in steps[: crashes.get(number, len(steps))]:
                step()
                lab.survive()
            lab.write(10)
            number += 1
            assert number < 40
        lab.write(meanwhile)
    assert lab.servers == before
    assert lab.elections == 0
    assert lab.healthy == size
    assert plan_roll(goal, lab.observe()) == Plan()
