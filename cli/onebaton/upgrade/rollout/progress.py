"""Records of unfinished changes, kept with the cluster's state.

A rollout records its image before its first step, and deletes the record after its last. The record
alone decides nothing: a rollout is unfinished only if nodes of that image exist beside servers of
another one. It has to be finished or aborted before another image is rolled out.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.finding import Finding
from onebaton.core.model.image import short_name
from onebaton.core.model.node import Node, NodeState, SshTarget, machine_of, name_build, node_at
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.desired import DesiredState, Replacement, Strategy
from onebaton.upgrade.rollout.observed import answers, served_cutover


@dataclass(frozen=True, slots=True)
class RolloutRecord:
    """The target image of a rollout.

    :param image: its name on the platform.
    :param endpoints: of the zone's servers when the rollout began; some may be missing in the
        configuration. The zone is looked for there if no machine holds the virtual IP.
    :param strangers: names and addresses of replaced servers that onebaton did not create.
    :param strategy: a swap keeps no old generation, so it is aborted differently.
    :param lacking: the items without a fate that its first plan has shown; ``None`` if unknown.
    :param steps: the ids of the plan's steps, so that a resumed run shows the same numbers.
    :param before: the zone's outline when the rollout began, for the report of a resumed run.
    :param changes: how the new nodes differ from those that served then.
    """

    image: str
    digest: str
    version: str
    began_at: float
    endpoints: tuple[str, ...] = ()
    strategy: Strategy = "surge"
    strangers: tuple[str, ...] = ()
    lacking: tuple[str, ...] | None = None
    steps: tuple[str, ...] = ()
    revision: int = 0
    before: dict[str, str] = field(default_factory=dict)
    changes: tuple[str, ...] = ()

    @property
    def build(self) -> str:
        return name_build(self.digest, self.revision)

    @property
    def stranger_hosts(self) -> list[SshTarget]:
        return [SshTarget(*text.removesuffix(")").rsplit(" (", 1)) for text in self.strangers]


def goal_of(
    desired: DesiredState,
    began_at: float,
    world: World | None = None,
    before: RolloutRecord | None = None,
) -> RolloutRecord:
    """The record of a rollout; it keeps the beginning and ``strangers`` of an earlier run."""
    image = desired.image
    if before is not None and before.build == desired.build:
        began_at = before.began_at
    members = world.members if world is not None else ()
    endpoints = tuple(member.server.endpoint for member in members)
    strangers = [*(before.strangers if before and before.digest == image.digest else ())]
    strangers += [f"{m.server.name} ({m.server.address})" for m in members if m.node is None]
    return RolloutRecord(
        image.name,
        image.digest,
        image.version,
        began_at,
        endpoints,
        desired.strategy,
        tuple(dict.fromkeys(strangers)),
        revision=desired.revision,
    )


def nodes_of(build: str, world: World) -> list[Node]:
    """Nodes of a build, by name, without those that a cut-over left behind."""
    kept = {server.address for server in world.kept_servers}
    nodes = (node for node in world.nodes if node.spec.build == build)
    return [node for node in nodes if node.spec.address not in kept]


def half_done(goal: RolloutRecord | None, world: World) -> list[Node]:
    """Nodes of the goal's image, by name, while the zone also has servers of another image.

    Empty once every server runs that image: the steps left then block nothing else.
    """
    if goal is None:
        return []
    if all(m.node is not None and m.node.spec.build == goal.build for m in world.members):
        return []
    return nodes_of(goal.build, world)


@dataclass(frozen=True, slots=True)
class SwitchoverRecord:
    """The node that led when a switchover began, and the one that is to lead."""

    leader: str
    successor: str


@dataclass(frozen=True, slots=True)
class Deletion:
    """The server that a step is deleting from the zone, and the leader's term at its beginning."""

    server: str
    term: int


