"""Drift: what is not as the configuration says, although no rollout is under way.

:func:`collect_drift_inputs` reads what an observation does not contain; the rest compares what was
seen with what is wanted. What cannot be seen is a difference too: a machine that does not answer
may be in any state.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property

from onebaton.errors import OnebatonError, RefusedError
from onebaton.health.evidence import ENABLE_UNIT, against, differing, stays_down
from onebaton.model import (
    UNKNOWN_SCHEMA,
    Health,
    Member,
    Node,
    NodeState,
    RaftStatus,
    SshTarget,
    Undecided,
    Unknown,
    Vip,
    World,
    short_name,
    version_key,
)
from onebaton.node.facts import Configurations, NodeConfiguration
from onebaton.parallel import on_each
from onebaton.ports import Platform, ZoneApi
from onebaton.rollout.progress import PendingChanges, not_at_rest
from onebaton.rollout.situation import DesiredState, Situation, parked

#: Place, expected, found and way back, as in :class:`Drift`.
Deviation = tuple[str, str, str, str]


@dataclass(frozen=True, slots=True)
class Drift:
    """One difference.

    :param area: name of the function in :data:`AREAS` that found it.
    :param place: the server, node or file.
    :param expected: what the configuration says, or how the rest of the zone is.
    """

    area: str
    place: str
    expected: str
    found: str
    way_back: str


@dataclass(frozen=True, slots=True)
class DriftView:
    """What is not as the configuration says; ``notes`` explain it, or are warnings."""

    zone_name: str
    to_version: str
    observed_at: float
    rows: tuple[Drift, ...]
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class DriftInputs:
    """What was seen, and what it is compared with; :func:`collect_drift_inputs` adds what it reads.

    :param monitored_at: where hypervisors are to send their monitoring.
    :param unbaked: why there is no wanted image; empty if there is one.
    :param channel: where the wanted image was taken from; ``None``: it is the newest of its
        version.
    :param revoked: why images must not be used any more, by digest.
    :param settings: what onebaton would write into ``oned.conf``, by server id and setting, e.g.
        ``RAFT/LOG_RETENTION``.
    :param configured: configuration files by name of the machine; a text says why they could not be
        read.
    :param pending: what Terraform would change although nothing is to change, a line each.
    :param strangers: what answers at unused addresses that are reserved for nodes, by address.
    :param undecided: what was added to the machines, and has no fate.
    :param has_inventory: the configuration has that section; without it, these are only warnings.
    """

    desired: DesiredState
    world: World
    vip: Vip
    monitored_at: str
    unbaked: str
    channel: str | None
    revoked: Mapping[str, str]
    settings: Mapping[int, Mapping[str, str]] = field(default_factory=dict)
    configured: Mapping[str, NodeConfiguration | Unknown] = field(default_factory=dict)
    pending: tuple[str, ...] = ()
    strangers: Mapping[str, str] = field(default_factory=dict)
    undecided: tuple[Undecided, ...] = ()
    has_inventory: bool = False

    @cached_property
    def situation(self) -> Situation:
        return Situation(self.desired, self.world)

    @cached_property
    def slot(self) -> str:
        """The generation that most servers belong to."""
        at = [member.server.address for member in self.world.members]
        slots = self.desired.slots
        return min(slots, key=lambda slot: (-sum(address in slots[slot] for address in at), slot))

    @property
    def own(self) -> Iterator[tuple[Member, Node]]:
        """Members that run on nodes of this cluster, with their nodes."""
        for member in self.world.members:
            if member.node is not None:
                yield member, member.node


def members(sight: DriftInputs) -> Iterator[Deviation]:
    desired, world = sight.desired, sight.world
    zone = f"zone {desired.zone}"
    if not world.zone.enabled:
        yield zone, "enabled", "disabled", "Enable it: `onezone enable`, as oneadmin."
    if world.leader is None:
        found = ", ".join(m.server.name for m in world.members if m.is_leader) or "none"
        way_back = "Look at `onebaton doctor`: it says what keeps the servers from an election."
        yield zone, "one server that leads", found, way_back
    if len(world.members) != desired.size:
        found = f"{len(world.members)}: {', '.join(m.server.name for m in world.members)}"
        way_back = "`onebaton rollout` brings it to its size; or correct zone.size."
        yield zone, f"{desired.size} servers", found, way_back
    for member in world.members:
        yield from _member(sight, member)


def _member(sight: DriftInputs, member: Member) -> Iterator[Deviation]:
    server, node = member.server, member.node
    place = f"server {server.id} ({server.name})"
    if node is None:
        yield (
            place,
            "a node of this cluster",
            f"a machine of somebody else at {server.address}",
            "`onebaton rollout` replaces it by a node; if it should not be in the zone at all, "
            f"stop and mask its oned, then `onezone server-del {sight.world.zone.id} {server.id}`.",
        )
    elif node.spec.name != server.name:
        way_back = f"`onebaton replace {node.spec.name}` adds it again under the node's name."
        yield place, f"the name of its node, {node.spec.name}", server.name, way_back
    if node is not None and node.state is not NodeState.RUNNING:
        return  # the area nodes reports it
    expected = sight.desired.endpoint(server.address)
    if server.endpoint != expected:
        way_back = "Correct zone.port, or let `onebaton rollout` add servers with that port."
        yield place, expected, server.endpoint, way_back
    if member.health is not Health.HEALTHY:
        name = node.spec.name if node is not None else server.name
        way_back = f"Look at `onebaton doctor`; `onebaton replace {name}` makes the machine anew."
        if node is None:
            out = f"`onezone server-del {sight.world.zone.id} {server.id}`"
            way_back = "Start opennebula.service there, or take the server out of the zone: stop "
            way_back += f"and mask it first, then {out}."
        if parked(member):
            way_back = f"`onebaton unpark {name}` brings it back into service."
        yield place, "healthy", member.problem or member.health.value, way_back


def nodes(sight: DriftInputs) -> Iterator[Deviation]:
    situation = sight.situation
    listed = {m.server.address: m for m in sight.world.members}
    names = {spec.address: spec.name for spec in sight.desired.specs(sight.slot)}
    for address, name in names.items():
        node, member = situation.node_at(address), listed.get(address)
        if node is not None:
            if node.spec.name != name:
                way_back = "Correct zone.name, or roll: new nodes are named by the configuration."
                yield address, name, node.spec.name, way_back
            yield from _serving(sight, node, member)
        elif member is None:  # otherwise the area members reports the machine there
            way_back = "`onebaton rollout` makes it."
            yield name, f"a machine at {address}", "there is none", way_back
    kept = {node.spec.name for node in situation.kept}
    for node in sight.world.nodes:
        if node.spec.address not in names and node.spec.name not in kept:
            yield from _surplus(sight, node)
    for name, found in not_at_rest(sight.world):
        way_back = "Stop and mask opennebula.service there, or give the old generation up: "
        way_back += "`onebaton finalize`."
        yield name, "kept for `onebaton rollback`, stopped and masked", found, way_back
    for address, found in sight.strangers.items():
        way_back = "Find out whose machine that is, and stop it; or correct network.generations."
        yield address, "nobody: the configuration reserves it for a node", found, way_back


def _serving(sight: DriftInputs, node: Node, member: Member | None) -> Iterator[Deviation]:
    """Check a node that should be a server of the zone."""
    name = node.spec.name
    again = f"`onebaton replace {name}`" if member is not None else "`onebaton rollout`"
    facts = member.facts if member is not None else sight.world.node_facts.get(name)
    if node.state is NodeState.STOPPED:
        way_back = f"Start the machine where it runs, or make it anew: {again}."
        yield name, "running", "stopped", way_back
    elif node.state is NodeState.VANISHED:
        found = "recorded, but there is no such machine"
        yield name, "running", found, f"Make it anew: {again}."
    elif facts is None:
        found = "does not answer"
        way_back = f"Look at the machine, or make it anew: {again}."
        yield name, "answers over ssh", found, way_back
    elif member is None:
        found = "oned runs outside of the zone" if facts.oned_active else "not in the zone"
        way_back = "`onebaton rollout` takes it in, or replaces it."
        yield name, "a server of the zone", found, way_back
    elif state := stays_down(facts):
        yield name, "opennebula.service enabled", state, ENABLE_UNIT


def _surplus(sight: DriftInputs, node: Node) -> Iterator[Deviation]:
    facts = sight.world.node_facts.get(node.spec.name)
    standing = "outside of the zone"
    if any(m.server.address == node.spec.address for m in sight.world.members):
        standing = "a server of the zone"
    elif facts is not None and facts.oned_active:
        standing = "oned runs on it, outside of the zone"
    yield (
        node.spec.name,
        f"no such node: generation {sight.slot} serves",
        f"{node.state.value}, {standing}",
        "`onebaton rollout` ends with no node left over.",
    )


def images(sight: DriftInputs) -> Iterator[Deviation]:
    desired = sight.desired.image
    if sight.unbaked:
        way_back = (
            f"Bake one: `onebaton bake --version {desired.version}`. If image.channel is set, "
        )
        way_back += "put one into it: `onebaton images promote IMAGE CHANNEL`."
        yield "catalogue", f"an image of OpenNebula {desired.version}", sight.unbaked, way_back
    of_channel = f"the channel {sight.channel}'s"
    source = of_channel if sight.channel else f"the newest of {desired.version}"
    kept = {node.spec.name for node in sight.situation.kept}
    for node in sight.world.nodes:
        reason = sight.revoked.get(node.spec.image_digest)
        found = short_name(node.spec.image)
        found += "" if reason is None else f", which was revoked: {reason}"
        if node.spec.name in kept:
            continue
        facts = sight.situation.facts_of(node.spec)
        installed = facts.package_version if facts is not None else None
        # A newer image of the same release, as `onebaton rebake` leaves it, may wait.
        may_wait = sight.channel is None and installed == desired.version
        if not sight.unbaked and node.spec.image_digest != desired.digest and not may_wait:
            way_back = "`onebaton plan` shows the steps to it, `onebaton rollout` takes them."
            yield node.spec.name, f"{desired.name}, {source}", found, way_back
        elif reason is not None:
            way_back = "Bake or promote another image, then `onebaton rollout`."
            yield node.spec.name, "an image that may be used", found, way_back


def terraform(sight: DriftInputs) -> Iterator[Deviation]:
    for line in sight.pending:
        yield (
            "nodes as they are",
            "no change",
            line,
            "The next step of a rollout or of `onebaton replace` that makes or destroys nodes "
            "corrects the records; look first at what it would destroy.",
        )


def configuration(sight: DriftInputs) -> Iterator[Deviation]:
    for member, node in sight.own:
        found = sight.configured.get(member.host.name)
        if isinstance(found, NodeConfiguration):
            yield from _settings(sight, member, found)
            yield from _edited(node.spec.name, found)
        elif found is not None and member.facts is not None:
            way_back = "Make the machine answer over ssh, then look again."
            yield node.spec.name, "files that can be read", found.reason, way_back
    yield from _unlike_the_others(sight)
    yield from _secrets(sight)


def _settings(sight: DriftInputs, member: Member, found: NodeConfiguration) -> Iterator[Deviation]:
    """Compare the settings that onebaton writes with what it would write for this server."""
    name, there = member.host.name, dict(found.settings)
    desired = sight.settings.get(member.server.id, {})
    rows = [("oned.conf", setting, value, there.get(setting)) for setting, value in desired.items()]
    monitor = (
        "monitord.conf",
        "NETWORK/MONITOR_ADDRESS",
        sight.monitored_at,
        found.monitor_address,
    )
    for file, setting, expected, now in (*rows, monitor):
        if now != expected:
            yield (
                f"{name}:/etc/one/{file}",
                f"{setting} = {expected}",
                now or "not set",
                f"Set it there and restart opennebula.service, or `onebaton replace {name}`; if "
                "what is there is right, put it into the configuration.",
            )


def _edited(name: str, found: NodeConfiguration) -> Iterator[Deviation]:
    """Compare the statements that onebaton does not write with the image's own ``oned.conf``."""
    now, before = dict(found.statements), dict(found.packaged)
    if not before:
        return
    for statement in sorted(now.keys() | before.keys()):
        if now.get(statement) == before.get(statement):
            continue
        edited = "changed" if statement in before else "added"
        yield (
            f"{name}:/etc/one/oned.conf",
            f"{statement} as the image brought it",
            f"{edited if statement in now else 'removed'} by hand",
            "A new machine takes over the changes of the server that it is copied from: make this "
            "one on all servers, or in a script of image.scripts. Or undo it there: the image's "
            "file is beside it, as oned.conf.onebaton-dist.",
        )


