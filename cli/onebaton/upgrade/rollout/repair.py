"""Plans for abort, park, unpark and replace.

Like a roll (``plan.py``) they are planned from the observed world alone, so the
same command resumes a run that was killed. A majority of the voters stays healthy even at the worst
moment of each step. If that is impossible, or the zone is in the wrong state, a RefusedError gives
the reason and the remedy.
"""

from collections.abc import Iterator
from dataclasses import replace

from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.node import NodeSpec, NodeState
from onebaton.core.model.world import Member, World
from onebaton.upgrade.rollout.desired import DesiredState, Replacement
from onebaton.upgrade.rollout.gates import (
    enabled,
    how_to_heal,
    large_enough,
    machines_inspected,
    no_strays,
    not_revoked,
    one_leader,
    one_vip,
    parked_finding,
    places_free,
    quorum_holds,
    require_gates,
    series_known,
)
from onebaton.upgrade.rollout.observed import answers, is_stopped_and_masked, parked, served_cutover
from onebaton.upgrade.rollout.plan import (
    Choice,
    Plan,
    Rule,
    destroy_nodes,
    finish_hand_over,
    first_of,
    hand_over,
    heal_member,
    next_in_roll,
    plan_steps,
    prepare_and_join,
    restart,
    restore,
)
from onebaton.upgrade.rollout.progress import nodes_of
from onebaton.upgrade.rollout.seeds import is_in_log_window, shares_secrets_and_schema
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.join import Restart
from onebaton.upgrade.rollout.steps.provision import Seed
from onebaton.upgrade.rollout.steps.retire import Fence, Park, Retire
from onebaton.zone.divergence.findings import check_data

RESUME_ROLLOUT = "Resume the rollout instead: `onebaton rollout`."
#: The smallest zone that survives a failure.
SURVIVES_ONE = 3


def no_cutover_in_progress(situation: Situation) -> Iterator[Finding]:
    if situation.cutting:
        yield Finding(
            "cutover-unfinished",
            "a cut-over is in progress",
            "its old servers are stopped, or being stopped",
            "Resume it (`onebaton rollout`), or undo it (`onebaton rollback`).",
        )


def find_member(world: World, name: str) -> Member:
    """The member with this machine name or server name; raises UsageError if there is none."""
    for member in world.members:
        if name in (member.host.name, member.server.name):
            return member
    names = ", ".join(member.host.name for member in world.members)
    raise UsageError(
        f"{name} is not a server of the zone {world.zone.name!r}",
        resolution=f"Its servers are {names or 'none'}.",
    )


# Abort: an unfinished rollout returns to its original generation.
#
# Servers on the image that is abandoned (the same digest, whatever its name) are new; all others
# are old, and are not touched. The new servers leave one at a time: first those that are down, then
# the others, the last to join first. When none is left, their nodes are destroyed.
#
# An old server leads all the time, so there is no election. Before a server is deleted, it is seen
# stopped and masked, or its machine is seen gone. An abort is refused if fewer than three old
# servers are left, because they could not survive a failure; a smaller desired size lowers that.


def plan_abort(aborted: DesiredState, world: World) -> Plan:
    """Plan to remove the servers and nodes of the abandoned rollout; empty if there are none."""
    # An abort does not need the virtual IP, and may be the way to repair it.
    situation = Situation(aborted, replace(world, vip_problem=""))
    if next_in_abort(situation) is None:
        return Plan()
    refuse_if_any(aborted.zone, [*_against_abort(situation)], retry_command="onebaton abort")
    return plan_steps(situation, next_in_abort)


def plan_swap_back(former: DesiredState, world: World) -> Plan:
    """Plan to undo an unfinished swap, by a swap to the image that it began with.

    The old machines are gone, so there is no other rollback. It is safe whichever server leads, and
    however many were swapped.

    :param former: the zone on the image it began with (:func:`find_former`), even if that is
        older or was revoked; ``aborted_build`` is set.
    """
    situation = Situation(former, world)
    retry_command = "onebaton abort"
    refuse_if_any(former.zone, [*not_cut_over(situation)], retry_command=retry_command)
    require_gates(situation, but=(not_revoked, series_known), retry_command=retry_command)
    return plan_steps(situation, next_in_roll)


def find_former(aborted: DesiredState, world: World) -> NodeSpec:
    """A node with an unfinished swap's original build, which the unswapped machines still have."""
    specs = (m.node.spec for m in world.members if m.node is not None)
    former = {spec.build: spec for spec in specs if spec.build != aborted.build}
    if len(former) != 1:
        image = aborted.image
        raise RefusedError(
            f"every server runs {image.short}"
            if not former
            else "the servers run several images besides the abandoned one",
            details=[*sorted(former)] or ["no machine of the original image is left"],
            resolution=RESUME_ROLLOUT,
        )
    return former.popitem()[1]


