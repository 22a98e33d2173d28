"""Drift: differences between the zone and its configuration outside of a rollout.

Whatever cannot be observed is a difference too: an unreachable machine may be in any state.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial

from onebaton.checks.health.evidence import ENABLE_UNIT, against, bake_remedy, differing, stays_down
from onebaton.checks.health.hypervisor_checks import find_incompatible
from onebaton.core.concurrency.parallel import call_each
from onebaton.core.errors import OnebatonError, RefusedError, Status
from onebaton.core.model.facts import Undecided, Unknown
from onebaton.core.model.federation import warn_of_repeated_deletion
from onebaton.core.model.image import UNKNOWN_SCHEMA, short_name
from onebaton.core.model.node import Node, NodeState
from onebaton.core.model.survey import CloudSurvey
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import RaftStatus, Vip
from onebaton.core.ports import Platform, ZoneApi
from onebaton.core.series.versions import version_key
from onebaton.core.util.plural import plural
from onebaton.machines.node.inspection.facts import Configurations, NodeConfiguration
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import parked
from onebaton.upgrade.rollout.progress import PendingChanges, find_unmasked_kept
from onebaton.upgrade.rollout.situation import Situation

#: Place, expected, found and remedy, as in :class:`Drift`.
Deviation = tuple[str, str, str, str]


@dataclass(frozen=True, slots=True)
class Drift:
    """One difference; ``area`` is a key of :data:`AREAS`, ``place`` a server, node or file."""

    area: str
    place: str
    expected: str
    found: str
    way_back: str


@dataclass(frozen=True, slots=True)
class DriftView:
    """All differences; ``notes`` explain them, or are warnings."""

    zone_name: str
    to_version: str
    observed_at: float
    rows: tuple[Drift, ...]
    notes: tuple[str, ...] = ()

    @property
    def exit_status(self) -> Status:
        return Status.CHANGES_PENDING if self.rows else Status.OK


@dataclass(frozen=True)
class DriftInputs:
    """Observed and desired state; :func:`collect_drift_inputs` completes it.

    :param monitored_at: the hypervisors' monitoring address.
    :param unbaked: why there is no wanted image; empty if there is one.
    :param channel: the target image's channel; ``None`` for the newest image of its version.
    :param revoked: the reasons, by image digest.
    :param settings: what onebaton would write into ``oned.conf``, by server id and setting.
    :param pending: changes that Terraform would make to the existing nodes.
    :param unmanaged: what answers at unused node addresses.
    :param undecided: additions that are not in the inventory.
    :param has_inventory: the configuration has that section; without it, these are only warnings.
    :param in_maintenance: the error of each hypervisor that an upgrade has left out of service.
    :param repository: how the nodes differ from what the repository describes.
    :param compared: the servers whose edits are among those differences.
    :param is_locked: a lock file names the target image.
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
    unmanaged: Mapping[str, str] = field(default_factory=dict)
    undecided: tuple[Undecided, ...] = ()
    has_inventory: bool = False
    survey: CloudSurvey | Unknown = field(default_factory=CloudSurvey)
    in_maintenance: Mapping[str, str] = field(default_factory=dict)
    repository: tuple[Deviation, ...] = ()
    compared: frozenset[str] = frozenset()
    is_locked: bool = False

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
        for member in self.world.members:
            if member.node is not None:
                yield member, member.node


def members(inputs: DriftInputs) -> Iterator[Deviation]:
    desired, world = inputs.desired, inputs.world
    zone = f"zone {desired.zone}"
    if not world.zone.enabled:
        yield zone, "enabled", "disabled", "Enable it: `onezone enable`, as oneadmin."
    if world.leader is None:
        found = ", ".join(m.server.name for m in world.members if m.is_leader) or "none"
        remedy = "Run `onebaton doctor` to see what prevents an election."
        yield zone, "one server that leads", found, remedy
    if len(world.members) != desired.size:
        found = f"{len(world.members)}: {', '.join(m.server.name for m in world.members)}"
        remedy = "`onebaton rollout` brings it to its size; or correct zone.size."
        yield zone, plural(desired.size, "server"), found, remedy
    for member in world.members:
        yield from _member(inputs, member)


