"""Finalize a cut-over.

That needs a complete and healthy new zone with its virtual IP. First the record is marked
final; then each old node is destroyed, if it is stopped and masked and no member runs on it.
Machines that onebaton did not create are left unchanged.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.node import Node, NodeState, machine_of, node_at
from onebaton.core.model.world import Health, World
from onebaton.core.model.zone import Server
from onebaton.core.util.lists import grouped
from onebaton.core.util.plural import plural
from onebaton.upgrade.cutover.new_leader import stop_and_mask_all
from onebaton.upgrade.cutover.old_generation import name_servers
from onebaton.upgrade.cutover.single import remove_change_log
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.upgrade.rollout.steps.proof import write_once
from onebaton.upgrade.rollout.steps.provision import Destroy
from onebaton.upgrade.rollout.steps.step import Step, StepContext


def plan_finalize(world: World, size: int) -> Plan:
    """Plan to destroy the old generation once the new zone has ``size`` healthy servers."""
    last_cutover = world.last_cutover
    if last_cutover is None:
        return Plan()
    if last_cutover.is_switching:
        raise RefusedError(
            "a cut-over is in progress: it cannot be finalized yet",
            details=[f"to {last_cutover.node}, which has not served yet"],
            resolution="Resume it (`onebaton rollout`), or roll it back (`onebaton rollback`).",
        )
    old = _old_nodes(world, last_cutover)
    found = [*_not_stopped_and_masked(world, old)]
    steps: list[tuple[Step, str]] = []
    if last_cutover.state is CutoverState.SERVED:
        found += _incomplete(world, last_cutover, size)
        why = "the new zone is complete and healthy; after this no rollback is possible"
        steps.append((Finalize(last_cutover.zone.servers), why))
    if old:
        names = tuple(node.spec.name for node in old)
        steps.append((Destroy(names), "of the discarded generation, stopped and masked"))
    refuse_if_any(world.zone.name, found, retry_command="onebaton finalize")
    now = world.quorum
    return Plan(tuple(Transition(step, why, now, now, now) for step, why in steps))


@dataclass(frozen=True, slots=True)
class Finalize(Step):
    """Make a cut-over final: the old generation cannot be restored afterwards."""

    servers: tuple[Server, ...]

    @property
    def id(self) -> str:
        return "give-up:" + ",".join(str(server.id) for server in self.servers)

    def __str__(self) -> str:
        return f"discard the old generation: {name_servers(self.servers)}"

    def check(self, ctx: StepContext, world: World) -> bool:
        record = ctx.cutover_note.load()
        if record is None:
            raise RefusedError("there was no cut-over")
        if record.is_switching:
            raise RefusedError("the cut-over is not complete: finish it, or roll it back")
        return record.state is not CutoverState.FINAL

    def apply(self, ctx: StepContext, world: World) -> None:
        old = [machine_of(server, world.nodes) for server in self.servers]
        write_once(ctx, ctx.vip_endpoint)
        answers = on_each(old, ctx.frontends.facts)
        silent = [h.name for h, answer in answers.items() if isinstance(answer, OnebatonError)]
        stop_and_mask_all(ctx, [host for host in old if host.name not in silent])
        remove_change_log(ctx, dict(zip(self.servers, old, strict=True)))
        for name in silent:
            ctx.reporter.warn(
                f"{name} cannot be reached: if it comes back, opennebula.service must stay "
                "masked there"
            )
        new = [member.host for member in world.members if member.host not in old]
        reached = [host for host in (*new, *old) if host.name not in silent]
        cleaned = (
            on_each(new, ctx.cutover.copies.settle),
            on_each(reached, ctx.cutover.dumps.remove_dumps),
        )
        for host, answer in (item for answers in cleaned for item in answers.items()):
            if isinstance(answer, OnebatonError):
                ctx.reporter.warn(f"leftovers stay on {host.name}: {answer.message}")
        record = ctx.cutover_note.load()
        if record is None:
            raise RefusedError(
                "the record of the cut-over is gone",
                resolution="Restore cutover.json under `state` from a copy.",
            )
        ctx.cutover_note.save(record.as_final())


def describe_foreign_machines(world: World) -> tuple[str, ...]:
    """Describe the old servers on machines that onebaton did not create."""
    states = grouped(
        (
            "unreachable, so keep opennebula.service stopped and masked there"
            if server.name in world.unseen
            else "oned is stopped and masked",
            f"{server.name} ({server.address})",
        )
        for server in (world.last_cutover.zone.servers if world.last_cutover is not None else ())
        if node_at(server.address, world.nodes) is None
    )
    return tuple(
        f"adopted machines are not destroyed: {', '.join(names)}; {state}"
        for state, names in states.items()
    )


def _incomplete(world: World, last_cutover: CutoverRecord, size: int) -> Iterator[Finding]:
    down = [m for m in world.members if m.health is not Health.HEALTHY]
    if world.leader is None:
        yield Finding(
            "no-leader",
            "the new zone has no leader",
            f"{plural(len(world.members), 'server')} listed",
            "Make it healthy first: `onebaton status`, `onebaton rollout`.",
        )
    for member in down:
        yield Finding(
            "server-unhealthy",
            f"server {member.server.id} ({member.server.name}) is {member.health.value}",
            member.problem or "its health is unknown",
            "Repair it first: a rollback is possible only while the old generation is kept.",
        )
    if len(world.members) < size:
        yield Finding(
            "zone-incomplete",
            "the new zone is not complete",
            f"{len(world.members)} of {size} servers",
            "Let the rollout finish: `onebaton rollout`.",
        )
    leader = world.leader
    if leader is not None and world.vip_holders != (leader.host.name,):
        yield Finding(
            "vip-not-on-leader",
            "the virtual IP is not on the leader's machine alone",
            f"{', '.join(world.vip_holders) or 'no machine'} holds it, {leader.host.name} leads",
            "Check the Raft hooks in oned.conf on these machines.",
        )
    listed = [m.server.name for m in world.members if m.server.address in last_cutover.addresses]
    if listed:
        yield Finding(
            "old-servers-listed",
            "servers of the old generation are in the zone",
            ", ".join(listed),
            "Retire them first: `onebaton rollout`.",
        )


def _not_stopped_and_masked(world: World, old: tuple[Node, ...]) -> Iterator[Finding]:
    for node in old:
        facts = world.node_facts.get(node.spec.name)
        if node.state is not NodeState.RUNNING:
            continue
        if facts is None or facts.oned_active or not facts.oned_masked:
            seen = (
                "runs" if facts is not None and facts.oned_active else "is not confirmed as masked"
            )
            yield Finding(
                "old-node-unmasked",
                f"the old node {node.spec.name} is not confirmed as stopped and masked",
                world.why_uninspected(node.host) if facts is None else f"oned {seen}",
                f"Stop and mask opennebula.service on {node.spec.name}.",
            )


def _old_nodes(world: World, last_cutover: CutoverRecord) -> tuple[Node, ...]:
    """The platform's nodes at the old servers' addresses, by name, without members.

    After finalizing, later nodes may reuse these addresses: their schema distinguishes them.
    """
    places = last_cutover.addresses - {member.server.address for member in world.members}
    there = []
    for node in sorted(world.nodes, key=lambda node: node.spec.name):
        facts = world.node_facts.get(node.spec.name)
        is_later = facts is not None and facts.schema != last_cutover.schema
        if node.spec.address in places and not (
            last_cutover.state is CutoverState.FINAL and is_later
        ):
            there.append(node)
    return tuple(there)


def kept_generation(last_cutover: CutoverRecord | None) -> tuple[str, ...]:
    if last_cutover is None or last_cutover.state is not CutoverState.SERVED:
        return ()
    names = ", ".join(server.name for server in last_cutover.zone.servers)
    return (
        f"the old generation ({names}) is kept: `onebaton rollback` brings it back, "
        "`onebaton finalize` ends that option",
    )