def next_in_abort(situation: Situation) -> Choice | None:
    leaving = [member for member in situation.world.members if is_new(member, situation)]
    if not leaving:
        nodes = nodes_of(situation.desired.build, situation.world)
        return destroy_nodes(nodes, "of the abandoned generation")
    # Servers that are down go first, because they weaken the quorum.
    member = min(leaving, key=lambda m: (situation.counts(m), -m.server.id))
    if member.facts is None:
        why = "it cannot be stopped: its machine is destroyed first, so that it cannot vote"
        return Fence(member.server, member.host.name), why
    why = "the rollout is aborted; stopped and masked first, so that it forces no election"
    return Retire(member.server), why


def is_new(member: Member, situation: Situation) -> bool:
    """Whether a member runs, or ran until its node was destroyed, on the image that is abandoned.

    If a run was killed after it destroyed a machine and before it deleted the server, only name and
    address identify it: they belong to a generation without old nodes.
    """
    build, node = situation.desired.build, member.node
    if node is not None:
        return node.spec.build == build
    if member.facts is not None or situation.counts(member):
        return False
    others = {n.spec.generation for n in situation.world.nodes if n.spec.build != build}
    places = [
        situation.desired.specs(slot) for slot in situation.desired.slots if slot not in others
    ]
    where = (member.server.name, member.server.address)
    return any(where == (spec.name, spec.address) for specs in places for spec in specs)


def _against_abort(situation: Situation) -> Iterator[Finding]:
    # Each of these rules out an abort altogether; the gates below are then skipped.
    found = [*not_cut_over(situation)] or [*old_leads(situation)]
    if found:
        yield from found
        return
    for gate in (
        one_leader,
        enabled,
        quorum_holds,
        machines_inspected,
        one_vip,
        no_strays,
        old_generation_suffices,
    ):
        yield from gate(situation)


def not_cut_over(situation: Situation) -> Iterator[Finding]:
    yield from no_cutover_in_progress(situation)
    last_cutover = served_cutover(situation.world)
    if last_cutover is not None and last_cutover.leads_to(situation.desired.build):
        yield Finding(
            "already-cut-over",
            "the zone was cut over, and the new generation serves",
            f"{last_cutover.node} took over; the old servers are stopped and masked",
            "Undo the cut-over with `onebaton rollback`, which lists the writes since then.",
        )


def old_leads(situation: Situation) -> Iterator[Finding]:
    old = [m for m in situation.world.members if not is_new(m, situation)]
    stopped = [m.server.name for m in old if is_stopped_and_masked(m)]
    leader, image = situation.leader, situation.desired.image
    if not old and situation.world.members:
        yield Finding(
            "all-servers-new",
            f"every server runs {image.short}",
            "there is no older generation in the zone to go back to",
            f"The steps that are left do no harm. {RESUME_ROLLOUT}",
        )
    elif leader is not None and is_new(leader, situation):
        yield Finding(
            "new-server-leads",
            "a new server leads already",
            f"{leader.server.name} leads; going back would be another election, to servers that "
            "the rollout is retiring",
            RESUME_ROLLOUT,
        )
    elif leader is None and stopped:
        yield Finding(
            "hand-over-unfinished",
            "the hand-over to the new generation is in progress",
            f"{', '.join(stopped)} is stopped, and no server leads yet",
            RESUME_ROLLOUT,
        )


def old_generation_suffices(situation: Situation) -> Iterator[Finding]:
    old = [m for m in situation.world.members if not is_new(m, situation)]
    for member in old:
        if situation.counts(member):
            continue
        if parked(member):
            yield parked_finding(member)
            continue
        state = "not healthy"
        remedy = "Repair it. Or: resume the rollout instead: `onebaton rollout`."
        if is_stopped_and_masked(member):
            state, remedy = "it was stopped and masked to be retired", RESUME_ROLLOUT
        what = f"the old server {member.server.name} does not serve"
        yield Finding("old-server-down", what, member.problem or state, remedy)
    needed = min(SURVIVES_ONE, situation.desired.size)
    if len(old) < needed and situation.single is None:
        listed = {m.server.address for m in situation.world.members}
        gone = [
            node.spec.name
            for node in situation.world.nodes
            if node.spec.address not in listed
            and node.spec.build != situation.desired.build
            and node.state is NodeState.RUNNING
        ]
        yield Finding(
            "old-generation-too-small",
            "the old generation is too small to run the zone",
            f"{len(old)} of its servers are left, and {needed} are needed to survive a failure"
            + (f"; retired: {', '.join(gone)}" if gone else ""),
            RESUME_ROLLOUT,
        )