def _member(inputs: DriftInputs, member: Member) -> Iterator[Deviation]:
    server, node = member.server, member.node
    place = f"server {server.id} ({server.name})"
    remove = f"`onezone server-del {inputs.world.zone.id} {server.id}`."
    remove += warn_of_repeated_deletion(inputs.desired.role)
    if node is None:
        yield (
            place,
            "a node of this cluster",
            f"an unmanaged machine at {server.address}",
            "`onebaton rollout` replaces it by a node. To remove it instead, stop and mask its "
            f"oned, then {remove}",
        )
    elif node.spec.name != server.name:
        remedy = f"`onebaton replace {node.spec.name}` adds it again under the node's name."
        yield place, f"the name of its node, {node.spec.name}", server.name, remedy
    if node is not None and node.state is not NodeState.RUNNING:
        return  # the area nodes reports it
    expected = inputs.desired.endpoint(server.address)
    if server.endpoint != expected:
        remedy = "Correct zone.port, or let `onebaton rollout` add servers with that port."
        yield place, expected, server.endpoint, remedy
    if member.health is not Health.HEALTHY:
        name = node.spec.name if node is not None else server.name
        remedy = f"Run `onebaton doctor`; `onebaton replace {name}` re-creates the machine."
        if node is None:
            remedy = f"Start opennebula.service there, or stop and mask it, then {remove}"
        if parked(member):
            remedy = f"`onebaton unpark {name}` brings it back into service."
        yield place, "healthy", member.problem or member.health.value, remedy


def nodes(inputs: DriftInputs) -> Iterator[Deviation]:
    situation = inputs.situation
    listed = {m.server.address: m for m in inputs.world.members}
    names = {spec.address: spec.name for spec in inputs.desired.specs(inputs.slot)}
    for address, name in names.items():
        node, member = situation.node_at(address), listed.get(address)
        if node is not None:
            if node.spec.name != name:
                remedy = "Correct zone.name, or roll: new nodes are named by the configuration."
                yield address, name, node.spec.name, remedy
            yield from _serving(inputs, node, member)
        elif member is None:  # otherwise the area members reports the machine there
            remedy = "`onebaton rollout` creates it."
            yield name, f"a machine at {address}", "there is none", remedy
    kept = {node.spec.name for node in situation.kept}
    for node in inputs.world.nodes:
        if node.spec.address not in names and node.spec.name not in kept:
            yield from _surplus(inputs, node)
    for name, found in find_unmasked_kept(inputs.world):
        remedy = "Stop and mask opennebula.service there, or run `onebaton finalize`."
        yield name, "kept for `onebaton rollback`, stopped and masked", found, remedy
    for address, found in inputs.unmanaged.items():
        remedy = "Identify and stop that machine, or correct network.generations."
        yield address, "unused: it is reserved for a node", found, remedy


def _serving(inputs: DriftInputs, node: Node, member: Member | None) -> Iterator[Deviation]:
    name = node.spec.name
    command = f"`onebaton replace {name}`" if member is not None else "`onebaton rollout`"
    facts = member.facts if member is not None else inputs.world.node_facts.get(name)
    if node.state is NodeState.STOPPED:
        remedy = f"Start the machine, or re-create it: {command}."
        yield name, "running", "stopped", remedy
    elif node.state is NodeState.VANISHED:
        found = "recorded, but there is no such machine"
        yield name, "running", found, f"Re-create it: {command}."
    elif facts is None:
        remedy = f"Check the machine, or re-create it: {command}."
        yield name, "answers over ssh", "does not answer", remedy
    elif member is None:
        found = "oned runs outside of the zone" if facts.oned_active else "not in the zone"
        remedy = "`onebaton rollout` adds or replaces it."
        yield name, "a server of the zone", found, remedy
    elif state := stays_down(facts):
        yield name, "opennebula.service enabled", state, ENABLE_UNIT


