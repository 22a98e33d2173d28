"""The roll planner: what a plan looks like, and that it is its own rest after every prefix."""

import contextlib
from unittest.mock import ANY

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from tests.fakes.desired import desired, image
from tests.fakes.planned.plans import blockers, carry_out, ids
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeState
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.join import Join
from onebaton.upgrade.rollout.steps.provision import Provision

#: More than any rollout of nine nodes with a few crashes takes.
ENOUGH = 200


def assert_rolled(lab: Lab) -> None:
    """The zone is the wanted generation, and nothing else is left."""
    digest = lab.desired.image.digest
    assert len(lab.servers) == lab.desired.size == len(lab.machines)
    for server in lab.servers:
        machine = lab.machines[server.address]
        assert machine.spec is not None
        assert machine.spec.image_digest == digest
        assert machine.election_timeout_ms == lab.desired.oned.election_timeout_ms
        assert machine.vip == (server.id == lab.leader)
        others = lab.listed - {server.known_as}
        # A leader has reread the list; all others were started knowing it.
        assert server.id == lab.leader or others <= machine.known
        assert lab.caught_up(server)


# What a plan looks like


def test_surge_of_three():
    lab = zone(desired(3))
    expected = [
        "provision:z-b1,z-b2,z-b3",
        "seed:z-b1,z-b2,z-b3",
        "join:z-b1",
        "join:z-b2",
        "join:z-b3",
        "retire:1:z-a2",
        "retire:2:z-a3",
        "hand-over:0:z-a1:z-b1",
        "retire:0:z-a1",
        "restore:z-b1",
        "destroy:z-a1,z-a2,z-a3",
    ]
    assert ids(plan_roll(lab.desired, lab.observe())) == expected
    assert carry_out(lab) == expected
    assert_rolled(lab)


def test_one_by_one_of_three():
    lab = zone(desired(3, "one-by-one"))
    expected = [
        *("provision:z-b1", "seed:z-b1", "join:z-b1", "retire:1:z-a2", "destroy:z-a2"),
        *("provision:z-b2", "seed:z-b2", "join:z-b2", "retire:2:z-a3", "destroy:z-a3"),
        *("provision:z-b3", "seed:z-b3", "join:z-b3"),
        *("hand-over:0:z-a1:z-b1", "retire:0:z-a1", "destroy:z-a1", "restore:z-b1"),
    ]
    assert ids(plan_roll(lab.desired, lab.observe())) == expected
    assert carry_out(lab) == expected
    assert_rolled(lab)


def test_the_quorum_at_each_step_of_a_surge():
    lab = zone(desired(3))
    during = [str(step.during).split(", surv")[0] for step in plan_roll(lab.desired, lab.observe())]
    assert during[2:9] == [
        "3 of 4 needed, 3 healthy seen",  # z-b1 is listed and assumed dead
        "3 of 5 needed, 4 healthy seen",
        "4 of 6 needed, 5 healthy seen",
        "4 of 6 needed, 5 healthy seen",  # z-a2 is stopped and still listed
        "3 of 5 needed, 4 healthy seen",
        "3 of 4 needed, 3 healthy seen",  # z-a1 is cut off
        "3 of 4 needed, 3 healthy seen",
    ]


def test_only_the_first_to_join_is_preferred():
    lab = zone(desired(3))
    joins = [a for a in plan_roll(lab.desired, lab.observe()).steps if isinstance(a, Join)]
    assert [join.preferred for join in joins] == [True, False, False]


def test_seeds_come_from_a_follower():
    for leader in range(3):
        lab = zone(desired(3), leader=leader)
        seed = plan_roll(lab.desired, lab.observe()).steps[1]
        assert seed.source != f"z-a{leader + 1}"


def test_a_zone_of_another_owner_is_retired_but_not_destroyed():
    lab = zone(desired(3), slot=None, first_id=4)
    done = carry_out(lab)
    assert done[:2] == ["provision:z-a1,z-a2,z-a3", "seed:z-a1,z-a2,z-a3"]
    assert "hand-over:4:one-1:z-a1" in done
    assert not [step for step in done if step.startswith("destroy")]
    assert_rolled(lab)


def test_nothing_is_left_to_do_after_a_roll():
    lab = zone(desired(3))
    carry_out(lab)
    assert plan_roll(lab.desired, lab.observe()) == Plan()


def test_a_roll_back_and_forth_uses_the_slots_in_turn():
    lab = zone(desired(3))
    carry_out(lab)
    lab.desired = desired(3, of=image("6.10.6"))
    assert carry_out(lab)[0] == "provision:z-a1,z-a2,z-a3"
    assert_rolled(lab)


