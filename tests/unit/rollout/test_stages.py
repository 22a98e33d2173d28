"""To which stage each step of a plan belongs."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, image
from tests.fakes.planned.zone import zone

from onebaton.core.config.schema import Stage
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeSpec
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Quorum, RaftState, RaftStatus, Server, Zone
from onebaton.upgrade.cutover.prepare import Hold, Prepare
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.upgrade.rollout.stages import CUT, ROLL, assign_stages
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.join import Join, ResetElectionTimeout, Restart
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision, Seed
from onebaton.upgrade.rollout.steps.retire import Retire
from onebaton.upgrade.rollout.steps.step import Step

IMAGE = image()
QUORUM = Quorum(3, 3)
ZONE = Zone(0, "z", enabled=True, servers=())


def server(number: int) -> Server:
    return Server(number, f"z-a{number + 1}", f"http://10.0.0.{11 + number}:2633/RPC2")


LEADER = RaftStatus(0, RaftState.LEADER, 1, 0, 0, 0, 1, -1)
WORLD = World(ZONE, (Member(server(0), Health.HEALTHY, LEADER),), nodes=(), settings=None)


def join(node: str) -> Join:
    return Join(node, preferred=False, source="z-a2")


def plan(*actions: Step) -> Plan:
    return Plan(tuple(Transition(action, "", QUORUM, QUORUM, QUORUM) for action in actions))


SPEC = NodeSpec("z-b1", "10.0.0.21", "b", IMAGE.name, IMAGE.digest)
PROVISION, SEED = Provision((SPEC,)), Seed("z-a2", ("z-b1",))
HAND_OVER = HandOver(server(0), "z-b1")

SURGE: list[tuple[Step, Stage]] = [
    (Destroy(("z-b9",)), "provisioned"),
    (PROVISION, "provisioned"),
    (SEED, "provisioned"),
    (join("z-b1"), "joined"),
    (join("z-b2"), "joined"),
    (Restart(Server(4, "z-b2", "e"), preferred=False, source="z-a2"), "joined"),
    (Retire(server(1)), "handed-over"),
    (HAND_OVER, "handed-over"),
    (Retire(server(0)), "handed-over"),
    (ResetElectionTimeout("z-b1"), "retired"),
    (Destroy(("z-a1",)), "retired"),
]
ONE_BY_ONE: list[tuple[Step, Stage]] = [
    (PROVISION, "provisioned"),
    (SEED, "provisioned"),
    (join("z-b1"), "provisioned"),
    (Retire(server(1)), "provisioned"),
    (replace(PROVISION), "provisioned"),
    (SEED, "provisioned"),
    (join("z-b2"), "joined"),
    (Retire(server(2)), "handed-over"),
    (HAND_OVER, "handed-over"),
    (Retire(server(0)), "handed-over"),
]
CUT_OVER: list[tuple[Step, Stage]] = [
    (PROVISION, "provisioned"),
    (SEED, "provisioned"),
    (Prepare("z-a2", ("z-b1",)), "prepared"),
    (Hold("z-b1", "z-a2"), "held"),
    (CutOver("z-b1", "stand-by"), "cut"),
    (SEED, "joined"),
    (join("z-b2"), "joined"),
    (Restart(Server(4, "z-b2", "e"), preferred=False, source="z-a2"), "joined"),
]
PLAIN: list[tuple[Step, Stage]] = [
    (PROVISION, "provisioned"),
    (SEED, "provisioned"),
    (CutOver("z-b1", "offline"), "cut"),
    (PROVISION, "joined"),
]


@pytest.mark.parametrize(
    ("steps", "stages"),
    [(SURGE, ROLL), (ONE_BY_ONE, ROLL), (CUT_OVER, CUT), (PLAIN, CUT)],
    ids=["surge", "one by one", "cut-over", "plain way"],
)
def test_each_step_has_its_stage_whatever_was_done_before_it(steps, stages):
    assert assign_stages(WORLD, plan(*(a for a, _ in steps)), IMAGE.digest).stages is stages
    # Once the change of leadership is over the plan does not show it: see below.
    last = 1 + max(n for n, (a, _) in enumerate(steps) if isinstance(a, CutOver | HandOver))
    for begin in range(last):
        rest = steps[begin:]
        found = assign_stages(WORLD, plan(*(a for a, _ in rest)), IMAGE.digest)
        assert list(found.remaining) == [stage for _, stage in rest]
        assert found.over == stages[: stages.index(rest[0][1])]


def test_a_swap_waits_before_and_after_its_followers_and_never_while_one_is_down():
    lab = zone(desired(3, "swap"))
    stages = []
    while left := plan_roll(lab.desired, lab.observe()):
        world = lab.observe()
        found = assign_stages(world, left, lab.desired.image.digest)
        assert found.stages is ROLL
        assert len(found.remaining) == len(left)
        waits = not found.must_continue
        assert waits == (lab.healthy == 3), left.steps[0].id
        stages.append((left.steps[0].id, found.remaining[0], waits))
        lab.do(left.steps[0])
        lab.write(10)
    assert stages == [
        ("swap:1:z-a2", "joined", True),
        ("seed:z-a2", "joined", False),
        ("join:z-a2", "joined", False),
        ("swap:2:z-a3", "joined", True),
        ("seed:z-a3", "joined", False),
        ("join:z-a3", "joined", False),
        ("hand-over:0:z-a1:z-a2", "handed-over", True),
        ("swap:0:z-a1", "handed-over", False),
        ("seed:z-a1", "handed-over", False),
        ("join:z-a1", "handed-over", False),
        ("restore:z-a2", "retired", True),
    ]


@pytest.mark.parametrize("phase", CutoverPhase)
def test_after_a_cut_all_that_is_left_are_joins(phase):
    last_cutover = CutoverRecord(
        zone=ZONE,
        leader_id=0,
        node="z-b1",
        schema=Schema("6.10.0", "6.10.0"),
        version="6.10.5",
        image_digest=IMAGE.digest,
        way="offline",
        phase=phase,
        began_at=1.0,
    )
    world = replace(WORLD, last_cutover=last_cutover)
    found = assign_stages(world, plan(SEED, join("z-b2")), IMAGE.digest)
    if phase is CutoverPhase.FINAL:
        assert found.remaining == ("provisioned", "joined")
        return
    assert found.remaining == ("joined", "joined")
    assert found.stages is CUT
    # Of another image it is an ordinary roll.
    assert assign_stages(world, plan(SEED, join("z-b2")), "sha256:other").stages is ROLL


def test_a_plan_of_nothing_has_every_stage_behind_it():
    found = assign_stages(WORLD, plan(), IMAGE.digest)
    assert (found.remaining, found.over) == ((), ROLL)
