"""Staging clones: isolated copies of a zone, and how they are created.

A plain copy is dangerous: it holds production's secrets and server list, so it requests votes from
production's servers, and it acts on the VMs of production's hypervisors (docs/opennebula.md,
"Elections"). So its database is scrubbed and its network fenced, and both are verified before
anything starts. The clone is then bootstrapped like any zone, on the existing database.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path, PurePath
from typing import Any

from pydantic import TypeAdapter

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.podman import HOST_SETTINGS, PodmanConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import Name, find_problem
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.image import Schema
from onebaton.core.model.node import ClonePhase, NodeSpec, NodeState, SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import World
from onebaton.core.model.zone import Server, grpc_endpoint
from onebaton.core.ports import Store
from onebaton.core.state.store import Note
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.machines.node.seeding.seed_pipes import Dump
from onebaton.maintenance.clone.isolation import CloneNodes, list_endpoints
from onebaton.maintenance.clone.scrub import Identity, Production, ScrubRule
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.steps.provision import Provision
from onebaton.upgrade.rollout.steps.step import StepContext, Stopwatch, run_step

# Files in a clone's local directory: its configuration, its password, and facts about production.
CONFIG_FILE = "cluster.yaml"
PASSWORD_FILE = "oneadmin_password"  # noqa: S105 - a file's name
PRODUCTION_FILE = "production.json"
#: Settings that a clone does not inherit. Approvals, notifications and signatures are for
#: production only, and fenced machines cannot seed through S3. Each node generates its own database
#: password. Carried files and mounts would expose production's keys and storage.
NOT_INHERITED: Mapping[str, bool | set[str]] = {
    **dict.fromkeys(("clones", "clone", "stages", "notify", "seed", "plans", "backup"), True),
    **dict.fromkeys(("inventory", "verify", "hypervisors", "monitoring"), True),
    "configuration": True,  # Context.config reads production's present one
    "image": {"channel"},
    "database": {"password"},
    "platform": {"clones", "instance_profile", "interfaces", "shares"},
}
#: Reserved first addresses of a subnet: the gateway, and two more on AWS (VPC, Subnet CIDR blocks).
TAKEN = {"podman": 1, "aws": 3, "module": 1, "kvm": 1}


@dataclass(frozen=True, slots=True)
class Clone:
    """A clone, as recorded in its own state.

    :param zone: the clone's zone, a copy of the zone ``of``.
    :param made_at: when the copy was taken; until then, when the creation began.
    :param source: describes where its data came from; empty until they are copied.
    :param dump: the source dump; ``None`` for the running zone.
    :param router: the settings of ``clone.router`` when it was created on a podman host.
    """

    name: str
    zone: str
    of: str
    subnet: str
    size: int
    version: str
    made_at: float
    expires_at: float
    ttl: str
    phase: ClonePhase = ClonePhase.MAKING
    source: str = ""
    dump: str | None = None
    router: dict[str, Any] | None = None


def zone_name(zone: str, clone: str) -> str:
    """Name of a clone's zone, machines and network; RefusedError if it cannot be one."""
    name = f"{zone}-{clone}"
    problem = find_problem(clone, Name) or find_problem(name, Name)
    if problem is not None:
        raise RefusedError(
            f"invalid clone name {clone!r}",
            details=[f"its zone would be {name!r}: a name {problem}"],
            resolution="Choose another name.",
        )
    return name


def free_subnet(subnets: Sequence[IPv4Network], taken: Mapping[str, str]) -> IPv4Network:
    """The first subnet that no clone has; ``taken`` has the names of clones by their subnet."""
    for subnet in subnets:
        if str(subnet) not in taken:
            return subnet
    raise RefusedError(
        "every subnet for clones is taken",
        details=[f"{subnet} is used by the clone {name}" for subnet, name in sorted(taken.items())],
        resolution="Destroy a clone (`onebaton clone list`), or add a subnet to clones.subnets.",
    )


