"""Rolling a cut-over back, and finalizing it: when, what, and when not."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, next_release
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverPhase
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeState
from onebaton.upgrade.cutover.finalize import Finalize, plan_finalize
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollback.plan import plan_rollback
from onebaton.upgrade.rollback.step import RollBack
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.provision import Destroy


def served(size: int = 3, slot: str | None = "a") -> Lab:
    """A zone that was cut over, complete; its old generation is kept."""
    return _until(zone(next_release(size), slot=slot))


def _until(lab: Lab, before: str | None = None) -> Lab:
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        if before and plan[0].id.startswith(before):
            return lab
        lab.do(plan[0])
        lab.write(10)
    return lab


def refused_back(lab: Lab) -> list[str]:
    with pytest.raises(RefusedError) as refusal:
        plan_rollback(lab.observe())
    return list(refusal.value.details)


def refused_final(lab: Lab) -> list[str]:
    with pytest.raises(RefusedError) as refusal:
        plan_finalize(lab.observe(), lab.desired.size)
    return list(refusal.value.details)


# Rollback


def test_the_old_generation_is_restored():
    lab = served()
    plan = plan_rollback(lab.observe())
    (action,) = plan.steps
    assert isinstance(action, RollBack)
    assert action.stop == ("z-b1", "z-b2", "z-b3")
    assert [server.name for server in action.servers] == ["z-a1", "z-a2", "z-a3"]
    assert action.id == "reinstate:0,1,2"
    lab.do(action)
    assert lab.last_cutover is None
    assert (lab.leader, lab.healthy) == (0, 3)


def test_new_nodes_that_have_not_joined_are_stopped_too():
    lab = _until(zone(next_release(3)), before="join:z-b3")
    assert plan_rollback(lab.observe()).steps[0].stop == ("z-b1", "z-b2", "z-b3")


def test_nodes_that_vanished_need_no_stopping():
    lab = served()
    lab.named("z-b3").state = NodeState.VANISHED
    assert plan_rollback(lab.observe()).steps[0].stop == ("z-b1", "z-b2")


def test_without_a_cut_over_there_is_nothing_to_roll_back():
    with pytest.raises(RefusedError, match="no cut-over of the zone 'OpenNebula' to roll back"):
        plan_rollback(zone(desired(3)).observe())


def test_after_it_is_final_there_is_no_rollback():
    lab = served()
    lab.do(plan_finalize(lab.observe(), 3).steps[0])
    with pytest.raises(RefusedError, match="no rollback is possible"):
        plan_rollback(lab.observe())


def test_an_old_machine_that_cannot_be_inspected_is_named():
    lab = served()
    lab.named("z-a2").ssh = False
    (found,) = refused_back(lab)
    assert found.startswith(
        "the old server z-a2 cannot be restored: no answer over ssh at 10.0.0.12."
    )
    lab.named("z-a2").ssh, lab.named("z-a3").state = True, NodeState.STOPPED
    assert "its machine is stopped" in refused_back(lab)[0]


def test_a_foreign_old_machine_that_cannot_be_inspected():
    lab = served(slot=None)
    assert plan_rollback(lab.observe()).steps[0].stop == ("z-a1", "z-a2", "z-a3")
    lab.named("one-3").ssh = False
    assert refused_back(lab)[0].startswith("the old server one-3 cannot be restored")


@pytest.mark.parametrize("unmasked", [{"oned": True}, {"masked": False}])
def test_an_old_server_that_could_have_served_beside_the_new_one(unmasked):
    lab = served()
    for name, value in unmasked.items():
        setattr(lab.named("z-a2"), name, value)
    (found,) = refused_back(lab)
    assert found.startswith("the old server z-a2 ")
    assert "and z-b1 serves: both generations may have accepted writes" in found


def test_old_databases_have_to_be_what_they_were():
    lab = served()
    lab.named("z-a1").index -= 11
    lab.named("z-a2").index = None
    lab.named("z-a3").schema = Schema("7.0.0", "7.0.0")
    found = refused_back(lab)
    assert [reason.split(":")[0] for reason in found] == [
        "the old leader z-a1 lacks records that it had",
        "the old server z-a2 has no database",
        "the database of the old server z-a3 has another schema",
    ]


def test_an_old_follower_may_lag_as_followers_do():
    lab = served()
    lab.named("z-a2").index -= 11
    assert plan_rollback(lab.observe()).steps


def test_a_new_server_that_may_lead_and_is_switched_off():
    lab = served()
    lab.named("z-b1").state = NodeState.STOPPED
    assert refused_back(lab)[0].startswith("the new server z-b1 cannot be stopped")


def test_an_interrupted_rollback_resumes_though_old_servers_run_again():
    lab = served()
    steps = lab.steps(plan_rollback(lab.observe()).steps[0])
    for step in steps[:6]:  # noted, three stopped, two started
        step()
        lab.survive()
    assert lab.named("z-a1").oned
    lab.do(plan_rollback(lab.observe()).steps[0])
    assert (lab.last_cutover, lab.healthy) == (None, 3)


# Final


def test_finalize_discards_and_destroys():
    lab = served()
    plan = plan_finalize(lab.observe(), 3)
    assert [type(a) for a in plan.steps] == [Finalize, Destroy]
    assert [a.id for a in plan.steps] == ["give-up:0,1,2", "destroy:z-a1,z-a2,z-a3"]
    lab.do(plan.steps[0])
    rest = plan_finalize(lab.observe(), 3)
    assert rest.rest_of(plan)
    lab.do(rest.steps[0])
    assert plan_finalize(lab.observe(), 3) == Plan()


def test_foreign_machines_are_not_destroyed():
    lab = served(slot=None)
    assert [a.id for a in plan_finalize(lab.observe(), 3).steps] == ["give-up:0,1,2"]


def test_without_a_cut_over_there_is_nothing_to_finalize():
    assert plan_finalize(zone(desired(3)).observe(), 3) == Plan()


def test_a_cut_over_in_progress_is_not_final():
    lab = _until(zone(next_release(3)), before="cut-over")
    for step in lab.steps(plan_roll(lab.desired, lab.observe()).steps[0])[:4]:
        step()
    assert lab.last_cutover.phase is CutoverPhase.CUTTING
    with pytest.raises(RefusedError, match="a cut-over is in progress"):
        plan_finalize(lab.observe(), 3)


def test_the_new_zone_has_to_be_complete():
    lab = _until(zone(next_release(3)), before="join:z-b3")
    assert refused_final(lab)[0].startswith("the new zone is not complete: 2 of 3 servers.")


def test_the_new_zone_has_to_be_healthy():
    lab = served()
    lab.named("z-b2").oned = False
    lab.named("z-b1").vip, lab.named("z-b3").vip = False, True
    assert [reason.split(":")[0] for reason in refused_final(lab)] == [
        "server 4 (z-b2) is unhealthy",
        "the virtual IP is not on the leader's machine alone",
    ]
    lab.leader = None
    assert refused_final(lab)[0].startswith("the new zone has no leader")


@pytest.mark.parametrize("how", [{"oned": True}, {"masked": False}, {"ssh": False}])
def test_old_nodes_are_seen_stopped_and_masked_before_they_are_destroyed(how):
    lab = served()
    for name, value in how.items():
        setattr(lab.named("z-a3"), name, value)
    assert refused_final(lab)[0].startswith(
        "the old node z-a3 is not confirmed as stopped and masked"
    )
    lab.last_cutover = replace(lab.last_cutover, phase=CutoverPhase.FINAL)
    assert refused_final(lab)


def test_old_nodes_that_vanished_go_from_the_records():
    lab = served()
    lab.named("z-a3").state = NodeState.VANISHED
    plan = plan_finalize(lab.observe(), 3)
    assert plan.steps[1].names == ("z-a1", "z-a2", "z-a3")


def test_nodes_that_came_to_the_old_places_later_are_not_destroyed():
    """The slots are used in turn; the record of an old cut-over does not apply to them."""
    lab = served()
    for action in plan_finalize(lab.observe(), 3).steps:
        lab.do(action)
    lab.desired = replace(lab.desired, image=replace(lab.desired.image, digest="sha256:newer"))
    _until(lab, before="seed")
    assert plan_finalize(lab.observe(), 3) == Plan(), "fresh nodes, no members yet"
    _until(lab, before="join")
    assert plan_finalize(lab.observe(), 3) == Plan()
    _until(lab)
    assert sorted(m.name for m in lab.machines.values()) == ["z-a1", "z-a2", "z-a3"]
    assert plan_finalize(lab.observe(), 3) == Plan()