def _unlike_the_others(sight: DriftInputs) -> Iterator[Deviation]:
    """Compare files, and statements without an image's file, between machines of one image."""
    of_image: dict[str, dict[str, NodeConfiguration]] = {}
    for member, node in sight.own:
        found = sight.configured.get(member.host.name)
        if isinstance(found, NodeConfiguration):
            of_image.setdefault(node.spec.image_digest, {})[member.host.name] = found
    for machines in of_image.values():
        files = {name: dict(found.files) for name, found in machines.items()}
        for path, groups in differing(files):
            yield from _minority(path, groups, "the same content")
        statements = {n: dict(f.statements) for n, f in machines.items() if not f.packaged}
        for statement, groups in differing(statements):
            yield from _minority("/etc/one/oned.conf", groups, f"the same {statement}")


def _minority(path: str, groups: list[list[str]], same: str) -> Iterator[Deviation]:
    """Report machines that differ from most others; without a majority, all of them in one row."""
    way_back = "Decide which one is right: put it into a script of image.scripts and bake, or"
    if len(groups[0]) == len(groups[1]):
        way_back += " `onebaton replace` the other."
        yield path, f"{same} everywhere", against(groups), way_back
        return
    for name in (name for names in groups[1:] for name in names):
        expected = f"{same} as on {', '.join(groups[0])}"
        yield (
            f"{name}:{path}",
            expected,
            "another content",
            f"{way_back} `onebaton replace {name}`.",
        )


