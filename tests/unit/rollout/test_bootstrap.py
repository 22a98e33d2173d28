"""Bootstrapping a zone: from nothing, from any prefix, and never over an existing one."""

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st
from tests.fakes.desired import desired, image
from tests.fakes.planned.plans import reasons_by_id, refused_for
from tests.fakes.planned.zone import Lab, bare, zone

from onebaton.core.model.node import NodeState
from onebaton.core.model.world import World
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.bootstrap import plan_bootstrap
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.join import Join, Restart


def planned(lab: Lab) -> Plan:
    """The plan from what is seen: where no ``oned`` answers, the member list is unknown."""
    world = lab.observe()
    if any(m.oned for m in lab.machines.values()):
        return plan_bootstrap(lab.desired, world)
    seen = {m.name: facts for m in lab.machines.values() if (facts := m.facts()) is not None}
    return plan_bootstrap(lab.desired, World.without_zone(world.nodes, seen))


def found(lab: Lab) -> list[str]:
    """Observe, plan, carry out the first action, and again."""
    done = []
    plan = planned(lab)
    while plan.steps:
        lab.do(plan.steps[0])
        lab.write(2)
        done.append(plan.steps[0].id)
        rest = planned(lab)
        assert rest.rest_of(plan), (plan.steps, rest.steps)
        plan = rest
    return done


def assert_founded(lab: Lab) -> None:
    """The zone is there, everybody knows everybody, and it could be rolled right away."""
    assert [s.id for s in lab.servers] == list(range(lab.desired.size))
    for server in lab.servers:
        assert lab.caught_up(server)
        machine = lab.machines[server.address]
        assert machine.election_timeout_ms == 5000
        assert server.id == lab.leader or machine.known == lab.listed
    assert plan_roll(lab.desired, lab.observe()) == Plan()


def test_three_servers():
    lab = bare(desired(3))
    expected = [
        "provision:z-a1,z-a2,z-a3",
        "found:z-a1",
        "seed:z-a2,z-a3",
        "join:z-a2",
        "join:z-a3",
    ]
    assert [a.id for a in planned(lab).steps] == expected
    assert found(lab) == expected
    assert_founded(lab)


def test_one_server():
    lab = bare(desired(1))
    assert found(lab) == ["provision:z-a1", "found:z-a1"]
    assert_founded(lab)


def test_the_second_server_is_seeded_from_the_only_one_and_nobody_is_preferred():
    plan = planned(bare(desired(3)))
    assert plan.steps[2].source == "z-a1"
    assert not any(a.preferred for a in plan.steps if isinstance(a, Join | Restart))


def test_the_quorum_is_lost_while_the_second_joins_and_the_plan_says_so():
    texts = [str(step.during) for step in planned(bare(desired(3)))]
    assert texts[3] == "2 of 2 needed, 1 healthy seen, no quorum"
    assert texts[4] == "2 of 3 needed, 2 healthy seen, survives no further failure"


@settings(max_examples=60, deadline=None, derandomize=True)
@given(
    st.sampled_from([1, 3, 5]),
    st.sampled_from(["surge", "one-by-one"]),
    st.dictionaries(st.integers(0, 20), st.integers(0, 9), max_size=8),
)
def test_after_any_crashes_the_zone_is_bootstrapped(size, strategy, crashes):
    lab = bare(desired(size, strategy))
    for number in range(60):
        actions = planned(lab).steps
        if not actions:
            break
        steps = lab.steps(actions[0])
        for step in steps[: crashes[number] % (len(steps) + 1) if number in crashes else None]:
            step()
        lab.write(2)
    assert_founded(lab)


def test_a_member_whose_machine_vanished_is_recreated_in_its_place():
    lab = bare(desired(3))
    found(lab)
    lab.named("z-a3").state = NodeState.VANISHED
    assert found(lab) == ["provision:z-a3", "seed:z-a3", "join:z-a3"]
    assert_founded(lab)


def causes(lab: Lab) -> list[str]:
    return [finding.id for finding in refused_for(planned, lab)]


def test_a_zone_of_another_image_is_rolled_and_not_bootstrapped():
    reason = reasons_by_id(planned, zone(desired(3)))["zone-exists"]
    assert "server 0 (z-a1)" in reason
    assert "onebaton rollout" in reason


def test_nodes_of_another_image_are_not_built_upon():
    lab = bare(desired(3))
    lab.do(planned(lab).steps[0])
    lab.desired = desired(3, of=image("6.10.6"))
    assert "z-a1" in reasons_by_id(planned, lab)["foreign-node"]


def test_a_zone_that_is_down_is_not_bootstrapped_again():
    """All servers are down, as after a power cut: their databases are all there is."""
    lab = bare(desired(3))
    found(lab)
    lab.leader = None
    for machine in lab.machines.values():
        machine.oned = False
    assert "z-a2" in reasons_by_id(planned, lab)["zone-stopped"]


def test_two_members_down_are_refused():
    lab = bare(desired(5))
    found(lab)
    lab.named("z-a4").oned = lab.named("z-a5").oned = False
    assert causes(lab) == ["members-down"]


def test_a_member_that_cannot_be_inspected_is_left_alone():
    lab = bare(desired(3))
    found(lab)
    lab.named("z-a3").oned = lab.named("z-a3").ssh = False
    assert causes(lab) == ["members-down"]


def test_a_disabled_zone():
    lab = bare(desired(3))
    found(lab)
    lab.enabled = False
    assert causes(lab) == ["zone-disabled"]


def test_too_few_addresses():
    lab = bare(replace(desired(3), slots={"a": ()}))
    assert causes(lab) == ["too-few-addresses"]


def test_a_zone_whose_machines_are_switched_off_is_not_bootstrapped_again():
    """As after a restart of their host: nobody answers, and every database is there."""
    lab = bare(desired(3))
    found(lab)
    for machine in lab.machines.values():
        machine.oned, machine.state = False, NodeState.STOPPED
    assert causes(lab) == ["node-switched-off"] * 3


def test_a_zone_is_not_bootstrapped_on_a_revoked_image():
    lab = bare(replace(desired(3), revoked="it has a hole"))
    assert "it has a hole" in reasons_by_id(planned, lab)["image-revoked"]
