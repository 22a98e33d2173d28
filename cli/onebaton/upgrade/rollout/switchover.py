"""The plan of a switchover: the leadership moves to a follower, and no machine is replaced.

It is the hand-over of a roll, with the same gates, rules and steps. The successor is restarted with
the short election timeout, the leader is stopped, and it returns as a follower, or is parked.

A zone after a switchover looks like one before it. So the old leader and its successor are recorded
before the first step, and there is a hand-over only while that old leader leads.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.core.errors import RefusedError
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.world import Member, World
from onebaton.upgrade.rollout import gates
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.gates import require_gates
from onebaton.upgrade.rollout.observed import answers, is_stopped_and_masked, parked
from onebaton.upgrade.rollout.plan import (
    Choice,
    Plan,
    finish_hand_over,
    hand_over,
    plan_steps,
    restart,
    restore,
)
from onebaton.upgrade.rollout.progress import PendingChanges, SwitchoverRecord
from onebaton.upgrade.rollout.repair import SURVIVES_ONE, bring_back, next_in_parking, plan_park
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.join import Restart

#: These concern the desired image and new nodes, which a switchover does not use.
_IMAGE_GATES = (
    gates.same_schema,
    gates.not_older,
    gates.not_revoked,
    gates.series_known,
    gates.large_enough,
    gates.log_window,
    gates.places_free,
    gates.seeds_replaceable,
)


@dataclass(frozen=True)
class Switchover(Situation):
    """Answers the questions of a roll's gates and rules from the record, whatever the images are.

    :param is_begun: a switchover is recorded, so one of its steps may have left a server down.
    :param parks: the old leader is parked instead of started again.
    """

    record: SwitchoverRecord
    is_begun: bool = False
    parks: bool = False

    @property
    def swaps(self) -> bool:
        return False

    @cached_property
    def old(self) -> tuple[Member, ...]:
        """No server leaves the zone."""
        return ()

    @cached_property
    def new(self) -> tuple[Member, ...]:
        return tuple(member for member in self.world.members if self.counts(member))

    @property
    def old_leader(self) -> Member | None:
        return self._find(self.record.leader)

    @property
    def successor(self) -> Member | None:
        return self._find(self.record.successor)

    @property
    def old_leads(self) -> bool:
        leader = self.leader
        return leader is not None and leader is self.old_leader and leader is not self.successor

    @cached_property
    def handing_over(self) -> Member | None:
        old, members = self.old_leader, self.world.members
        if old is None or not is_stopped_and_masked(old) or self.successor in (None, old):
            return None
        return old if all(answers(m) and not m.is_leader for m in members if m is not old) else None

    @cached_property
    def interrupted(self) -> Member | None:
        stopped = (m for m in self.down if self.is_begun and m.facts is not None and not parked(m))
        return min(stopped, key=lambda member: member is not self.old_leader, default=None)

    def _find(self, name: str) -> Member | None:
        return next((member for member in self.world.members if member.host.name == name), None)


def begin_switchover(
    desired: DesiredState, world: World, successor: Member | None
) -> SwitchoverRecord:
    """Name the leader and its successor; by default a follower that has to restart anyway.

    Without a leader or a follower, a name is empty, and the plan is refused.
    """
    situation, leader = Situation(desired, world), world.leader
    followers = (member for member in world.members if member is not leader)
    successor = successor or min(
        followers,
        key=lambda m: (not situation.caught_up(m), not _may_compete(situation, m), m.server.id),
        default=None,
    )
    return SwitchoverRecord(
        leader.host.name if leader else "", successor.host.name if successor else ""
    )


def plan_switchover(situation: Switchover, pending: PendingChanges, *, retry_command: str) -> Plan:
    """Plan the rest of a switchover; ``retry_command`` is the command that a refusal names."""
    desired, world, old = situation.desired, situation.world, situation.old_leader
    if situation.parks and old is not None and parked(old):
        return plan_park(desired, world, old.host.name)
    refuse_if_any(desired.zone, [*_no_other_change(world, pending)], retry_command=retry_command)
    _require_switchable(world)
    require_gates(situation, but=_IMAGE_GATES, retry_command=retry_command)
    return plan_steps(situation, lambda now: _next_step(replace(situation, world=now.world)))


def _next_step(situation: Switchover) -> Choice | None:
    return (
        finish_hand_over(situation)
        or _start_stopped(situation)
        or (None if situation.down else _restart_competitor(situation) or restart(situation))
        or hand_over(situation)
        or restore(situation)
        or (next_in_parking(situation, situation.record.leader) if situation.parks else None)
    )


def _start_stopped(situation: Switchover) -> Choice | None:
    """Start the old leader again, or a follower whose restart was interrupted."""
    for member in situation.down:
        if not (situation.parks and member is situation.old_leader):
            return bring_back(situation, member, preferred=situation.is_preferred_leader(member))
    return None


def _restart_competitor(situation: Switchover) -> Choice | None:
    for member in situation.new:
        source = situation.copy_source_for(member)
        if member.is_leader or situation.is_preferred_leader(member) or source is None:
            continue
        if _may_compete(situation, member):
            why = "it may run with another election timeout than the usual one"
            return Restart(member.server, preferred=False, source=source.host.name), why
    return None


def _may_compete(situation: Situation, member: Member) -> bool:
    """Whether its ``oned`` may run with a short election timeout.

    An earlier successor keeps that until it restarts, although its ``oned.conf`` was restored, and
    it may have lost the leadership in an ordinary election since.
    """
    facts, usual_ms = member.facts, situation.desired.oned.election_timeout_ms
    return facts is not None and (facts.is_reconfigured or facts.election_timeout_ms != usual_ms)


def _no_other_change(world: World, pending: PendingChanges) -> Iterator[Finding]:
    if unfinished := replace(pending, switchover=None).half_done(world):
        yield Finding(
            "change-unfinished",
            "another change is unfinished",
            unfinished,
            "Finish or undo that change.",
        )
    elif copies := [
        m.host.name for m in world.members if m.facts and m.facts.premigrated is not None
    ]:
        yield Finding(
            "cutover-unfinished",
            "a cut-over is unfinished",
            f"its temporary databases are still on {', '.join(copies)}",
            "Resume it: `onebaton rollout`.",
        )


def _require_switchable(world: World) -> None:
    zone, size = world.zone.name, len(world.members)
    if size < SURVIVES_ONE:
        raise RefusedError(
            f"zone {zone} has {'one server' if size == 1 else f'{size} servers'}, and a switchover "
            f"needs {SURVIVES_ONE}",
            details=["while the leader is stopped, the other servers have to be a majority"],
            resolution="Maintenance of this zone needs planned downtime.",
        )
    if foreign := [member.host.name for member in world.members if member.node is None]:
        raise RefusedError(
            f"zone {zone} runs on machines that onebaton did not create: {', '.join(foreign)}",
            details=["a switchover rewrites oned.conf, which would discard their own settings"],
            resolution="Stop opennebula.service on the leader, wait until another server leads "
            "(`onebaton status`), and start it again. Or move the zone to nodes of this cluster: "
            "`onebaton rollout`.",
        )