def _secrets(sight: DriftInputs) -> Iterator[Deviation]:
    leader = sight.world.leader
    right = leader.facts.secret_digest if leader is not None and leader.facts is not None else None
    for member, node in sight.own:
        digest = member.facts.secret_digest if member.facts is not None else right
        if right is not None and digest != right:
            yield (
                f"{node.spec.name}:/var/lib/one/.one",
                "the leader's secrets",
                "others" if digest is not None else "none",
                f"Copy the leader's there, or `onebaton replace {node.spec.name}`: a server with "
                "other secrets deposes leaders.",
            )


def versions(sight: DriftInputs) -> Iterator[Deviation]:
    desired = sight.desired.image
    for member, node in sight.own:
        name, facts, installed = node.spec.name, member.facts, member.version
        of_wanted = not sight.unbaked and node.spec.image_digest == desired.digest
        if of_wanted and installed and version_key(installed) != version_key(desired.version):
            way_back = f"It was upgraded in place: `onebaton replace {name}`."
            yield name, f"OpenNebula {desired.version}", f"{installed} installed", way_back
        schema = facts.schema if facts is not None else None
        right = desired.schema if of_wanted else sight.situation.schema
        if schema is not None and right not in (None, UNKNOWN_SCHEMA, schema):
            way_back = "Find out first how that happened: one database was migrated alone."
            yield name, f"database schema {right}", str(schema), way_back