def choose_addresses(subnet: IPv4Network, size: int, *, taken: int) -> list[str]:
    """The virtual IP, then the addresses of two generations, after the first ``taken`` ones."""
    count = 1 + 2 * size
    hosts = [str(host) for host in subnet.hosts()][taken : taken + count]
    if len(hosts) < count:
        raise RefusedError(
            f"{subnet} is too small for a clone of {plural(size, 'server')}",
            resolution="Use a larger subnet in clones.subnets, or fewer servers (--size).",
        )
    return hosts


def derive_config(
    production: ClusterConfig, clone: Clone, directory: PurePath
) -> dict[str, object]:
    """A clone's ``cluster.yaml``: production's settings with other addresses."""
    platform, subnet = production.platform, IPv4Network(clone.subnet)
    vip, *nodes = choose_addresses(subnet, clone.size, taken=TAKEN[platform.kind])
    data = production.model_dump(mode="json", exclude_none=True, exclude=dict(NOT_INHERITED))
    data["zone"] |= {"name": clone.zone, "size": clone.size}
    data["zone"]["vip"]["address"] = f"{vip}/{subnet.prefixlen}"
    # A clone would take production's additional addresses, and its hook may act on production.
    for key in ("more_vips", "hook", "monitor_address", "single_server"):
        data["zone"].pop(key, None)
    if production.zone.federation is not None:
        # A master without slaves calls no other zone, and keeps the id that ACLs and VDCs name.
        data["zone"]["federation"] = {"role": "master"}
    data["zone"]["credentials"]["password"] = {"file": str(directory / PASSWORD_FILE)}
    data["image"]["version"] = clone.version
    data["image"]["repository"].pop("login", None)
    data["network"] = {
        "subnet": clone.subnet,
        "generations": {"a": nodes[: clone.size], "b": nodes[clone.size :]},
    }
    # Operations that were running in production when it was copied never end here.
    data["stages"] = {"interrupt_after_s": 1}
    data["state"] = f"{production.state.rstrip('/')}/{PREFIX}{clone.name}"
    data["local"] = str(directory)
    data["clone"] = {
        "name": clone.name,
        "of": clone.of,
        "images": production.state,
        "fence": production.clones.fence if production.clones is not None else "platform",
        "apart_from": [str(production.network.subnet)],
        "vips": [vip.address for vip in production.zone.vips],
    }
    if isinstance(platform, PodmanConfig):
        kept = ("kind", "memory_mib", *(HOST_SETTINGS if clone.router else ()))
        data["platform"] = {key: value for key, value in data["platform"].items() if key in kept}
        if clone.router:
            data["platform"]["hosts"] = [clone.router["host"]]
            data["clone"]["router"] = clone.router
    if isinstance(platform, AwsConfig):
        del data["image"]["base"]  # platform.source_ami takes its place
        _move_on_aws(data, platform, clone)
    return data


def describe_router(production: ClusterConfig) -> dict[str, Any] | None:
    router, network = production.clones and production.clones.router, production.network
    if not router:
        return None
    uplink = {"subnet": str(network.subnet), "gateway": str(network.gateway_address)}
    host = router.host or production.podman_hosts[0]
    return {**router.model_dump(mode="json"), "host": host, **uplink}


def _move_on_aws(data: dict[str, Any], platform: AwsConfig, clone: Clone) -> None:
    """Move a clone's configuration to the VPC for clones.

    It gets no Elastic IP, no permission to move production's address, and no hypervisor access.
    """
    place = platform.clones
    subnets = place.subnets if place is not None else ()
    subnet = next((s for s in subnets if str(s.cidr) == clone.subnet), None)
    if place is None or subnet is None:
        raise RefusedError(
            f"the AWS subnet of the clone {clone.name} is not configured",
            details=[f"its subnet is {clone.subnet}"],
            resolution="Add the subnet to platform.clones.",
        )
    data["platform"] |= {
        "vpc_id": place.vpc_id,
        "subnets": [subnet.model_dump(mode="json")],
        "address": {"via": "secondary-private-ip"},
    }
    if place.instance_profile is not None:
        data["platform"]["instance_profile"] = place.instance_profile
    data["platform"]["access"]["hypervisors"] = []
    data["clone"]["apart_from"] += map(str, platform.access.hypervisors)
    data["clone"]["reaches"] = [str(endpoint) for endpoint in place.endpoints]