def _surplus(inputs: DriftInputs, node: Node) -> Iterator[Deviation]:
    facts = inputs.world.node_facts.get(node.spec.name)
    status = "outside of the zone"
    if any(m.server.address == node.spec.address for m in inputs.world.members):
        status = "a server of the zone"
    elif facts is not None and facts.oned_active:
        status = "oned runs on it, outside of the zone"
    yield (
        node.spec.name,
        f"no such node: generation {inputs.slot} serves",
        f"{node.state.value}, {status}",
        "`onebaton rollout` ends with no node left over.",
    )


def images(inputs: DriftInputs) -> Iterator[Deviation]:
    desired = inputs.desired.image
    if inputs.unbaked:
        remedy = bake_remedy(desired.version)
        yield "catalogue", f"an image of OpenNebula {desired.version}", inputs.unbaked, remedy
    source = "as in the lock file" if inputs.is_locked else f"the newest of {desired.version}"
    if inputs.channel:
        source = f"the channel {inputs.channel}'s"
    kept = {node.spec.name for node in inputs.situation.kept}
    for node in inputs.world.nodes:
        reason = inputs.revoked.get(node.spec.image_digest)
        found = short_name(node.spec.image)
        found += "" if reason is None else f", which was revoked: {reason}"
        if node.spec.name in kept:
            continue
        facts = inputs.situation.facts_of(node.spec)
        installed = facts.package_version if facts is not None else None
        # A newer image of the same release may wait, unless the repository names it.
        may_wait = inputs.channel is None and not inputs.is_locked and installed == desired.version
        if not inputs.unbaked and node.spec.image_digest != desired.digest and not may_wait:
            remedy = "`onebaton plan` shows the steps, `onebaton rollout` runs them."
            yield node.spec.name, f"{desired.name}, {source}", found, remedy
        elif reason is not None:
            remedy = "Bake or promote another image, then `onebaton rollout`."
            yield node.spec.name, "an image that may be used", found, remedy


def terraform(inputs: DriftInputs) -> Iterator[Deviation]:
    remedy = (
        "The next step of a rollout or of `onebaton replace` that creates or destroys nodes "
        "corrects the records; check first what it would destroy."
    )
    for line in inputs.pending:
        yield "nodes as they are", "no change", line, remedy


def configuration(inputs: DriftInputs) -> Iterator[Deviation]:
    for member, node in inputs.own:
        found = inputs.configured.get(member.host.name)
        if isinstance(found, NodeConfiguration):
            yield from _settings(inputs, member, found)
            yield from () if node.spec.name in inputs.compared else _edited(node.spec.name, found)
        elif found is not None and member.facts is not None:
            remedy = "Restore ssh access, then check again."
            yield node.spec.name, "files that can be read", found.reason, remedy
    yield from _outliers(inputs)
    yield from _secrets(inputs)


def _settings(inputs: DriftInputs, member: Member, found: NodeConfiguration) -> Iterator[Deviation]:
    """Compare the settings that onebaton manages."""
    name, there = member.host.name, dict(found.settings)
    desired = inputs.settings.get(member.server.id, {})
    rows = [("oned.conf", setting, value, there.get(setting)) for setting, value in desired.items()]
    address = "NETWORK/MONITOR_ADDRESS"
    rows.append(("monitord.conf", address, inputs.monitored_at, found.monitor_address))
    for file, setting, expected, now in rows:
        if now != expected:
            yield (
                f"{name}:/etc/one/{file}",
                f"{setting} = {expected}",
                now or "not set",
                f"Set it there and restart opennebula.service, or `onebaton replace {name}`; if "
                "the value is right, put it into the configuration.",
            )