def vip(sight: DriftInputs) -> Iterator[Deviation]:
    leader, holders = sight.world.leader, sight.world.vip_holders
    if leader is not None and holders == (leader.host.name,):
        for address in sight.world.missing_vips:
            way_back = "See why the hook there failed (/var/log/one/oned.log)."
            yield address, f"on {leader.host.name}, which leads", "on no machine", way_back
        if why := sight.world.vip_problem:
            way_back = "See whether another machine has it, and what the network does with it."
            yield sight.vip.cidr, "that the zone answers there", why, way_back
    if leader is None or holders == (leader.host.name,):
        return
    found = f"on {', '.join(holders) or 'no machine'}"
    if leader.facts is None and not holders:
        found = "unknown: its machine does not answer"
    at = f"{sight.vip.cidr} dev {sight.vip.interface}"
    way_back = f"Take it off the others with `ip address del {at}`"
    if not holders:
        way_back = f"Put it on {leader.host.name} with `ip address add {at}`"
    yield (
        sight.vip.cidr,
        f"on {leader.host.name}, which leads, alone",
        found,
        f"{way_back}, and see why the hook on {leader.host.name} failed (/var/log/one/oned.log).",
    )


def inventory(sight: DriftInputs) -> Iterator[Deviation]:
    way_back = "Undo it there, or give it a fate: `onebaton inventory` proposes one."
    for one in sight.undecided if sight.has_inventory else ():
        found = one.problem or f"{one.what}, added by hand"
        yield (
            f"{', '.join(one.servers)}: {one.item}",
            "as the section inventory says",
            found,
            way_back,
        )