def test_blocking_nodes_are_destroyed_first():
    """Nodes of an earlier image that was abandoned before any of them joined."""
    lab = zone(desired(3))
    lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.desired = desired(3, of=image("6.10.6"))
    assert carry_out(lab)[:2] == ["destroy:z-b1,z-b2,z-b3", "provision:z-b1,z-b2,z-b3"]
    assert_rolled(lab)


def test_a_node_that_vanished_before_its_join_is_created_and_seeded_again():
    lab = zone(desired(3))
    for _ in range(3):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.named("z-b2").state = NodeState.VANISHED
    assert ids(plan_roll(lab.desired, lab.observe()))[:3] == [
        "provision:z-b2",
        "seed:z-b2",
        "join:z-b2",
    ]


def test_a_seed_that_is_too_old_is_recreated():
    lab = zone(desired(3))
    for _ in range(3):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.write(125_000)
    assert ids(plan_roll(lab.desired, lab.observe()))[0] == "seed:z-b2,z-b3"


def test_a_new_member_whose_machine_vanished_is_replaced_in_its_place():
    """Measured: a server replaced under its address, name and id needs no delserver."""
    lab = zone(desired(3))
    for _ in range(5):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.named("z-b2").state = NodeState.VANISHED
    assert carry_out(lab)[:3] == ["provision:z-b2", "seed:z-b2", "join:z-b2"]
    assert_rolled(lab)


def test_a_leader_of_the_new_generation_makes_the_hand_over_unnecessary():
    """The old leader died of itself after the first join, and came back as a follower."""
    lab = zone(desired(3))
    for _ in range(4):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    lab.named("z-a1").vip, lab.named("z-b2").vip = False, True
    lab.leader = next(s.id for s in lab.servers if s.name == "z-b2")
    done = carry_out(lab)
    assert not [step for step in done if step.startswith("hand-over")]
    assert_rolled(lab)


def test_the_wrong_winner_of_the_election_leads_on_and_the_roll_completes():
    lab = zone(desired(3))
    lab.winner = "z-b3"
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
    assert lab.elections == 1
    assert_rolled(lab)


def test_nobody_is_preferred_once_a_new_server_leads():
    lab = zone(desired(3))
    lab.winner = "z-b3"
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
    lab.named("z-b1").oned = False
    (join,) = plan_roll(lab.desired, lab.observe()).steps
    assert (join.id, join.preferred) == ("join:z-b1", False)


def test_no_zone_is_rolled_down_to_one_server():
    lab = zone(desired(1), 3)
    assert blockers(lab)[0] == ("zone-of-one", ANY)


def test_a_restart_that_would_cost_the_quorum_is_refused_with_its_arithmetic():
    lab = zone(desired(2), version="6.10.5")
    lab.named("z-a2").known = frozenset({"1@10.0.0.12"})
    with pytest.raises(RefusedError, match="would lose the quorum: restart z-a2") as refusal:
        plan_roll(lab.desired, lab.observe())
    assert refusal.value.details[1].endswith("2 of 2 needed, 1 healthy seen, no quorum")


# What holds for every plan

labs = st.builds(
    lambda size, goal, strategy, leader, slot, first_id: zone(
        desired(goal, strategy), size, leader=leader % size, slot=slot, first_id=first_id
    ),
    size=st.integers(2, 9),
    goal=st.integers(2, 9),
    strategy=st.sampled_from(["surge", "one-by-one"]),
    leader=st.integers(0, 8),
    slot=st.sampled_from(["a", "b", None]),
    first_id=st.sampled_from([0, 3]),
)
relaxed = settings(
    max_examples=25, deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)


@relaxed
@given(labs)
def test_after_every_prefix_a_new_plan_is_the_rest_and_the_zone_was_safe(lab):
    before, goal = len(lab.servers), lab.desired.size
    plan = plan_roll(lab.desired, lab.observe())
    assert sum(isinstance(a, HandOver) for a in plan.steps) == 1
    while plan.steps:
        step = plan.transitions[0]
        assert step.during.holds
        assert (step.before.voters, step.before.healthy) == (len(lab.servers), lab.healthy)
        lab.do(step.step)  # objects by itself if the zone is in danger meanwhile
        assert (step.after.voters, step.after.healthy) == (len(lab.servers), lab.healthy)
        assert lab.healthy >= min(before, goal)
        if lab.desired.strategy == "one-by-one":
            assert len(lab.servers) <= max(before, goal) + 1
        lab.write(25)
        rest = plan_roll(lab.desired, lab.observe())
        assert rest.rest_of(plan), (ids(plan), ids(rest))
        plan = rest
    assert lab.elections == 1
    assert_rolled(lab)