# Park: a follower is taken out of service for a while, and stays in the zone's list.
#
# It keeps its id and counts as a voter that is down, so the others must be a majority of all that
# are listed. When it comes back it keeps its database if the leader still has every record that it
# lacks; otherwise it is seeded again. The leader needs a switchover first, and a rollout is refused
# while a server is parked.


def plan_park(desired: DesiredState, world: World, name: str) -> Plan:
    """Plan to take this server out of service; empty if it is parked already."""
    situation = Situation(desired, world)
    if next_in_parking(situation, name) is None:
        return Plan()
    found = _against_parking(situation, find_member(world, name))
    refuse_if_any(desired.zone, [*found], retry_command=f"onebaton park {name}")
    return plan_steps(situation, lambda now: next_in_parking(now, name))


def plan_unpark(desired: DesiredState, world: World, name: str) -> Plan:
    """Plan to return this server to service; empty if it is not parked."""
    situation = Situation(desired, world)
    found = _against_unparking(situation, find_member(world, name))
    refuse_if_any(desired.zone, [*found], retry_command=f"onebaton unpark {name}")
    return plan_steps(situation, lambda now: _next_in_unparking(now, name))


def next_in_parking(situation: Situation, name: str) -> Choice | None:
    member = find_member(situation.world, name)
    if parked(member) and is_stopped_and_masked(member):
        return None
    return Park(member.server), "it keeps its id, and stays a voter that is down"


def _next_in_unparking(situation: Situation, name: str) -> Choice | None:
    member = find_member(situation.world, name)
    return bring_back(situation, member, preferred=False) if parked(member) else None


def bring_back(situation: Situation, member: Member, *, preferred: bool) -> Choice | None:
    """Start a listed server; it is seeded first if the log cannot complete its database."""
    own, source = member.facts, situation.copy_source_for(member)
    if own is None or source is None or source.facts is None:
        return None
    good = shares_secrets_and_schema(own, source.facts) and is_in_log_window(
        situation, own.database
    )
    if not own.oned_active and not good:
        return (
            Seed(source.host.name, (member.host.name,)),
            "the leader no longer holds all that it lacks, or data, secrets or schema differ",
        )
    return (
        Restart(member.server, preferred, source.host.name),
        "it keeps its id, and catches up before it starts",
    )


def _against_parking(situation: Situation, member: Member) -> Iterator[Finding]:
    yield from no_cutover_in_progress(situation)
    yield from one_leader(situation)
    yield from _reachable(situation.world, member)
    name = member.server.name
    if member.is_leader:
        first = "Move the leadership first (`onebaton switchover`)"
        if member.node is None:
            first = (
                "`onebaton switchover` works only on machines that onebaton created. Stop "
                "opennebula.service on it, wait until another server leads (`onebaton status`)"
            )
        yield Finding(
            "server-leads",
            f"{name} leads the zone",
            "stopping it causes an election, and the zone accepts no writes until that is over",
            f"{first}, then run `onebaton park {member.host.name}` again.",
        )
        return
    if situation.counts(member) and not member.may_lack_write:
        yield from _check_others(situation, member)
    left = situation.quorum.stopping() if situation.counts(member) else situation.quorum
    if situation.leader is not None and not left.holds:
        remedies = [
            f"For {down.server.name}: "
            + (parked_finding(down).remedy if parked(down) else how_to_heal(situation, down))
            for down in situation.down
        ]
        yield Finding(
            "no-quorum-left",
            f"without {name} there would be no quorum",
            str(left),
            " ".join(remedies) or "Add a server first.",
        )


def _check_others(situation: Situation, member: Member) -> Iterator[Finding]:
    """The data of the other servers that count: each could become the leader, or a source."""
    for other in situation.world.members:
        if other is not member and situation.counts(other):
            yield from check_data(other)


def _against_unparking(situation: Situation, member: Member) -> Iterator[Finding]:
    yield from no_cutover_in_progress(situation)
    if not parked(member):
        yield from _reachable(situation.world, member)
        if member.facts is not None and not answers(member):
            yield Finding(
                "not-parked",
                f"{member.server.name} is not parked, but does not serve",
                member.problem or member.health.value,
                "Run `onebaton doctor`. If its machine is lost: "
                f"`onebaton replace {member.host.name}`.",
            )
        return
    yield from one_leader(situation)
    yield from enabled(situation)
    yield from quorum_holds(situation)
    if situation.leader is None or situation.copy_source_for(member) is not None:
        return
    if unsound := [*_check_others(situation, member)]:
        yield from unsound
    else:
        yield Finding(
            "no-copy-source",
            f"there is no machine that {member.server.name} can catch up from",
            "none of the other servers is healthy and answers over ssh",
            "Give one of them the ssh key of the configuration.",
        )


