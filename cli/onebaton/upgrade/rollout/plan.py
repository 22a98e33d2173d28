"""The planning loop, and the rules of a roll and of a swap.

A plan depends on the observed world alone, never on a journal. A rule returns the next step for a
world, if any. The planner then applies the rules to the world as it will be after that step, until
no rule has anything left. So planning again after any step, or after a crash in the middle of one,
gives the rest of the same plan.

**Roll**: replace a generation by one with the same database schema. These rules hold all the time,
even at the worst moment of a step (a server that is being added counts as dead; one that is being
removed is stopped and still listed):

1. A majority of the voters is *observed healthy*. Unknown is unhealthy.
2. At most one member is not caught up.
3. There are never fewer healthy voters than at the beginning, or than desired, whichever is less.
   The only exception is a server that restarts when the zone has no other to spare.
4. The leader is never retired. One single :class:`HandOver` makes it an ordinary, stopped member,
   and only when every desired node is a member, caught up, and known to the others.
5. A server is seen stopped and masked before it is deleted, and deleted before its node is
   destroyed. No node of a member is destroyed.
6. The leader gives each server its id. A new server is started with the id that it will get, and is
   stopped if it gets another one.
7. One by one, there is at most one member more than desired, or than at the beginning.

If a step would break the first rule, the whole plan is refused, and nothing is done. Two cases are
allowed, because they cannot be avoided: the cut-over itself, and the second or so after it until
the second server has the whole log. If that one fails meanwhile, :func:`plan_recovery` applies.

**Swap**: a new machine takes over the address, name and server id of an old one. The zone's list
stays the same, and clients only see new ssh host keys. The price is one healthy voter less while it
lasts, and a restart of each server. One server at a time is stopped and masked; its machine is
created again, seeded from another one, and continues under the same id. The leader comes last: it
hands over to a server that was swapped before, and is then swapped as a follower. The first rule of
a roll holds here too, without counting the swapped server, and:

1. The next server is stopped only when all others are caught up. If another machine vanishes
   meanwhile, the servers are brought back one after the other.
2. A machine is destroyed only when its server was seen stopped and masked, and a majority without
   it has everything that the leader has. There is one exception: if a swap is aborted, a new
   machine that does not answer is destroyed at once, because only that guarantees that it cannot
   vote.
3. Names, addresses and ids of the zone's servers stay the same.

A machine that vanished by itself looks like one that a killed run was swapping, and is replaced in
the same way.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from onebaton.core.errors import RefusedError
from onebaton.core.model.node import Node, NodeSpec
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import Quorum
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import is_machine_gone, is_stopped_and_masked
from onebaton.upgrade.rollout.seeds import is_seeded
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.join import Join, ResetElectionTimeout, Restart
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision, Seed
from onebaton.upgrade.rollout.steps.recover import find_recovery
from onebaton.upgrade.rollout.steps.retire import Retire, Swap
from onebaton.upgrade.rollout.steps.step import Step


@dataclass(frozen=True, slots=True)
class Transition:
    """One step with its reason, and the quorum before, after, and at its worst moment."""

    step: Step
    why: str
    before: Quorum
    during: Quorum
    after: Quorum


@dataclass(frozen=True, slots=True)
class Plan:
    transitions: tuple[Transition, ...] = ()

    @property
    def steps(self) -> tuple[Step, ...]:
        return tuple(transition.step for transition in self.transitions)

    @property
    def is_urgent(self) -> bool:
        """Whether the zone is down until its step is done."""
        return any(step.is_urgent for step in self.steps)

    def with_first_step_left(self) -> "Plan":
        """Return the plan as if another step had come before it, so that all of it is left."""
        return Plan((self.transitions[0], *self.transitions))

    def rest_of(self, previous: "Plan") -> bool:
        """Whether the steps are those of ``previous`` without its first.

        The seeds that follow a cut-over are not compared: only the cut shows which copies it could
        complete, and to seed the others again is harmless. Nothing is compared before or after an
        urgent step.
        """
        if self.is_urgent or previous.is_urgent:
            return True
        steps = (*previous.steps[:1], *self.steps)
        return _without_seeds_after_cut(steps) == _without_seeds_after_cut(previous.steps)

    def __iter__(self) -> Iterator[Transition]:
        return iter(self.transitions)

    def __len__(self) -> int:
        return len(self.transitions)


def _without_seeds_after_cut(steps: tuple[Step, ...]) -> list[Step]:
    kept, is_cut = [], False
    for step in steps:
        is_cut |= step.restarts_zone
        if not (is_cut and isinstance(step, Seed)):
            kept.append(step)
    return kept


#: A step and its reason.
Choice = tuple[Step, str]
#: Finds the next step for one purpose; ``None`` if there is nothing to do for it.
Rule = Callable[[Situation], Choice | None]


def first_of(rules: tuple[Rule, ...], situation: Situation) -> Choice | None:
    return next((choice for rule in rules if (choice := rule(situation)) is not None), None)


def provision(situation: Situation, specs: tuple[NodeSpec, ...], why: str) -> Choice | None:
    missing = tuple(spec for spec in specs if not situation.is_up(spec))
    return (Provision(missing), why) if missing else None


def seed(situation: Situation, specs: tuple[NodeSpec, ...]) -> Choice | None:
    targets = tuple(spec.name for spec in specs if not is_seeded(situation, spec))
    source = situation.source
    if not targets or source is None:
        return None
    role = "the leader: there is no other" if source.is_leader else "a follower, without locks"
    return Seed(source.host.name, targets), f"from {source.host.name}, {role}"


def source_name(situation: Situation, spec: NodeSpec) -> str:
    """The machine that the log is shipped from; without a leader, that of the first server."""
    source: Member | None = situation.source
    if source is None:
        others = [m for m in situation.world.members if m.server.address != spec.address]
        source = min(others, key=lambda m: m.server.id, default=None)
    return source.host.name if source is not None else spec.name


def destroy_nodes(nodes: Sequence[Node], why: str) -> Choice | None:
    return (Destroy(tuple(node.spec.name for node in nodes)), why) if nodes else None


def plan_steps(situation: Situation, choose: Rule, *, keeps_quorum: bool = True) -> Plan:
    """Plan each step from the world that the previous one leaves."""
    planned: dict[Step, Transition] = {}
    while (choice := choose(situation)) is not None:
        step, why = choice
        if step in planned:
            raise RuntimeError(f"a plan has {step.id} twice: its predicted effect is wrong")
        following = Situation(situation.desired, step.world_after(situation))
        during = step.quorum_during(situation)
        planned[step] = Transition(step, why, situation.quorum, during, following.quorum)
        if keeps_quorum:
            require_quorum(situation, planned[step])
        situation = following
    return Plan(tuple(planned.values()))


def require_quorum(situation: Situation, transition: Transition) -> None:
    """Raise a RefusedError if a step would lose the quorum, and that can be avoided."""
    step, during = transition.step, transition.during
    unavoidable = step.restarts_zone or (isinstance(step, Join) and situation.growing)
    if during.holds or unavoidable:
        return
    raise RefusedError(
        f"this step would lose the quorum: {step}",
        details=[f"before it: {transition.before}", f"in the middle of it: {during}"],
        resolution="This step was not started. Add a healthy server first, or restore the one that "
        "is down.",
    )


def plan_restarts(desired: DesiredState, world: World) -> Plan:
    """Plan to restart the new followers whose configuration has changed since their start."""

    def choose(situation: Situation) -> Choice | None:
        for member in situation.new:
            source, facts = situation.copy_source_for(member), member.facts
            if facts is not None and facts.is_outdated and source and not member.is_leader:
                restart = Restart(
                    member.server, situation.is_preferred_leader(member), source.host.name
                )
                return restart, "its configuration was updated from the old leader"
        return None

    return plan_steps(Situation(desired, world), choose)


def plan_recovery(situation: Situation) -> Plan | None:
    """Plan to end the outage of a new zone whose second server failed; ``None`` if there is none.

    No gate is checked, because the zone is down. The rest is planned when it serves again.
    """
    world = situation.world
    places = {spec.address for spec in situation.targets}
    is_growing = len(world.members) < situation.desired.size and all(
        member.server.address in places for member in world.members
    )
    step = find_recovery(world) if is_growing else None
    if step is None or situation.node_at(step.server.address) is None:
        return None
    why = "the zone accepts no writes; this server's log has every acknowledged write"
    alone = Quorum(1, 1)
    return Plan((Transition(step, why, situation.quorum, during=alone, after=alone),))


# Rules for a swap only


def replace_lost_machine(situation: Situation) -> Choice | None:
    for member in situation.old:
        spec = situation.place_of(member)
        if spec is not None and is_machine_gone(member):
            return Provision((spec,)), f"{spec.name} is a member, and its machine is gone"
    return None


def swap_stopped(situation: Situation) -> Choice | None:
    for member in situation.old:
        spec = situation.place_of(member)
        if spec is not None and member in situation.exchanged:
            how = (
                "stopped and masked"
                if is_stopped_and_masked(member)
                else "down, and its image is abandoned"
            )
            return Swap(member.server, spec), f"{member.server.name} is {how}, and a voter"
    return None


def swap_follower(situation: Situation) -> Choice | None:
    for member in situation.old:
        spec = situation.place_of(member)
        if spec is not None and not member.is_leader and not situation.down:
            why = "one at a time, with all others in sync; it keeps its name, address and id"
            return Swap(member.server, spec), why
    return None


# Rules for a roll, in the order in which they apply


def finish_hand_over(situation: Situation) -> Choice | None:
    old, new = situation.handing_over, situation.successor
    if old is None or new is None:
        return None
    why = f"{old.server.name} is cut off and {new.server.name} is to be elected"
    return HandOver(old.server, new.server.name), why


def delete_stopped(situation: Situation) -> Choice | None:
    """Delete an old server that is stopped and masked: it still counts against the quorum."""
    for member in situation.old:
        if is_stopped_and_masked(member):
            why = f"{member.server.name} is stopped and masked, and still a voter"
            return Retire(member.server), why
    return None


def heal_member(situation: Situation) -> Choice | None:
    """Bring back a new member that an interrupted join or restart left down."""
    for member in situation.down:
        spec = situation.target_of(member)
        if spec is not None:
            return (
                provision(situation, (spec,), f"{spec.name} is a member, and its machine is gone")
                or seed(situation, (spec,))
                or _join(situation, spec, f"{spec.name} is a member and not caught up")
            )
    return None


def destroy_blocking(situation: Situation) -> Choice | None:
    return destroy_nodes(situation.blocking, "a new node needs its address")


def free_addresses(situation: Situation) -> Choice | None:
    if situation.desired.strategy == "one-by-one":
        return destroy_nodes(situation.leftovers, "it is out of the zone")
    return destroy_blocking(situation)


def retire_surplus(situation: Situation) -> Choice | None:
    return retire_follower(situation) if situation.exceeds_desired_size else None


def prepare_and_join(situation: Situation) -> Choice | None:
    """Provision and seed new nodes (all at once; one by one, only the next), then join the next."""
    waiting, version = situation.waiting, situation.desired.image.version
    if not waiting:
        return None
    batch = waiting[:1] if situation.desired.strategy == "one-by-one" else waiting
    return (
        provision(situation, batch, f"new, with {version}; it joins the zone later")
        or seed(situation, batch)
        or _join(situation, waiting[0], "one at a time, caught up before the next")
    )


def restart(situation: Situation) -> Choice | None:
    """Restart followers that do not know all new members, or have the wrong election timeout.

    A follower that does not know the leader cannot forward writes to it. The successor is restarted
    only for its election timeout: it reads the list of servers when it is elected.
    """
    for member in situation.new:
        source = situation.copy_source_for(member)
        if member.is_leader or member.facts is None or source is None:
            continue
        timeout_ms = member.facts.election_timeout_ms
        preferred = timeout_ms == situation.desired.preferred_timeout_ms
        others = (m.server for m in situation.new if m is not member)
        unknown = [s.name for s in others if s.known_as not in member.facts.known_servers]
        chosen = situation.is_preferred_leader(member)
        if chosen and not preferred:
            why = "the next leader needs a shorter election timeout"
        elif unknown and not chosen:
            why = f"it does not know {', '.join(unknown)}, and could not forward writes there"
        elif preferred and not chosen and timeout_ms != situation.desired.oned.election_timeout_ms:
            why = "with its short election timeout, it would compete with the next leader"
        else:
            continue
        return Restart(member.server, chosen, source.host.name), why
    return None


def retire_follower(situation: Situation) -> Choice | None:
    for member in situation.old:
        if not member.is_leader:
            why = "stopped and masked first: a removed server that runs deposes the leader"
            return Retire(member.server), why
    return None


def hand_over(situation: Situation) -> Choice | None:
    leader, new = situation.leader, situation.successor
    if leader is None or new is None or not situation.old_leads:
        return None
    why = f"the only election of the roll; {new.server.name} has the shortest timeout, so it wins"
    return HandOver(leader.server, new.server.name), why


def restore(situation: Situation) -> Choice | None:
    """Restore the usual election timeout for the next start, and remove what a cut-over left."""
    usual_ms = situation.desired.oned.election_timeout_ms
    for member in situation.new:
        if member.facts is None:
            continue
        seen_ms = member.facts.election_timeout_ms
        if member.facts.premigrated is not None:
            return ResetElectionTimeout(member.host.name), "the cut-over left temporary files"
        if seen_ms is not None and seen_ms != usual_ms:
            why = (
                f"its oned.conf has an election timeout of {seen_ms} ms, and the zone's is "
                f"{usual_ms} ms"
            )
            return ResetElectionTimeout(member.host.name), why
    return None


def destroy_leftovers(situation: Situation) -> Choice | None:
    return destroy_nodes(situation.leftovers, "out of the zone, and stopped")


RUNBOOK: tuple[Rule, ...] = (
    finish_hand_over,
    delete_stopped,
    heal_member,
    free_addresses,
    retire_surplus,
    prepare_and_join,
    restart,
    retire_follower,
    hand_over,
    restore,
    destroy_leftovers,
)


SWAP_RUNBOOK: tuple[Rule, ...] = (
    finish_hand_over,
    heal_member,
    replace_lost_machine,
    swap_stopped,
    free_addresses,
    swap_follower,
    restart,
    hand_over,
    restore,
    destroy_leftovers,
)


def next_in_roll(situation: Situation) -> Choice | None:
    return first_of(SWAP_RUNBOOK if situation.swaps else RUNBOOK, situation)


def _join(situation: Situation, spec: NodeSpec, why: str) -> Choice:
    ahead = [m for m in situation.new if m.server.address != spec.address]
    member = situation.member_of(spec)
    first = all(member is not None and member.server.id < m.server.id for m in ahead)
    preferred = first and situation.old_leads
    source = source_name(situation, spec)
    if preferred:
        why += "; the first will lead, because all later ones know it"
    later = tuple(s for s in situation.waiting if s != spec)
    # After an interrupted join, the later nodes may be missing or not seeded yet.
    together = all(is_seeded(situation, s) for s in later)
    return Join(spec.name, preferred, source, later, together), why