@dataclass(frozen=True, slots=True)
class PendingChanges:
    """Unfinished changes, as recorded in the cluster's state.

    :param run: the command that is changing the cluster, its start time and machine; may be empty.
    """

    goal: RolloutRecord | None = None
    replacement: Replacement | None = None
    run: str = ""
    switchover: SwitchoverRecord | None = None

    def half_done(self, world: World) -> str:
        """Describe what is unfinished and how to resume it; empty if nothing is."""
        goal, last_cutover = self.goal, world.last_cutover
        if last_cutover is not None and world.cutting:
            if last_cutover.state is CutoverState.ROLLING_BACK:
                return _half_done("the rollback of the last cut-over", "rollback")
            return _half_done(f"a cut-over to {last_cutover.node}", "rollout", "rollback")
        if self.replacement is not None:
            name = self.replacement.name
            return _half_done(f"the replacement of the machine {name}", f"replace {name}")
        if goal is not None and (nodes := half_done(goal, world)):
            way = " by swap" if goal.strategy == "swap" else ""
            names = ", ".join(node.spec.name for node in nodes)
            what = f"a rollout{way} to {short_name(goal.image)}, with the new nodes {names},"
            return _half_done(what, "rollout", "abort")
        if self.switchover is not None:
            return _half_done(f"the switchover to {self.switchover.successor}", "switchover")
        return ""

    def describe(self, world: World) -> str:
        return f"a run is in progress: {self.run}" if self.run else self.half_done(world)

    def against_rollout(self, desired: DesiredState, world: World) -> Iterator[Finding]:
        yield from conflicting_rollout(desired, world, self.goal)
        if self.replacement is not None:
            name = self.replacement.name
            yield Finding(
                "replacement-unfinished",
                f"the machine {name} is being replaced",
                "a replacement is unfinished",
                f"Finish it: `onebaton replace {name}`.",
            )
        if self.switchover is not None:
            yield Finding(
                "switchover-unfinished",
                f"the leadership is being moved to {self.switchover.successor}",
                "a switchover is unfinished",
                "Finish it: `onebaton switchover`.",
            )


def find_unmasked_kept(world: World) -> Iterator[tuple[str, str]]:
    """Machines of the kept old generation not observed stopped and masked, with their state.

    A server of it that runs could accept writes that the zone never gets.
    """
    if served_cutover(world) is None:
        return
    members = {member.server.address for member in world.members}
    for server in world.kept_servers:
        if server.address in members:
            continue
        node, host = node_at(server.address, world.nodes), machine_of(server, world.nodes)
        facts = world.node_facts.get(host.name)
        if node is not None and node.state is NodeState.VANISHED:
            yield host.name, "recorded, but there is no such machine"
        elif node is not None and node.state is NodeState.STOPPED:
            continue
        elif facts is None:
            yield host.name, f"cannot be inspected: {world.why_uninspected(host)}"
        elif facts.oned_active or not facts.oned_masked:
            yield host.name, "oned runs" if facts.oned_active else "its unit is not masked"


AT_REST = PendingChanges()


def _half_done(what: str, forward: str, back: str = "") -> str:
    or_back = f", `onebaton {back}` undoes it while that is safe" if back else ""
    return f"{what} is unfinished: `onebaton {forward}` resumes it{or_back}"


def conflicting_rollout(
    desired: DesiredState, world: World, goal: RolloutRecord | None
) -> Iterator[Finding]:
    """Refuse during an unfinished rollout to another image, or a change from or to ``swap``."""
    nodes = half_done(goal, world)
    if goal is not None and goal.strategy == "swap" and not all(map(answers, world.members)):
        nodes = nodes_of(goal.build, world)  # the last machine is there, but not in service yet
    if goal is None or not nodes:
        return
    if goal.build == desired.build:
        if goal.strategy != desired.strategy and "swap" in (goal.strategy, desired.strategy):
            yield Finding(
                "other-strategy",
                f"the rollout was begun as {goal.strategy}, and rollout.strategy is "
                f"{desired.strategy}",
                f"to {short_name(goal.image)}, unfinished",
                f"Set rollout.strategy to {goal.strategy} until it is done, or undo it "
                "(`onebaton abort`).",
            )
        return
    listed = {m.server.address for m in world.members}
    joined = [node.spec.name for node in nodes if node.spec.address in listed]
    outside = [node.spec.name for node in nodes if node.spec.address not in listed]
    if goal.digest == desired.image.digest:
        # Nodes outside of the zone are simply replaced.
        if joined:
            yield Finding(
                "other-revision",
                "the repository has changed during an unfinished rollout",
                f"{', '.join(joined)} joined with the former settings or files",
                "Undo that rollout (`onebaton abort`), or finish it from its own commit.",
            )
        return
    seen = [
        f"{', '.join(names)} {where}"
        for names, where in ((joined, "in the zone"), (outside, "outside of it"))
        if names
    ]
    yield Finding(
        "other-rollout",
        f"a rollout to {short_name(goal.image)} is unfinished, and {desired.image.short} is wanted",
        f"nodes of {goal.digest}: {'; '.join(seen)}",
        f"Resume it (`onebaton rollout --version {goal.version}`), or undo it (`onebaton abort`).",
    )
