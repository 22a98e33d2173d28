"""The stages of a rollout, and which steps belong to each.

===========  ==================================================================================
provisioned  the new nodes run and are seeded, and are not in the zone yet
prepared     (cut-over) their copies are pre-migrated
held         (cut-over) the next release runs on its copy, unable to win an election
cut          (cut-over) one new node leads; the old generation is stopped, masked and kept
joined       every new node is a member, has the whole log, and is known to the others
handed-over  (roll) a new node leads, and the old servers have left the zone
retired      (roll) the nodes of the old generation are destroyed
===========  ==================================================================================

A stage is over when no step of it is left in the plan, so a resumed run finds its stage by
observation.

A swap has no new nodes beside the old ones: *provisioned* is over at once, *joined* swaps all
followers, and *handed-over* ends when the old leader's machine was swapped too.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from onebaton.core.config.schema import Stage
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.world import Health, Member, World
from onebaton.core.util.plural import plural
from onebaton.upgrade.rollout.observed import is_stopped_and_masked
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.join import Join
from onebaton.upgrade.rollout.steps.provision import Provision, Seed
from onebaton.upgrade.rollout.steps.retire import Retire, Swap
from onebaton.upgrade.rollout.steps.step import Step

#: Stages of a rollout to the same schema.
ROLL: tuple[Stage, ...] = ("provisioned", "joined", "handed-over", "retired")
#: Stages of a rollout to another schema.
CUT: tuple[Stage, ...] = ("provisioned", "prepared", "held", "cut", "joined")
#: Stages in which the leader changes: they need an open maintenance window, if any is configured.
WINDOW_STAGES: tuple[Stage, ...] = ("cut", "handed-over")


@dataclass(frozen=True, slots=True)
class StagedPlan:
    """The steps that are left of a rollout, each with its stage.

    :param stages: all stages of a roll, or all of a cut-over.
    :param remaining: the stage of each step of ``plan``.
    """

    world: World
    plan: Plan
    stages: tuple[Stage, ...]
    remaining: tuple[Stage, ...]

    @property
    def over(self) -> tuple[Stage, ...]:
        return (
            self.stages[: self.stages.index(self.remaining[0])] if self.remaining else self.stages
        )

    @property
    def step_ids(self) -> tuple[str, ...]:
        return tuple(step.id for step in self.plan.steps)

    @property
    def must_continue(self) -> bool:
        """Whether the next step must not wait.

        True if no server leads, if a cut-over has begun and no new server serves yet, or if the
        step removes a stopped server or brings back one that is down. Such a server still counts as
        a voter, and weakens the quorum.
        """
        if self.world.leader is None or self.world.cutting:
            return True
        return any(
            _retires(step, self.world, is_stopped_and_masked)
            or any(m.health is not Health.HEALTHY for m in _brings_back(step, self.world))
            for step in self.plan.steps[:1]
        )

    def describe_wait(self) -> str:
        world = self.world
        text = f"meanwhile the zone runs on {plural(len(world.members), 'server')}: {world.quorum}"
        match self.over[-1:]:
            case ("held",):
                return f"{text}; the stand-by can wait, and its database catches up later"
            case ("prepared" | "provisioned",):
                return f"{text}; the new nodes wait outside of it"
            case ("cut",):
                return f"{text}; resume at once: no other server could take over"
        return text


def assign_stages(world: World, plan: Plan, build: str) -> StagedPlan:
    """Find the stage of each remaining step of ``plan``, a rollout to ``build``."""
    steps, leader, last_cutover = plan.steps, world.leader, world.last_cutover
    node = leader.node if leader is not None else None
    new_leads = node is not None and node.spec.build == build
    if any(isinstance(step, Swap) for step in steps) or (
        # The last machine that was swapped is rejoining.
        new_leads and any(_brings_back(step, world) for step in steps[:1])
    ):
        remaining = tuple(_stages_of_swap(world, plan, new_leads=new_leads))
        return StagedPlan(world, plan, ROLL, remaining)
    works = [_work_of(step, world) for step in steps]
    for stages in (CUT, ROLL):
        change, last = stages[-2:]
        if change in works:
            # All steps after the leader change, even seeds and joins, are the last stage.
            end = len(works) - works[::-1].index(change)
            remaining = _assign(works[:end], stages[:-1]) + (last,) * len(works[end:])
            return StagedPlan(world, plan, stages, remaining)
    was_cut = last_cutover is not None and last_cutover.state is not CutoverState.FINAL
    if was_cut and last_cutover is not None and last_cutover.leads_to(build):
        return StagedPlan(world, plan, CUT, (CUT[-1],) * len(works))
    return StagedPlan(world, plan, ROLL, _assign(works, ROLL))


def _stages_of_swap(world: World, plan: Plan, *, new_leads: bool) -> Iterator[Stage]:
    for step in plan.steps:
        hands_over = isinstance(step, HandOver)
        new_leads = new_leads or hands_over
        if not new_leads:
            yield "joined"
        else:
            yield "handed-over" if hands_over or _brings_back(step, world) else "retired"


def _brings_back(step: Step, world: World) -> tuple[Member, ...]:
    """Members whose machines the step swaps, creates, seeds or starts."""
    match step:
        case Swap(node=node):
            names = {node.name}
        case Provision(nodes=nodes):
            names = {spec.name for spec in nodes}
        case Seed(targets=targets):
            names = set(targets)
        case Join(node=name):
            names = {name}
        case _:
            return ()
    return tuple(member for member in world.members if member.host.name in names)


def _assign(works: Sequence[Stage | None], stages: tuple[Stage, ...]) -> tuple[Stage, ...]:
    """Assign each step to the earliest stage that it, or any step after it, does work for.

    So a step without a stage of its own (retire a server, destroy a node) belongs to the stage of a
    later step. With the strategy one-by-one, for example, old followers leave between two joins.
    """
    found: list[Stage] = []
    earliest = len(stages) - 1
    for work in reversed(works):
        if work is not None and work in stages:
            earliest = min(earliest, stages.index(work))
        found.append(stages[earliest])
    return tuple(reversed(found))


def _work_of(step: Step, world: World) -> Stage | None:
    # Retiring the old leader belongs to the hand-over: until then it weakens the quorum.
    ends_hand_over = _retires(step, world, lambda m: m.is_leader or is_stopped_and_masked(m))
    return "handed-over" if ends_hand_over else step.stage


def _retires(step: Step, world: World, which: Callable[[Member], bool]) -> bool:
    return isinstance(step, Retire) and any(
        member.server == step.server and which(member) for member in world.members
    )
