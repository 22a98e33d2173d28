"""Staging clones: copies of a zone that cannot touch it, and the way one is made.

A careless copy is dangerous. It holds production's secrets and server list, so it asks production's
servers for votes; it knows production's hypervisors, and acts on their machines
(docs/opennebula.md, "Elections"). So the copy's database is changed, a fence in the network keeps
its nodes apart, and both are checked before anything is started. Then the clone's own zone is
founded like every other zone: its first server finds a database, and starts on it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path, PurePath
from typing import Any

from pydantic import TypeAdapter

from onebaton.clone.isolation import CloneNodes, Place, list_places
from onebaton.clone.scrub import Identity, Production, ScrubRule
from onebaton.config.schema import AwsConfig, ClusterConfig, PodmanConfig
from onebaton.config.types import Name, find_problem
from onebaton.cutover.new_nodes import ONEDB_TIMEOUT_S
from onebaton.errors import RefusedError, StepFailedError
from onebaton.model import (
    ClonePhase,
    NodeSpec,
    NodeState,
    Schema,
    Secret,
    Server,
    SshTarget,
    World,
    grpc_endpoint,
)
from onebaton.node.seed_pipes import Dump
from onebaton.ports import Store
from onebaton.rollout.situation import DesiredState
from onebaton.rollout.steps.provision import Provision
from onebaton.rollout.steps.step import StepContext, Stopwatch
from onebaton.state.store import Note

# Files in a clone's local folder: its configuration, its password, and facts about production.
CONFIG_FILE = "cluster.yaml"
PASSWORD_FILE = "oneadmin_password"  # noqa: S105 - a file's name
PRODUCTION_FILE = "production.json"
#: What a clone does not take over from production's file. Approvals, notifications and signatures
#: are only for production, and behind the fence its machines could not seed through S3. Each node
#: makes up its own password for the database. Carried files and mounts would give it production's
#: keys and storage.
NOT_ITS_OWN: Mapping[str, bool | set[str]] = {
    **dict.fromkeys(("clones", "clone", "stages", "notify", "seed", "plans", "backup"), True),
    **dict.fromkeys(("inventory", "verify"), True),
    "image": {"channel"},
    "database": {"password"},
    "platform": {"clones", "instance_profile"},
}
#: How many of a subnet's first addresses no machine can get: the gateway's, and on AWS two more
#: (Amazon VPC, Subnet CIDR blocks).
TAKEN = {"podman": 1, "aws": 3, "module": 1, "kvm": 1}


@dataclass(frozen=True, slots=True)
class Clone:
    """A clone, as its own state notes it.

    :param zone: name of the clone's zone, which is a copy of the zone ``of``.
    :param version: of OpenNebula, when the clone was made.
    :param made_at: when the copy was taken; before that, when work on the clone began.
    :param source: where its data came from, in words; empty until they were copied.
    :param dump: the dump that it is made from; ``None`` for the living zone.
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


def zone_name(zone: str, clone: str) -> str:
    """Name of a clone's zone, machines and network; RefusedError if it cannot be one."""
    name = f"{zone}-{clone}"
    problem = find_problem(clone, Name) or find_problem(name, Name)
    if problem is not None:
        raise RefusedError(
            f"no clone can be called {clone!r}",
            details=[f"its zone would be {name!r}: a name {problem}"],
            resolution="Give it another name.",
        )
    return name


def free_subnet(subnets: Sequence[IPv4Network], taken: Mapping[str, str]) -> IPv4Network:
    """The first subnet that no clone has; ``taken`` has the names of clones by their subnet."""
    for subnet in subnets:
        if str(subnet) not in taken:
            return subnet
    raise RefusedError(
        "every subnet for clones is taken",
        details=[f"{subnet} is the clone {name}'s" for subnet, name in sorted(taken.items())],
        resolution="Destroy a clone (`onebaton clone list`), or give clones.subnets another.",
    )


def choose_addresses(subnet: IPv4Network, size: int, *, taken: int) -> list[str]:
    """The virtual IP, then the addresses of two generations, after the first ``taken`` ones."""
    count = 1 + 2 * size
    hosts = [str(host) for host in subnet.hosts()][taken : taken + count]
    if len(hosts) < count:
        raise RefusedError(
            f"{subnet} is too small for a clone of {size} servers",
            resolution="Give clones.subnets a larger one, or the clone fewer servers (--size).",
        )
    return hosts


