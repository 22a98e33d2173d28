"""The cut as a step of a plan."""

from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord, CutoverState
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.world import World
from onebaton.core.model.zone import Quorum, Server
from onebaton.upgrade.cutover.cut import Cut
from onebaton.upgrade.cutover.downtime import Downtime
from onebaton.upgrade.cutover.limits import allowed_outage_s
from onebaton.upgrade.cutover.method import CutMethod
from onebaton.upgrade.cutover.new_leader import NewLeader
from onebaton.upgrade.cutover.offline import OfflineCut
from onebaton.upgrade.cutover.old_generation import OldGeneration
from onebaton.upgrade.cutover.prepare import future_server
from onebaton.upgrade.cutover.standby import StandbyCut
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.upgrade.rollout.steps.prediction import (
    SOME_TIME,
    booted,
    leading_alone,
    predict_server_ids,
    spec_named,
    stopped,
    with_facts,
)
from onebaton.upgrade.rollout.steps.proof import wait_one_vip_holder
from onebaton.upgrade.rollout.steps.step import Step, StepContext, host_named, leader_of
from onebaton.zone.localfiles.surveying import Machines

#: Placeholder for the digest of the secrets on an unreachable machine.
UNKNOWN_DIGEST = "unknown"


@dataclass(frozen=True, slots=True)
class CutOver(Step):
    """Stop the old generation permanently, transfer the last records, and let the new one lead.

    The new zone then has one server; the other new nodes join it next.

    :param method: ``stand-by``: ``oned`` is already running; ``offline``: it is stopped.
    :param others: new nodes whose copies are also premigrated, and completed afterwards.
    """

    stage = "cut"
    restarts_zone = True
    node: str
    method: MethodName
    others: tuple[str, ...] = field(compare=False, default=())

    @property
    def id(self) -> str:
        return f"cut-over:{self.node}"

    def __str__(self) -> str:
        if self.method == "stand-by":
            return f"cut over to the stand-by {self.node}"
        return f"cut over to {self.node} by offline migration: migrate during the downtime"

    def quorum_during(self, situation: Situation) -> Quorum:
        return Quorum(1, 1)

    def world_after(self, situation: Situation) -> World:
        """The new zone has one server; the old ones are stopped, masked, and not in it."""
        world, last_cutover = situation.world, _served(situation, self)
        index = last_cutover.cut_index or 0
        old = {
            member.host.name: stopped(member.facts)
            for member in world.members
            if member.facts is not None and member.server in last_cutover.zone.servers
        }
        world = replace(world, node_facts=world.node_facts | old)
        if self.method == "stand-by":
            last = LogPosition(index, index, 1)
            # The cut gives all new nodes the same secrets, whatever a migrator has added to some.
            own = world.node_facts.get(self.node)
            digest = own.secret_digest if own is not None else None
            world = with_facts(
                world,
                self.others,
                lambda facts: replace(facts, database=last, premigrated=None, secret_digest=digest),
            )
        spec = spec_named(situation, self.node)
        alone = Server(-1, spec.name, situation.desired.endpoint(spec.address))
        (server,) = predict_server_ids(last_cutover.zone.servers, (alone,))
        # If an earlier run nearly finished the cut-over, the new server is a member already.
        there = situation.member_of(spec)
        # Its machine may have failed after a run was killed in the cut-over; the step handles that.
        unseen = replace(booted(situation), secret_digest=UNKNOWN_DIGEST)
        first = leading_alone(
            situation,
            there.server if there is not None else server,
            situation.facts_of(spec) or unseen,
            index=index,
            preferred=True,
        )
        return replace(
            world,
            zone=replace(last_cutover.zone, enabled=True, servers=(first.server,)),
            members=(first,),
            node_facts={name: f for name, f in world.node_facts.items() if name != self.node},
            last_cutover=last_cutover,
        )

    def find_next_release(self, world: World) -> str:
        facts = world.node_facts.get(self.node)
        return (facts.package_version or "") if facts is not None else ""

    def compare(self, ctx: StepContext, world: World) -> None:
        if not world.cutting:
            ctx.role.require_in_sync(with_tables=True)
            if world.solo is not None:
                ctx.role.require_called_at_vip(world.solo.host)
            ctx.mover.collect(Machines.of(world, leader_of(world).host))
            self._choose_method(ctx, world).files.copy_ahead()

    def check(self, ctx: StepContext, world: World) -> bool:
        """Whether the cut-over is still needed; refuse if it cannot begin now.

        An interrupted cut-over is always needed: it is finished or rolled back.
        """
        record = ctx.cutover_note.load()
        if record is not None and record.state is CutoverState.SERVED:
            return False
        if record is not None and record.state is CutoverState.ROLLING_BACK:
            raise RefusedError(
                "the last cut-over is being rolled back: run `onebaton rollback` to resume"
            )
        if record is not None and record.state is CutoverState.CUTTING:
            return True
        self._choose_method(ctx, world).require_ready()
        ctx.role.prepare_list_change(leader_of(world), world.zone)
        ctx.role.require_in_sync(with_tables=False)
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        Cut(self._choose_method(ctx, world), world, self.find_next_release(world)).run()

    def verify(self, ctx: StepContext, world: World) -> str:
        wait_one_vip_holder(ctx, host_named(world, self.node))
        ctx.role.announce()
        return "no acknowledged write lost"  # otherwise it would have been rolled back

    def _choose_method(self, ctx: StepContext, world: World) -> CutMethod:
        host, record = host_named(world, self.node), record_cutover(world, self)
        limit_s = allowed_outage_s(
            ctx.config.rollout.max_outage_s, self.method, ctx.deadline_factor
        )
        old, downtime = OldGeneration.of(ctx, record, world), Downtime(ctx, record, limit_s)
        new = NewLeader(ctx, host, future_server(ctx, host, record.zone, world), downtime)
        others = tuple(host_named(world, name) for name in self.others)
        files = FileHandOver(ctx.mover, old.source, host)
        if self.method != "stand-by":
            return OfflineCut(ctx, old, new, downtime, others, files)
        outside = [*(server.address for server in old.servers), *(vip.address for vip in ctx.vips)]
        files.unfenced = partial(ctx.cutover.standby.suspended, host, outside=outside)
        return StandbyCut(ctx, old, new, downtime, others, files)