#: The generation that a clone is created in.
GENERATION = "a"
#: ``SERVER_ID`` of a clone's first server.
FIRST_ID = 0
#: Prefix of the clones' states within a zone's state, and the name of each clone's record.
PREFIX = "clones/"
NOTE = "clone.json"
_REFRESH_OR_DESTROY = "Run `onebaton clone refresh` or `onebaton clone destroy`."


def noted(store: Store, name: str | None = None) -> Note[Clone]:
    """The record of a clone, from its own store; with ``name``, from the store of its zone."""
    return Note(
        store,
        Clone,
        key=NOTE if name is None else f"{PREFIX}{name}/{NOTE}",
        about="the record of the clone",
        resolution="Destroy the clone (`onebaton clone destroy`), and create it again.",
    )


def find_clones(store: Store) -> tuple[Clone, ...]:
    keys = [key.split("/") for key in store.keys(PREFIX)]
    names = [parts[1] for parts in keys if len(parts) == 3 and parts[2] == NOTE]
    return tuple(clone for name in names if (clone := noted(store, name).load()) is not None)


def remember(production: Production, path: Path) -> None:
    """Save the facts about production in a private file."""
    path.touch(mode=0o600)
    path.write_bytes(TypeAdapter(Production).dump_json(production))


def remembered(path: Path) -> Production:
    """What :func:`remember` saved; RefusedError if it cannot be read."""
    try:
        return TypeAdapter(Production).validate_json(path.read_bytes())
    except (OSError, ValueError):
        raise RefusedError(
            f"the saved facts about production cannot be read ({path})",
            resolution="Isolation cannot be verified without them. Run `onebaton clone refresh` "
            "on the machine that created the clone.",
        ) from None