def derive_config(production: ClusterConfig, clone: Clone, folder: PurePath) -> dict[str, object]:
    """The ``cluster.yaml`` in a clone's ``folder``: production's settings with other addresses."""
    platform, subnet = production.platform, IPv4Network(clone.subnet)
    vip, *nodes = choose_addresses(subnet, clone.size, taken=TAKEN[platform.kind])
    data = production.model_dump(mode="json", exclude_none=True, exclude=dict(NOT_ITS_OWN))
    data["zone"] |= {"name": clone.zone, "size": clone.size}
    data["zone"]["vip"]["address"] = f"{vip}/{subnet.prefixlen}"
    # A clone would take production's further addresses, and its hook may act on production.
    for key in ("more_vips", "hook", "monitor_address"):
        data["zone"].pop(key, None)
    data["zone"]["credentials"]["password"] = {"file": str(folder / PASSWORD_FILE)}
    data["image"]["version"] = clone.version
    data["image"]["repository"].pop("login", None)
    data["network"] = {
        "subnet": clone.subnet,
        "generations": {"a": nodes[: clone.size], "b": nodes[clone.size :]},
    }
    # Operations that were running in production when it was copied never end here.
    data["stages"] = {"interrupt_after_s": 1}
    data["state"] = f"{production.state.rstrip('/')}/{PREFIX}{clone.name}"
    data["local"] = str(folder)
    data["clone"] = {
        "name": clone.name,
        "of": clone.of,
        "images": production.state,
        "fence": production.clones.fence if production.clones is not None else "platform",
        "apart_from": [str(production.network.subnet)],
    }
    if isinstance(platform, PodmanConfig):
        del data["platform"]["volumes"]
    if isinstance(platform, AwsConfig):
        del data["image"]["base"]  # platform.source_ami takes its place
        _move_on_aws(data, platform, clone)
    return data


