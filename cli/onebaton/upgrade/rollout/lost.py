"""The plan for a server whose machine is lost in the middle of a rollout.

The rollout creates the new machines, so the lost one is only abandoned: it is destroyed first, so
that it cannot start and vote again, and its server then leaves the zone. In a swap, the server
stays listed. Only a machine that the platform shows as stopped or gone counts as lost.
"""

from collections.abc import Iterator
from dataclasses import replace

from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.node import NodeState
from onebaton.core.model.world import Member, World
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.gates import enabled, one_leader, quorum_holds
from onebaton.upgrade.rollout.plan import Choice, Plan, plan_steps
from onebaton.upgrade.rollout.progress import RolloutRecord, half_done
from onebaton.upgrade.rollout.repair import no_cutover_in_progress
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.retire import Discard, Fence


def is_left_to_rollout(
    desired: DesiredState, world: World, member: Member, goal: RolloutRecord
) -> bool:
    """Whether an unfinished rollout, and no replacement, creates this member's successor."""
    server = member.server
    if member.node is None:
        # The platform has forgotten the machine, or a killed run has destroyed it.
        return desired.names(server) and f"{server.name} ({server.address})" not in goal.strangers
    listed = {other.server.address for other in world.members}
    return any(node.spec.address in listed for node in half_done(goal, world))


def plan_removal(desired: DesiredState, goal: RolloutRecord, lost: Member, world: World) -> Plan:
    """Plan to give up a lost machine; empty if that is done."""

    def find(situation: Situation) -> Member | None:
        return next((m for m in situation.world.members if m.server == lost.server), None)

    def choose(situation: Situation) -> Choice | None:
        member = find(situation)
        if member is None:
            return None
        if goal.strategy != "swap":
            why = "its machine is lost: it is destroyed first, so that it cannot vote"
            return Fence(member.server, lost.host.name), why
        if member.node is not None and member.node.state is NodeState.STOPPED:
            return Discard(member.server, lost.host.name), "the swap re-creates its machine"
        return None

    # Servers count for the quorum by their health alone, whatever image they run.
    situation = Situation(replace(desired, strategy="surge"), world)
    if (member := find(situation)) is not None:
        gates = (no_cutover_in_progress, one_leader, enabled, quorum_holds)
        found = [*_is_lost(member), *(finding for gate in gates for finding in gate(situation))]
        refuse_if_any(desired.zone, found, retry_command=f"onebaton replace {lost.host.name}")
    return plan_steps(situation, choose)


def _is_lost(member: Member) -> Iterator[Finding]:
    runs = member.node is not None and member.node.state is NodeState.RUNNING
    if runs or member.raft is not None or member.facts is not None:
        yield Finding(
            "machine-not-lost",
            f"a rollout is unfinished, and {member.host.name} is not lost",
            "the platform shows it as running" if runs else "a machine answers at its address",
            "Finish the rollout (`onebaton rollout`) or undo it (`onebaton abort`) first. If the "
            "machine cannot be repaired, switch it off.",
        )