@dataclass(frozen=True, slots=True)
class CloneBuilder:
    """Creates and verifies a clone.

    :param front_ends: addresses of production's servers and machines, and its virtual IP.
    :param retry_command: the command line to repeat, for messages.
    """

    ctx: StepContext
    nodes: CloneNodes
    desired: DesiredState
    identity: Identity
    rules: tuple[ScrubRule, ...]
    front_ends: tuple[str, ...]
    ssh_port: int
    watch: Stopwatch
    retry_command: str

    @property
    def specs(self) -> tuple[NodeSpec, ...]:
        """Its nodes, the one with the copy first."""
        return self.desired.specs(GENERATION)

    def provision(self) -> None:
        """Create the nodes, and check the fence around them before any data are copied."""
        ctx = self.ctx
        begin = ctx.clock.monotonic()
        run_step(Provision(self.specs), ctx, World.without_zone())
        names = ", ".join(spec.name for spec in self.specs)
        self.watch.since(begin, f"{names} created from {self.desired.image.short}")
        self.require_fence()

    def copy(self, source: SshTarget | Dump) -> Production:
        """Copy production, or a dump of it, to the first node, and migrate the copy if needed."""
        ctx, host = self.ctx, self.first
        begin = ctx.clock.monotonic()
        self.nodes.seed(source, host, timeout_s=ctx.timeouts.seed_s)
        self.watch.since(begin, f"copied from {describe_source(source)}, without locks")
        # There is nothing to inherit, but this applies configuration.directory.
        ctx.frontends.configuration.inherit_configuration(host, [host], accepted=())
        ctx.configure(host, FIRST_ID, (self.identity.server,))
        self._migrate(ctx.frontends.facts(host).schema)
        return self.nodes.read_production(host, source)

    def _migrate(self, schema: Schema | None) -> None:
        required = self.desired.image.schema
        if schema is None:
            raise StepFailedError(
                f"{self.first.name} holds no OpenNebula database after it was copied",
                resolution=f"Retry: {self.retry_command}",
            )
        if schema != required:
            begin = self.ctx.clock.monotonic()
            # onedb needs some credentials, with which it checks that no oned runs.
            user, password = self.identity.user, self.identity.password
            self.ctx.frontends.secrets.set_password(self.first, user, password)
            self.ctx.cutover.databases.upgrade(self.first, timeout_s=ONEDB_TIMEOUT_S)
            self.watch.since(begin, f"onedb upgrade from {schema} to {required}")

    def change(self) -> Mapping[str, int]:
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress(f"scrubbing the copy on {self.first.name}")
        counts = self.nodes.change(self.first, self.identity, self.rules)
        self.watch.since(begin, f"copy scrubbed ({sum(counts.values())} rows)")
        return counts

    def prove(self, production: Production, *, started: bool = False) -> None:
        """Raise RefusedError if the copy holds, or any node reaches, something of production.

        :param started: the clone is already running, so each node has a copy.
        """
        begin = self.ctx.clock.monotonic()
        off = [n for n in self.ctx.platform.nodes() if n.state is not NodeState.RUNNING]
        if started and (off or not self.running()):
            raise RefusedError(
                f"the clone {self.desired.zone} cannot be verified: not all of its machines are "
                "running",
                details=[f"{node.spec.name}: {node.state.value}" for node in off],
                resolution=_REFRESH_OR_DESTROY,
            )
        problems = [
            f"{host.name}: {problem}"
            for host in (self.running() if started else (self.first,))
            for problem in self.nodes.prove(
                host, self.identity, self.rules, production, started=started
            )
        ]
        if problems:
            then = "" if started else ", so it is not started"
            raise RefusedError(
                f"the clone {self.desired.zone} contains production data{then}",
                details=problems,
                resolution=_REFRESH_OR_DESTROY,
            )
        self.watch.since(begin, "copy verified")
        self.require_fence(production.endpoints, production.hosts)

    def require_fence(self, endpoints: Sequence[str] = (), hosts: Sequence[str] = ()) -> None:
        """Refuse the clone if one of its nodes reaches a production machine.

        :param endpoints: additional addresses from the copy's server list.
        :param hosts: production's hypervisors.
        """
        begin = self.ctx.clock.monotonic()
        front_ends = (*self.front_ends, *endpoints)
        tried = list_endpoints(front_ends, hosts, port=self.ctx.port, ssh_port=self.ssh_port)
        self.ctx.reporter.progress(f"probing {len(tried)} production endpoints")
        reached = {
            host.name: found
            for host in self.running()
            if (found := self.nodes.answering(host, tried))
        }
        if reached:
            raise RefusedError(
                f"the clone {self.desired.zone} is not isolated: production answers",
                details=[
                    f"{name} reaches {name_some(found, 6)}" for name, found in reached.items()
                ],
                resolution="Isolate the clone's subnet from production's servers and hosts "
                f"(clones.fence: platform does). {_REFRESH_OR_DESTROY}",
            )
        self.watch.since(begin, f"isolation verified ({len(tried)} production endpoints probed)")

    def exists(self) -> bool:
        present = {n.spec for n in self.ctx.platform.nodes() if n.state is NodeState.RUNNING}
        return present.issuperset(self.specs)

    def running(self) -> tuple[SshTarget, ...]:
        nodes = self.ctx.platform.nodes()
        return tuple(node.host for node in nodes if node.state is NodeState.RUNNING)

    @property
    def first(self) -> SshTarget:
        """The node with the copy; StepFailedError if a node of the clone is gone."""
        present = {node.spec: node.host for node in self.ctx.platform.nodes()}
        missing = [spec.name for spec in self.specs if spec not in present]
        if missing:
            raise StepFailedError(
                f"nodes of the clone are gone: {', '.join(missing)}",
                resolution=f"Retry: {self.retry_command}",
            )
        return present[self.specs[0]]


def describe_source(source: SshTarget | Dump) -> str:
    return source.name if isinstance(source, SshTarget) else str(source)


def identity_of(
    desired: DesiredState, *, zone_id: int, endpoint: str, user: str, password: Secret
) -> Identity:
    """What a clone's copy becomes: a zone of one server, on the clone's first node."""
    spec = desired.specs(GENERATION)[0]
    own = desired.endpoint(spec.address)
    server = Server(FIRST_ID, spec.name, own, grpc_endpoint(own, desired.image.version))
    return Identity(zone_id, desired.zone, server, endpoint, user, password)