#: All comparisons, in the order in which their results are shown.
#: By the names that ``--json`` prints.
AREAS = {
    "members": members,
    "nodes": nodes,
    "images": images,
    "terraform": terraform,
    "configuration": configuration,
    "inventory": inventory,
    "versions": versions,
    "vip": vip,
}


def drift_view(sight: DriftInputs, observed_at: float, under_way: PendingChanges) -> DriftView:
    """Compare everything, and say if drift is expected because a change is half-done."""
    change = under_way.describe(sight.world)
    notes = [f"{change}; drift is expected until its end"] if change else []
    if not sight.has_inventory:
        notes += [f"warning: new nodes would lack {one}" for one in sight.undecided]
    return DriftView(
        zone_name=sight.world.zone.name,
        to_version=sight.desired.image.version,
        observed_at=observed_at,
        rows=tuple(Drift(area, *one) for area, find in AREAS.items() for one in find(sight)),
        notes=tuple(notes),
    )


def collect_drift_inputs(
    sight: DriftInputs, platform: Platform, configurations: Configurations, api: ZoneApi
) -> DriftInputs:
    """Read the nodes' files, what Terraform would change, and what answers at unused addresses.

    :param api: with a short deadline, because most of these addresses do not answer.
    """
    own = [member for member, _ in sight.own]
    running = [m.host for m, node in sight.own if node.state is NodeState.RUNNING and m.facts]
    return replace(
        sight,
        settings={m.server.id: configurations.settings(server_id=m.server.id) for m in own},
        configured=configurations.read(running),
        pending=_pending(platform, sight.world),
        strangers=_strangers(api, sight.desired, sight.world),
    )


def _pending(platform: Platform, world: World) -> tuple[str, ...]:
    """What the platform would change although nothing is to change, or why it cannot tell."""
    if not world.nodes:
        return ()
    try:
        return platform.pending([node.spec for node in world.nodes])
    except OnebatonError as error:
        return (": ".join([error.message, *error.details[:1]]),)


def _strangers(api: ZoneApi, desired: DesiredState, world: World) -> dict[str, str]:
    """What answers at addresses for nodes that neither a node nor a server uses."""
    taken = {node.spec.address for node in world.nodes}
    taken |= {member.server.address for member in world.members}
    free = [a for addresses in desired.slots.values() for a in addresses if a not in taken]
    hosts = [SshTarget(address, address) for address in free]
    answers = on_each(hosts, lambda host: api.raft_status(desired.endpoint(host.address)))
    found = {}
    for host, answer in answers.items():
        if isinstance(answer, RaftStatus):
            found[host.address] = f"an oned ({answer.state.name.lower()})"
        elif isinstance(answer, RefusedError):
            found[host.address] = "an oned with another user and password"
    return found
