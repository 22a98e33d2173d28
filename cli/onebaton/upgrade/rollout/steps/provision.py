"""Steps for nodes outside of the zone: provision, seed, and destroy them."""

from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import RefusedError
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.image import short_name
from onebaton.core.model.node import NodeSpec, NodeState
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.prediction import with_facts, with_new_nodes, without_nodes
from onebaton.upgrade.rollout.steps.proof import require_good_source, require_same_secrets
from onebaton.upgrade.rollout.steps.step import (
    Step,
    StepContext,
    desired_nodes,
    host_named,
    inventory_sources,
)


@dataclass(frozen=True, slots=True)
class Provision(Step):
    """Create these nodes, and wait until they answer over ssh.

    Those that vanished or were stopped are replaced: none of them has data to lose.
    """

    stage = "provisioned"
    nodes: tuple[NodeSpec, ...]

    @property
    def id(self) -> str:
        return "provision:" + ",".join(spec.name for spec in self.nodes)

    def __str__(self) -> str:
        places = ", ".join(f"{spec.name} ({spec.address})" for spec in self.nodes)
        return f"provision {places} from {short_name(self.nodes[0].image)}"

    def world_after(self, situation: Situation) -> World:
        return with_new_nodes(situation, situation.world, self.nodes)

    def check(self, ctx: StepContext, world: World) -> bool:
        running = {n.spec for n in ctx.platform.nodes() if n.state is NodeState.RUNNING}
        return not running.issuperset(self.nodes)

    def apply(self, ctx: StepContext, world: World) -> None:
        """Create the nodes, and re-create those of them that are stopped.

        Both happen in one change, because the platform would remove the network too if no node were
        left in between.
        """
        nodes = ctx.platform.nodes()
        stopped = {node.spec.name for node in nodes if node.state is NodeState.STOPPED}
        recreate = stopped & {spec.name for spec in self.nodes}
        ctx.platform.apply(desired_nodes(nodes, made=self.nodes), recreate)

    def verify(self, ctx: StepContext, world: World) -> None:
        names = {spec.name for spec in self.nodes}
        hosts = [node.host for node in ctx.platform.nodes() if node.spec.name in names]
        on_all(hosts, partial(ctx.frontends.wait_ready, timeout_s=ctx.timeouts.boot_s))


@dataclass(frozen=True, slots=True)
class Seed(Step):
    """Copy database, secrets, and changed and carried files from one machine to all targets.

    :param source: name of the machine that is dumped, without locks: a caught-up follower, or the
        leader if the zone has no other server.
    """

    stage = "provisioned"
    source: str = field(compare=False)
    targets: tuple[str, ...]

    @property
    def id(self) -> str:
        return "seed:" + ",".join(self.targets)

    def __str__(self) -> str:
        return f"seed {', '.join(self.targets)} from {self.source}"

    def world_after(self, situation: Situation) -> World:
        source = situation.source.facts if situation.source is not None else None
        if source is None:
            return situation.world

        def seeded(facts: FrontEndFacts) -> FrontEndFacts:
            return replace(
                facts,
                # A copy that was pre-migrated is discarded, and the stand-by on it stopped.
                oned_active=facts.oned_active and facts.premigrated is None,
                premigrated=None,
                database=source.database and replace(source.database, passed_over=None),
                schema=source.schema,
                secret_digest=source.secret_digest,
            )

        return with_facts(situation.world, self.targets, seeded)

    def apply(self, ctx: StepContext, world: World) -> None:
        """Stop the targets and copy. Pre-migrated copies are obsolete here, and discarded."""
        source = host_named(world, self.source)
        targets = [host_named(world, name) for name in self.targets]
        require_good_source(ctx, world, source)
        for target, facts in on_all(targets, ctx.frontends.facts).items():
            if facts.premigrated is not None:
                ctx.cutover.copies.discard(target)
            elif facts.oned_active:
                ctx.frontends.service.stop(target, mask=False, timeout_s=ctx.timeouts.stop_s)
        ctx.reporter.progress(f"copying secrets, files and configuration from {source.name}")
        ctx.frontends.secrets.copy_secrets(source, targets)
        ctx.frontends.configuration.apply_inventory(inventory_sources(world, targets), targets)
        ctx.frontends.configuration.inherit_configuration(
            source, targets, accepted=ctx.accepted.items
        )
        ctx.cutover.dumps.copy_dumps(source, targets)
        ctx.frontends.database.seed(source, targets, timeout_s=ctx.seed_s(source))

    def verify(self, ctx: StepContext, world: World) -> None:
        """Compare the digests of the secrets: a server with other ones deposes the leader."""
        targets = (host_named(world, name) for name in self.targets)
        require_same_secrets(ctx, host_named(world, self.source), *targets)


@dataclass(frozen=True, slots=True)
class Destroy(Step):
    """Destroy these nodes with their disks; refused while one of them is a member of the zone."""

    names: tuple[str, ...]

    @property
    def id(self) -> str:
        return "destroy:" + ",".join(self.names)

    def __str__(self) -> str:
        return f"destroy {', '.join(self.names)}"

    def world_after(self, situation: Situation) -> World:
        return without_nodes(situation.world, self.names)

    def check(self, ctx: StepContext, world: World) -> bool:
        """Refuse if one of the nodes is a member: it may hold data that others lack."""
        members = {member.host.name for member in ctx.observe().members}
        if still := ", ".join(sorted(members & set(self.names))):
            raise RefusedError(f"still in the zone: {still}")
        return bool(self._left(ctx))

    def apply(self, ctx: StepContext, world: World) -> None:
        """Destroy the nodes, and keep all others.

        Destroying the last node is refused, unless the zone runs on foreign machines.
        """
        kept = desired_nodes(ctx.platform.nodes(), gone=self.names)
        if not kept and not ctx.observe().members:
            raise RefusedError(
                "this would destroy every node of the cluster",
                resolution="See `onebaton status`. To remove the whole zone: `onebaton destroy`.",
            )
        ctx.platform.apply(kept)

    def verify(self, ctx: StepContext, world: World) -> None:
        def poll() -> bool | Pending:
            left = self._left(ctx)
            return Pending(f"{', '.join(left)} still there") if left else True

        ctx.wait_for("old nodes to be gone", poll, timeout_s=ctx.timeouts.boot_s)

    def _left(self, ctx: StepContext) -> list[str]:
        return sorted(n.spec.name for n in ctx.platform.nodes() if n.spec.name in self.names)