def _move_on_aws(data: dict[str, Any], platform: AwsConfig, clone: Clone) -> None:
    """Move a clone's configuration to the VPC for clones.

    It gets nothing that could act on production: neither the Elastic IP nor the right to move
    production's address. Hypervisors have no access to it.
    """
    place = platform.clones
    subnets = place.subnets if place is not None else ()
    subnet = next((s for s in subnets if str(s.cidr) == clone.subnet), None)
    if place is None or subnet is None:
        raise RefusedError(
            f"where the clone {clone.name} is on AWS is not configured",
            details=[f"its subnet is {clone.subnet}"],
            resolution="Describe it in platform.clones, among its subnets.",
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


#: The generation that a clone is made in.
GENERATION = "a"
#: ``SERVER_ID`` of a clone's first server.
FIRST_ID = 0
#: Where a zone's state has those of its clones, and the name of the note in each.
PREFIX = "clones/"
NOTE = "clone.json"


def noted(store: Store, name: str | None = None) -> Note[Clone]:
    """The note of a clone, from its own store; with ``name``, from the store of its zone."""
    return Note(
        store,
        Clone,
        key=NOTE if name is None else f"{PREFIX}{name}/{NOTE}",
        about="the note of the clone",
        resolution="Destroy the clone (`onebaton clone destroy`), and make it anew.",
    )


def clones_in(store: Store) -> tuple[Clone, ...]:
    """All clones of a zone, by name."""
    keys = [key.split("/") for key in store.keys(PREFIX)]
    names = [parts[1] for parts in keys if len(parts) == 3 and parts[2] == NOTE]
    return tuple(clone for name in names if (clone := noted(store, name).load()) is not None)


def remember(production: Production, path: Path) -> None:
    """Save what the copy is compared with, in a file that only its owner may read."""
    path.touch(mode=0o600)
    path.write_bytes(TypeAdapter(Production).dump_json(production))


def remembered(path: Path) -> Production:
    """What :func:`remember` saved; RefusedError if it cannot be read."""
    try:
        return TypeAdapter(Production).validate_json(path.read_bytes())
    except (OSError, ValueError):
        raise RefusedError(
            f"the file that the copy is compared with cannot be read ({path})",
            resolution="Without it nothing is proved: make the clone anew (`onebaton clone "
            "refresh`), on the machine that made it.",
        ) from None


@dataclass(frozen=True, slots=True)
class CloneBuilder:
    """A clone being made or proved.

    :param ctx: the clone's own.
    :param front_ends: addresses of production's servers and machines, and its virtual IP.
    :param ssh_port: of production's machines.
    :param began: on the monotonic clock.
    :param again: the command line to repeat, for messages.
    """

    ctx: StepContext
    nodes: CloneNodes
    desired: DesiredState
    identity: Identity
    rules: tuple[ScrubRule, ...]
    front_ends: tuple[str, ...]
    ssh_port: int
    watch: Stopwatch
    began: float
    again: str

    @property
    def specs(self) -> tuple[NodeSpec, ...]:
        """Its nodes, the one with the copy first."""
        return self.desired.specs(GENERATION)

    def provision(self) -> None:
        """Make the nodes, and check the fence around them before any data are copied."""
        ctx = self.ctx
        begin = ctx.clock.monotonic()
        step, nowhere = Provision(self.specs), World.without_zone()
        if step.check(ctx, nowhere):
            step.apply(ctx, nowhere)
        step.verify(ctx, nowhere)
        names = ", ".join(spec.name for spec in self.specs)
        self.watch.since(begin, f"{names} made from {self.desired.image.short}")
        self.require_fence()

    def copy(self, source: SshTarget | Dump) -> Production:
        """Copy production, or a dump of it, to the first node, and migrate the copy if needed."""
        ctx, host = self.ctx, self.first
        begin = ctx.clock.monotonic()
        self.nodes.seed(source, host, timeout_s=ctx.timeouts.seed_s)
        self.watch.since(begin, f"copied from {describe_source(source)}, without locks")
        ctx.configure(host, FIRST_ID, (self.identity.server,))
        self._migrate(ctx.frontends.facts(host).schema)
        return self.nodes.read_production(host, source)

    def _migrate(self, schema: Schema | None) -> None:
        required = self.desired.image.schema
        if schema is None:
            raise StepFailedError(
                f"{self.first.name} holds no OpenNebula database after it was copied",
                resolution=f"Run it again: {self.again}",
            )
        if schema != required:
            begin = self.ctx.clock.monotonic()
            self.ctx.standby.upgrade(self.first, timeout_s=ONEDB_TIMEOUT_S)
            self.watch.since(begin, f"onedb upgrade from {schema} to {required}")

    def change(self) -> Mapping[str, int]:
        """Make the copy harmless, and count the changed rows by table."""
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress(f"changing the copy on {self.first.name}")
        counts = self.nodes.change(self.first, self.identity, self.rules)
        self.watch.since(begin, f"copy changed ({sum(counts.values())} rows)")
        return counts

    def prove(self, production: Production, *, started: bool = False) -> None:
        """Read the copy back, and check the fence from every node.

        :param started: the clone serves already, so that each of its nodes has a copy.
        :raises RefusedError: if it holds or reaches something of production.
        """
        begin = self.ctx.clock.monotonic()
        off = [n for n in self.ctx.platform.nodes() if n.state is not NodeState.RUNNING]
        if started and (off or not self.running()):
            raise RefusedError(
                f"the clone {self.desired.zone} cannot be proved: not all of its machines run",
                details=[f"{node.spec.name}: {node.state.value}" for node in off],
                resolution="Make it anew (`onebaton clone refresh`), or give it up (`onebaton "
                "clone destroy`).",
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
                f"the clone {self.desired.zone} has something of production{then}",
                details=problems,
                resolution="Make it anew (`onebaton clone refresh`), or give it up (`onebaton "
                "clone destroy`).",
            )
        self.watch.since(begin, "copy proved")
        self.require_fence(production.endpoints, production.hosts)

    def require_fence(self, endpoints: Sequence[str] = (), hosts: Sequence[str] = ()) -> None:
        """Refuse the clone if any machine of production answers one of its nodes.

        :param endpoints: addresses in the copy's server list, besides those that are known.
        :param hosts: production's hypervisors.
        """
        begin = self.ctx.clock.monotonic()
        front_ends = (*self.front_ends, *endpoints)
        tried = list_places(front_ends, hosts, port=self.ctx.port, ssh_port=self.ssh_port)
        self.ctx.reporter.progress(f"trying to reach {len(tried)} places of production")
        reached = {
            host.name: found
            for host in self.running()
            if (found := self.nodes.answering(host, tried))
        }
        if reached:
            raise RefusedError(
                f"the clone {self.desired.zone} has no fence: production answers",
                details=[f"{name} reaches {_listed(found)}" for name, found in reached.items()],
                resolution="Keep its subnet apart from production's servers and hosts "
                "(clones.fence: platform does), then make it anew (`onebaton clone refresh`), or "
                "give it up (`onebaton clone destroy`).",
            )
        self.watch.since(begin, f"fence proved ({len(tried)} places of production tried)")

    def exists(self) -> bool:
        """Whether all nodes run that the clone was made with."""
        there = {n.spec for n in self.ctx.platform.nodes() if n.state is NodeState.RUNNING}
        return there.issuperset(self.specs)

    def running(self) -> tuple[SshTarget, ...]:
        nodes = self.ctx.platform.nodes()
        return tuple(node.host for node in nodes if node.state is NodeState.RUNNING)

    @property
    def first(self) -> SshTarget:
        """The node with the copy; StepFailedError if a node of the clone is gone."""
        there = {node.spec: node.host for node in self.ctx.platform.nodes()}
        missing = [spec.name for spec in self.specs if spec not in there]
        if missing:
            raise StepFailedError(
                f"nodes of the clone are gone: {', '.join(missing)}",
                resolution=f"Run it again: {self.again}",
            )
        return there[self.specs[0]]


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


def _listed(found: Sequence[Place]) -> str:
    shown = ", ".join(map(str, found[:6]))
    return shown if len(found) <= 6 else f"{shown} and {len(found) - 6} more"