#: Which actions are interrupted, counted from the start, and after how much of each.
crashes = st.dictionaries(st.integers(0, 40), st.integers(0, 10), max_size=12)


@relaxed
@given(labs, crashes)
def test_after_any_crashes_the_roll_ends(lab, crashes):
    for number in range(ENOUGH):
        plan = plan_roll(lab.desired, lab.observe())
        if not plan.steps:
            break
        assert sum(isinstance(a, HandOver) for a in plan.steps) <= 1
        steps = lab.steps(plan.steps[0])
        carried_out = crashes[number] % (len(steps) + 1) if number in crashes else len(steps)
        for step in steps[:carried_out]:
            step()
            lab.survive()
        lab.write(10)
    assert lab.elections == 1
    assert_rolled(lab)


@pytest.mark.parametrize("strategy", ["surge", "one-by-one"])
def test_each_action_may_be_interrupted_after_each_of_its_steps(strategy):
    """Once through, and at every point a branch: crashed there, planned again, to the end."""
    trunk = zone(desired(3, strategy))
    while planned := plan_roll(trunk.desired, trunk.observe()).steps:
        for carried_out in range(len(trunk.steps(planned[0]))):
            lab = trunk.copy()
            for step in lab.steps(planned[0])[:carried_out]:
                step()
            lab.write(10)
            again = plan_roll(lab.desired, lab.observe()).steps
            # What was left of the action comes first; then the plan is as it was.
            assert again[-len(planned) + 1 :] == planned[1:] or len(planned) == 1
            carry_out(lab)
            assert lab.elections == 1
            assert_rolled(lab)
        trunk.do(planned[0])


@relaxed
@given(labs, st.data())
def test_machines_that_vanish_before_they_join_do_no_harm(lab, data):
    vanished = 0
    for _ in range(ENOUGH):
        plan = plan_roll(lab.desired, lab.observe())
        if not plan.steps:
            break
        lab.do(plan.steps[0])
        listed = {s.address for s in lab.servers}
        idle = [m for m in lab.machines.values() if m.address not in listed]
        if idle and vanished < 3 and data.draw(st.booleans()):
            data.draw(st.sampled_from(idle)).state = NodeState.VANISHED
            vanished += 1
    assert_rolled(lab)


HARM = {
    "down": lambda m: setattr(m, "oned", False),
    "masked": lambda m: (setattr(m, "oned", False), setattr(m, "masked", True)),
    "late": lambda m: setattr(m, "index", 0),
    "no ssh": lambda m: setattr(m, "ssh", False),
    "stopped machine": lambda m: setattr(m, "state", NodeState.STOPPED),
    "other schema": lambda m: setattr(m, "schema", Schema("7.0.0", "7.0.0")),
    "lost VIP": lambda m: setattr(m, "vip", False),
    "second VIP": lambda m: setattr(m, "vip", True),
}


@relaxed
@given(
    labs,
    st.integers(0, 30),
    st.dictionaries(st.integers(0, 13), st.sampled_from(sorted(HARM)), min_size=1, max_size=2),
)
def test_a_harmed_zone_is_refused_or_rolled_safely(lab, before, harm):
    """At any point of a rollout: whatever the planner then proposes must not endanger it."""
    for _ in range(before):
        plan = plan_roll(lab.desired, lab.observe())
        if not plan.steps:
            break
        lab.do(plan.steps[0])
        lab.write(10)
    for place, kind in harm.items():
        server = lab.servers[place % len(lab.servers)]
        if kind != "late" or server.id != lab.leader:
            HARM[kind](lab.machines[server.address])
    if not lab.runs(next(s for s in lab.servers if s.id == lab.leader)):
        lab.leader = None
    with contextlib.suppress(RefusedError, UnavailableError):
        while plan := plan_roll(lab.desired, lab.observe()):
            assert all(step.during.holds for step in plan)
            lab.do(plan.transitions[0].step)
            lab.write(10)
        assert_rolled(lab)


def test_provisioning_never_names_a_node_that_a_member_runs_on():
    lab = zone(desired(5, "one-by-one"), 3)
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        if isinstance(plan[0], Provision):
            listed = {s.address for s in lab.servers}
            assert listed.isdisjoint({spec.address for spec in plan[0].nodes})
        lab.do(plan[0])