def record_cutover(world: World, step: CutOver) -> CutoverRecord:
    """Return the cut-over's record, which describes the old generation; nothing is saved.

    The record of a cut-over in progress is reused, and updated if an old server leads again.
    """
    record, leader = world.last_cutover, world.leader
    if record is not None and record.is_switching:
        if leader is None or leader.server not in record.zone.servers:
            return record
        return replace(record, zone=world.zone, leader_id=leader.server.id)
    if leader is None or leader.facts is None or leader.facts.schema is None:
        raise RefusedError(
            "the zone has no leader, or the leader's database schema is unknown",
            resolution="Check the zone with `onebaton status`.",
        )
    node = next((n for n in world.nodes if n.spec.name == step.node), None)
    if node is None:
        raise RefusedError(f"there is no node called {step.node}")
    return CutoverRecord(
        zone=world.zone,
        leader_id=leader.server.id,
        node=step.node,
        schema=leader.facts.schema,
        version=leader.version,
        image_digest=node.spec.image_digest,
        revision=node.spec.revision,
        way=step.method,
        phase=CutoverPhase.CUTTING,
        began_at=0.0,
    )


def _served(situation: Situation, step: CutOver) -> CutoverRecord:
    last_cutover, leader = record_cutover(situation.world, step), situation.leader
    if last_cutover.cut_index is None and leader is not None and leader.raft is not None:
        last_cutover = replace(last_cutover, cut_index=leader.raft.log_index)
    return last_cutover.as_served(SOME_TIME)