def _reachable(world: World, member: Member) -> Iterator[Finding]:
    if member.facts is None:
        yield Finding(
            "machine-uninspected",
            f"the machine of {member.server.name} cannot be inspected",
            world.why_uninspected(member.host),
            f"Restore access to the machine. If it is lost: `onebaton replace {member.host.name}`.",
        )


# Replace: a failed or suspect machine is replaced by a new one from the same image.
#
# The old server leaves the zone first, and a leader hands over before that. Then the new machine is
# created with the same name and address, and joins as in a roll, under a new id. Before the old
# server is deleted, its machine is stopped and masked; if it does not answer it is destroyed,
# because it might still take part in elections. Meanwhile the zone has one server less.
#
# The old machine is recognised by its instance id, because the new one has the same name.


def begin_replacement(world: World, name: str) -> Replacement:
    node = find_member(world, name).node
    if node is None:
        raise RefusedError(
            f"{name} is not a machine that onebaton created, so it cannot be replaced",
            details=["the platform holds no node at its address"],
            resolution="Roll the zone onto nodes of this cluster: `onebaton rollout`.",
        )
    spec = node.spec
    return Replacement(spec.name, spec.address, node.instance, spec.image_digest, spec.revision)


def size_of(world: World, replacement: Replacement) -> int:
    """How many servers the zone had before the replacement, and will have after it."""
    there = any(m.server.address == replacement.address for m in world.members)
    return len(world.members) + (not there)


def plan_replace(desired: DesiredState, world: World) -> Plan:
    """Plan to replace the machine ``desired.replacement``, from the image that the zone runs."""
    situation = Situation(desired, world)
    retry_command = (
        f"onebaton replace {desired.replacement.name if desired.replacement else 'NODE'}"
    )
    found = [*no_cutover_in_progress(situation), *_of_one_image(situation)]
    refuse_if_any(desired.zone, found, retry_command=retry_command)
    without = (places_free, large_enough, one_vip)
    require_gates(
        situation, but=without, also=(others_healthy, vip_on_leader), retry_command=retry_command
    )
    return plan_steps(situation, lambda now: first_of(REPLACEMENT, now))


def remove_replaced(situation: Situation) -> Choice | None:
    member = _find_replaced(situation)
    if member is None or member.is_leader:
        return None
    if member.facts is None:
        why = "its machine does not answer: it is destroyed first, so that it cannot vote"
        return Fence(member.server, member.host.name), why
    if is_stopped_and_masked(member):
        return Retire(member.server), "it is stopped and masked, and still a voter"
    return Retire(member.server), "stopped and masked first, so that it forces no election"


def move_leadership(situation: Situation) -> Choice | None:
    """Hand over if the machine to replace leads; other servers may need a restart first."""
    return (restart(situation) or hand_over(situation)) if situation.old_leads else None


def destroy_replaced(situation: Situation) -> Choice | None:
    gone = [node for node in situation.leftovers if situation.desired.replaces(node)]
    return destroy_nodes(gone, "the new machine needs its address")


#: In the order in which they apply; most are those of a roll.
REPLACEMENT: tuple[Rule, ...] = (
    finish_hand_over,
    remove_replaced,
    heal_member,
    move_leadership,
    destroy_replaced,
    prepare_and_join,
    restart,
    restore,
)


def _find_replaced(situation: Situation) -> Member | None:
    return next(filter(situation.is_replaced, situation.world.members), None)


def _of_one_image(situation: Situation) -> Iterator[Finding]:
    others = [m.server.name for m in situation.old if m is not _find_replaced(situation)]
    if others and not situation.cutting:
        yield Finding(
            "images-mixed",
            "not all servers run on nodes of one image, at their configured addresses",
            f"of {situation.desired.image.short} and size {situation.desired.size} are not: "
            f"{', '.join(others)}",
            "Finish the rollout first: `onebaton rollout`.",
        )


def others_healthy(situation: Situation) -> Iterator[Finding]:
    """No other server is down while the replaced one is removed.

    While the replaced one leads, another may be restarting for the hand-over.
    """
    member = _find_replaced(situation)
    if member is None or member.is_leader or situation.leader is None:
        return
    if len(situation.down) == 1 and situation.down[0] is not member:
        down = situation.down[0]
        yield Finding(
            "server-unhealthy",
            f"server {down.server.id} ({down.server.name}) is not healthy either",
            down.problem or down.health.value,
            f"Repair that one, or replace it first: `onebaton replace {down.host.name}`.",
        )


def vip_on_leader(situation: Situation) -> Iterator[Finding]:
    """The leader's machine holds the virtual IP, and no other but the replaced one does.

    A leader that was killed keeps it (docs/opennebula.md, "Stopping a server") until its machine is
    stopped or destroyed.
    """
    two = {m.host.name for m in (_find_replaced(situation), situation.leader) if m is not None}
    if len(two) == 1 or set(situation.world.vip_holders) != two:
        yield from one_vip(situation)