def _edited(name: str, found: NodeConfiguration) -> Iterator[Deviation]:
    """Compare the other statements with the image's own ``oned.conf``."""
    now, before = dict(found.statements), dict(found.packaged)
    if not before:
        return
    for statement in sorted(now.keys() | before.keys()):
        if now.get(statement) == before.get(statement):
            continue
        edited = "changed" if statement in before else "added"
        yield (
            f"{name}:/etc/one/oned.conf",
            f"{statement} as in the image",
            f"{edited if statement in now else 'removed'} by hand",
            "Changes are carried over from the server that a new machine is copied from: make "
            "this one on all servers, or in configuration.directory. Or revert it: the "
            "image's file is beside it, as oned.conf.onebaton-dist.",
        )


def _outliers(inputs: DriftInputs) -> Iterator[Deviation]:
    """Compare files, and statements without an image's file, between machines of one image."""
    of_image: dict[str, dict[str, NodeConfiguration]] = {}
    for member, node in inputs.own:
        found = inputs.configured.get(member.host.name)
        if isinstance(found, NodeConfiguration):
            of_image.setdefault(node.spec.build, {})[member.host.name] = found
    for machines in of_image.values():
        files = {name: dict(found.files) for name, found in machines.items()}
        for path, groups in differing(files):
            yield from _minority(path, groups, "the same content")
        statements = {n: dict(f.statements) for n, f in machines.items() if not f.packaged}
        for statement, groups in differing(statements):
            yield from _minority("/etc/one/oned.conf", groups, f"the same {statement}")


def _minority(path: str, groups: list[list[str]], same: str) -> Iterator[Deviation]:
    """Report machines that differ from most others; without a majority, all of them in one row."""
    remedy = "Put the right one into configuration.directory, or"
    if len(groups[0]) == len(groups[1]):
        remedy += " `onebaton replace` the other."
        yield path, f"{same} everywhere", against(groups), remedy
        return
    for name in (name for names in groups[1:] for name in names):
        expected = f"{same} as on {', '.join(groups[0])}"
        yield (f"{name}:{path}", expected, "other content", f"{remedy} `onebaton replace {name}`.")


def _secrets(inputs: DriftInputs) -> Iterator[Deviation]:
    leader = inputs.world.leader
    right = leader.facts.secret_digest if leader is not None and leader.facts is not None else None
    for member, node in inputs.own:
        digest = member.facts.secret_digest if member.facts is not None else right
        if right is not None and digest != right:
            yield (
                f"{node.spec.name}:/var/lib/one/.one",
                "the leader's secrets",
                "others" if digest is not None else "none",
                f"Copy the leader's there, or `onebaton replace {node.spec.name}`: a server with "
                "other secrets deposes leaders.",
            )


def versions(inputs: DriftInputs) -> Iterator[Deviation]:
    desired = inputs.desired.image
    for member, node in inputs.own:
        name, facts, installed = node.spec.name, member.facts, member.version
        of_wanted = not inputs.unbaked and node.spec.image_digest == desired.digest
        if of_wanted and installed and version_key(installed) != version_key(desired.version):
            remedy = f"It was upgraded in place: `onebaton replace {name}`."
            yield name, f"OpenNebula {desired.version}", f"{installed} installed", remedy
        schema = facts.schema if facts is not None else None
        right = desired.schema if of_wanted else inputs.situation.schema
        if schema is not None and right not in (None, UNKNOWN_SCHEMA, schema):
            remedy = "Find out first how that happened: one database was migrated alone."
            yield name, f"database schema {right}", str(schema), remedy


def vip(inputs: DriftInputs) -> Iterator[Deviation]:
    leader, holders = inputs.world.leader, inputs.world.vip_holders
    if leader is not None and holders == (leader.host.name,):
        for address in inputs.world.missing_vips:
            remedy = "Check why the hook there failed (/var/log/one/oned.log)."
            yield address, f"on {leader.host.name}, which leads", "on no machine", remedy
        if why := inputs.world.vip_problem:
            remedy = "Check whether another machine has it, and what the network does with it."
            yield inputs.vip.cidr, "that the zone answers there", why, remedy
    if leader is None or holders == (leader.host.name,):
        return
    found = f"on {', '.join(holders) or 'no machine'}"
    if leader.facts is None and not holders:
        found = "unknown: its machine does not answer"
    at = f"{inputs.vip.cidr} dev {inputs.vip.interface}"
    remedy = f"Remove it from the others with `ip address del {at}`"
    if not holders:
        remedy = f"Add it on {leader.host.name} with `ip address add {at}`"
    yield (
        inputs.vip.cidr,
        f"on {leader.host.name}, which leads, alone",
        found,
        f"{remedy}, and check why the hook on {leader.host.name} failed (/var/log/one/oned.log).",
    )


def inventory(inputs: DriftInputs) -> Iterator[Deviation]:
    remedy = "Revert it, or add it to the inventory: `onebaton inventory` proposes a list."
    for added in inputs.undecided if inputs.has_inventory else ():
        found = added.problem or f"{added.what}, added by hand"
        yield f"{', '.join(added.servers)}: {added.item}", "as in the inventory", found, remedy


def hypervisors(inputs: DriftInputs) -> Iterator[Deviation]:
    if found := find_incompatible(inputs.survey, inputs.world):
        yield found.what, "node packages of the zone's series", found.evidence, found.remedy
    for name, error in inputs.in_maintenance.items():
        remedy = "`onebaton hypervisors upgrade` resumes its upgrade."
        yield name, "in service", error or "its upgrade is unfinished", remedy


#: All comparisons in display order, by the names that ``--json`` prints.
AREAS: dict[str, Callable[[DriftInputs], Iterable[Deviation]]] = {
    "members": members,
    "nodes": nodes,
    "images": images,
    "terraform": terraform,
    "configuration": configuration,
    "repository": lambda inputs: inputs.repository,
    "inventory": inventory,
    "versions": versions,
    "vip": vip,
    "hypervisors": hypervisors,
}


def drift_view(inputs: DriftInputs, observed_at: float, under_way: PendingChanges) -> DriftView:
    change = under_way.describe(inputs.world)
    notes = [f"{change}; drift is expected until its end"] if change else []
    if not inputs.has_inventory:
        notes += [f"warning: new nodes would lack {item}" for item in inputs.undecided]
    return DriftView(
        zone_name=inputs.world.zone.name,
        to_version=inputs.desired.image.version,
        observed_at=observed_at,
        rows=tuple(Drift(area, *row) for area, find in AREAS.items() for row in find(inputs)),
        notes=tuple(notes),
    )


def collect_drift_inputs(
    inputs: DriftInputs, platform: Platform, configurations: Configurations, api: ZoneApi
) -> DriftInputs:
    """Read the nodes' files, Terraform's pending changes, and the unused addresses.

    :param api: with a short deadline, because most of these addresses do not answer.
    """
    own = [member for member, _ in inputs.own]
    running = [m.host for m, node in inputs.own if node.state is NodeState.RUNNING and m.facts]
    return replace(
        inputs,
        settings={m.server.id: configurations.settings(server_id=m.server.id) for m in own},
        configured=configurations.read(running),
        pending=_pending(platform, inputs.world),
        unmanaged=_find_unmanaged(api, inputs.desired, inputs.world),
    )


def _pending(platform: Platform, world: World) -> tuple[str, ...]:
    if not world.nodes:
        return ()
    try:
        return platform.pending([node.spec for node in world.nodes])
    except OnebatonError as error:
        return (": ".join([error.message, *error.details[:1]]),)


def _find_unmanaged(api: ZoneApi, desired: DesiredState, world: World) -> dict[str, str]:
    taken = {node.spec.address for node in world.nodes}
    taken |= {member.server.address for member in world.members}
    free = [a for addresses in desired.slots.values() for a in addresses if a not in taken]
    answers = call_each({at: partial(api.raft_status, desired.endpoint(at)) for at in free})
    found = {}
    for address, answer in answers.items():
        if isinstance(answer, RaftStatus):
            found[address] = f"an oned ({answer.state.name.lower()})"
        elif isinstance(answer, RefusedError):
            found[address] = "an oned with another user and password"
    return found
