"""What a ``cluster.yaml`` may say, one class a section.

The text below a setting describes it to operators, in their first ``cluster.yaml`` and in the JSON
Schema; a section is described by its class. Secrets are never in the file: a :class:`SecretSource`
says where one is. :mod:`onebaton.config.load` reads the file, and checks settings that do not go
together.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import Annotated, Any, Literal, Self
from zoneinfo import ZoneInfo

from pydantic import AfterValidator, Field, ValidationInfo, field_validator

from onebaton.config.inventory import InventoryConfig, VerifyConfig
from onebaton.config.types import (
    Address,
    AwsId,
    AwsName,
    AwsOwner,
    BucketPlace,
    DatabaseName,
    DatabaseUser,
    DeviceName,
    Duration,
    ExistingFile,
    ExistingFolder,
    HookWord,
    InstanceType,
    Interface,
    Many,
    Name,
    Package,
    Port,
    Region,
    RepositoryUrl,
    Seconds,
    SecretSource,
    Section,
    ServiceUrl,
    Some,
    StatePlace,
    Subnet,
    TagKey,
    Text,
    UserName,
    Version,
    Volume,
    ZoneSize,
    absolute,
    files_are_here,
    require_file,
)
from onebaton.model import Vip


class VipConfig(Section):
    """The zone's virtual IP, through which onebaton talks to it."""

    address: Interface
    """The address with its prefix, e.g. 10.0.0.100/24."""
    interface: DeviceName = "eth0"
    """The nodes' network interface that carries it."""

    def to_model(self) -> Vip:
        return Vip(str(self.address.ip), self.address.network.prefixlen, self.interface)


class Credentials(Section):
    """How onebaton logs in to oned."""

    user: UserName = "oneadmin"
    """OpenNebula user that onebaton logs in as."""
    password: SecretSource
    """Where this user's password comes from."""


class ZoneConfig(Section):
    """The OpenNebula zone."""

    name: Name
    """The zone's name. It is part of the names of nodes and images."""
    id: int = Field(default=0, ge=0)
    """The zone's id in OpenNebula."""
    size: ZoneSize = 3
    """Number of servers."""
    vip: VipConfig
    more_vips: Many[VipConfig] = ()
    """Further virtual IPs of the leader, e.g. [{address: 10.1.0.100/24, interface: eth1}]."""
    hook: Many[HookWord] = ()
    """Your own program by which a leader takes the virtual IPs and a follower gives them up:
    absolute or below /var/lib/one/remotes/hooks, then further arguments. It is called like the
    vendor's raft/vip.sh, which is used if this is left out, and they follow what that takes."""
    monitor_address: Address | None = None
    """Address to which hypervisors send their monitoring. If left out, that of zone.vip."""
    credentials: Credentials
    port: Port = 2633
    """Port of oned's XML-RPC API."""

    @property
    def vips(self) -> tuple[Vip, ...]:
        """All virtual IPs; the first is the one that onebaton uses."""
        return tuple(vip.to_model() for vip in (self.vip, *self.more_vips))

    @property
    def monitored_at(self) -> str:
        """MONITOR_ADDRESS of ``monitord.conf``."""
        return str(self.monitor_address or self.vip.address.ip)

    @field_validator("size", mode="before")
    @classmethod
    def _odd(cls, value: object) -> object:
        if isinstance(value, int) and not isinstance(value, bool) and value > 0 and not value % 2:
            raise ValueError(
                f"{value} servers survive no more failures than {value - 1}: a Raft zone needs "
                "an odd number (1, 3, 5, 7 or 9)"
            )
        return value


#: How an OpenPGP public key begins: as text, or as the packet of a key (RFC 9580, 4.2).
_PUBLIC_KEY = (b"-----BEGIN PGP PUBLIC KEY BLOCK-----", b"\x98", b"\x99", b"\x9a", b"\xc6")


class RepositoryConfig(Section):
    """Where the OpenNebula packages come from."""

    url: RepositoryUrl
    """Web address or local folder of a Debian package repository."""
    suite: Text = "./"
    """The suite, e.g. stable; ./ if the repository is flat."""
    components: Many[str] = ()
    """Components of the suite; none if the repository is flat."""
    key: ExistingFile | None = None
    """The repository's public key; required unless the repository is a local folder."""
    login: SecretSource | None = None
    """Where the repository's login comes from, as USER:PASSWORD. The vendor's Enterprise repository
    needs one. It is used during the bake only, and is not in the image."""

    @field_validator("key")
    @classmethod
    def _public_key(cls, value: Path | None, info: ValidationInfo) -> Path | None:
        here = value is not None and files_are_here(info)
        if value is not None and here and not value.read_bytes().lstrip().startswith(_PUBLIC_KEY):
            raise ValueError(f"{value} holds no public key of OpenPGP")
        return value


class ImageConfig(Section):
    """What is baked."""

    version: Version
    """OpenNebula version, e.g. 6.10.0."""
    channel: Name | None = None
    """Use the image that was promoted to this channel. If left out, the newest one of the
    version."""
    repository: RepositoryConfig
    packages: Some[Package] = ("opennebula",)
    """Packages to install. The services of opennebula-flow, -gate, -form, -ks, -fireedge and
    -sunstone are enabled if their packages are listed here. opennebula-migration is always
    installed if the repository has it."""
    base: Text = "mmdebstrap:bookworm"
    """mmdebstrap:SUITE bootstraps a base from Debian's packages; anything else is the name of a
    container image. On aws, use platform.source_ami instead."""
    scripts: Many[ExistingFile] = ()
    """Additional provisioning scripts, run in this order at the end of the bake."""


class PodmanConfig(Section):
    """Nodes are system containers on this machine."""

    kind: Literal["podman"] = "podman"
    """The platform: podman, aws, kvm or module."""
    memory_mib: int = Field(default=1024, ge=256)
    """Memory of a node, in MiB."""
    volumes: Many[Volume] = ()
    """Directories of this machine that all nodes share, each as DIRECTORY:MOUNT_POINT. Containers
    cannot mount network file systems. Clones do not get them."""


class AwsSubnet(Section):
    """A subnet of a VPC."""

    id: AwsId
    """The subnet's id, e.g. subnet-0a1b2c3d."""
    cidr: Subnet
    """The subnet's range. Nodes with addresses in it are placed there."""


class AwsSource(Section):
    """The AMI that images are baked on: the newest one that matches."""

    owner: AwsOwner = "136693071363"
    """Account that publishes it: its number, self or amazon. Debian's is 136693071363."""
    name: Text = "debian-12-amd64-*"
    """Pattern of its name; * stands for anything."""
    user: UserName = "admin"
    """The user in it that may use sudo. Debian's is admin."""


class AwsVolumes(Section):
    """Disks of a new node: gp3, always encrypted."""

    root_gib: int = Field(default=16, ge=8, le=16384)
    """Size of the system disk, in GiB."""
    data_gib: int = Field(default=50, ge=8, le=16384)
    """Size of the disk with MariaDB's data, in GiB."""
    kms_key_id: Text | None = None
    """ARN of the key that encrypts them. If left out, the account's default key for EBS."""


class AwsAccess(Section):
    """Address ranges that may reach the nodes. The nodes of the zone always reach each other."""

    operators: Some[Subnet]
    """Machines that run onebaton: they reach ssh and the API of each node."""
    clients: Many[Subnet] = ()
    """Clients of the zone: they reach the API (XML-RPC and gRPC), the services in image.packages,
    and inventory.declared.ports."""
    hypervisors: Many[Subnet] = ()
    """Hypervisors: they send monitoring data to the nodes, and log in to them over ssh."""


class AwsAddress(Section):
    """How the leader gets the zone's address, `zone.vip.address`."""

    via: Literal["secondary-private-ip", "elastic-ip"] = "secondary-private-ip"
    """secondary-private-ip: a private address, for nodes in one subnet. elastic-ip: an Elastic IP,
    for nodes in several subnets; zone.vip.address is this address with /32."""
    allocation_id: AwsId | None = None
    """The Elastic IP's allocation, e.g. eipalloc-0a1b2c3d."""


class AwsClones(Section):
    """Where clones are: apart from everything of the zone that they are copies of."""

    vpc_id: AwsId
    """The VPC for clones. It must not be the zone's, nor have a route or a peering to it."""
    subnets: Some[AwsSubnet]
    """Subnets of this VPC, one for each of clones.subnets."""
    endpoints: Some[Subnet]
    """Address ranges of the VPC's endpoints, at least EC2's. Besides each other, a clone's machines
    reach only these, on port 443."""
    instance_profile: AwsName | None = None
    """Instance profile of clones' nodes; if left out, one is made for each clone. It must not be
    the zone's, which may move the zone's address."""


class AwsTimeouts(Section):
    """Deadlines of requests to AWS, in seconds."""

    call_s: Seconds = 30.0
    """Deadline of one request with all its retries, in seconds."""
    apply_s: Seconds = 900.0
    """Deadline of Terraform's changes to the nodes, in seconds."""
    trial_s: Seconds = 300.0
    """Deadline of an image's trial boot, in seconds."""


class AwsConfig(Section):
    """Nodes are EC2 instances in one VPC.

    Keys come from the usual AWS places: environment, profile, the machine's role.
    """

    kind: Literal["aws"]
    """The platform: podman, aws, kvm or module."""
    region: Region
    """The VPC's region, e.g. eu-central-1."""
    endpoint_url: ServiceUrl | None = None
    """Address of another service that has the API of EC2, IAM and STS. If left out, AWS."""
    vpc_id: AwsId
    """The VPC, e.g. vpc-0a1b2c3d."""
    subnets: Some[AwsSubnet]
    """Subnets of the VPC within network.subnet, in one or more availability zones. A node is placed
    in the subnet that its address belongs to."""
    instance_type: InstanceType = "m6i.large"
    """Type of new nodes. It must have the architecture of the source AMI and be built on Nitro:
    only those types show their console, with the ssh host key, at once."""
    key_pair: AwsName | None = None
    """EC2 key pair of new nodes. None is needed: ssh.key can log in anyway."""
    source_ami: AwsSource = AwsSource()
    volumes: AwsVolumes = AwsVolumes()
    access: AwsAccess
    address: AwsAddress = AwsAddress()
    instance_profile: AwsName | None = None
    """Instance profile of the nodes: it lets the leader take the zone's address. If left out, one
    is made that allows only this."""
    permissions_boundary: AwsName | None = None
    """ARN of the policy that bounds each role made for nodes. docs/aws-policy.json allows none to
    be made without it."""
    clones: AwsClones | None = None
    """Where clones are; required with the section clones."""
    tags: dict[TagKey, str] = Field(default={})
    """Additional tags for everything that is made."""
    timeouts: AwsTimeouts = AwsTimeouts()


class ModuleConfig(Section):
    """Nodes are made by your own Terraform module. docs/platforms.md has its contract."""

    kind: Literal["module"]
    """The platform: podman, aws, kvm or module."""
    module: ExistingFolder
    """The module's folder."""
    settings: dict[str, Any] = Field(default={})
    """What the module is given as its variable `settings`. No secrets: providers find theirs in the
    environment."""
    inventory: Many[Text] = ()
    """Program with its arguments, run in the module's folder, that prints a line for each machine
    of the zone: the node's name, its instance, and running or stopped. It is given the zone's name.
    If left out, Terraform's provider is asked, which takes longer."""
    host_key: Many[Text] = ()
    """Program that is given an instance and prints the machine's public ssh host key. If left out,
    the key that a machine shows first is remembered."""
    apply_s: Seconds = 1800.0
    """Deadline of Terraform's changes to the nodes, in seconds."""
    inventory_s: Seconds = 60.0
    """Deadline of these two programs, in seconds."""


class KvmConfig(Section):
    """Nodes are virtual machines of libvirt, on one or more hosts."""

    kind: Literal["kvm"]
    """The platform: podman, aws, kvm or module."""
    hosts: Some[Text]
    """libvirt's addresses of the hosts, e.g. qemu:///system or qemu+ssh://root@kvm1/system. The
    nodes of a generation are put on different ones."""
    bridge: DeviceName | None = None
    """Bridge of the hosts that the nodes are connected to."""
    network: Text = "default"
    """libvirt's network that they are connected to if there is no bridge."""
    pool: Text = "default"
    """libvirt's storage pool for their disks: a folder."""
    memory_mib: int = Field(default=4096, ge=1024)
    """Memory of a node, in MiB."""
    vcpus: int = Field(default=2, ge=1)
    """Number of processors of a node."""
    disk_gib: int = Field(default=40, ge=8)
    """Size of a node's disk, in GiB."""
    emulated: bool = False
    """Emulate the processor, which is slow: for trying it on hosts without KVM."""
    apply_s: Seconds = 1800.0
    """Deadline of changes to the nodes, in seconds."""


#: What ``platform`` may be; ``kind`` tells which.
PlatformConfig = PodmanConfig | AwsConfig | KvmConfig | ModuleConfig


class GenerationsConfig(Section):
    """Addresses for two generations: while one serves, the other is free for the next."""

    a: Many[Address]
    """Addresses of the nodes of generation a: at least one for each server."""
    b: Many[Address]
    """Addresses of generation b: while a serves, they are free for the next nodes."""


class NetworkConfig(Section):
    """Addresses of the nodes."""

    subnet: Subnet
    """The subnet of all nodes and of the virtual IP."""
    gateway: Address | None = None
    """Gateway of nodes that are virtual machines. If left out, the first address of the subnet."""
    nameservers: Many[Address] = ()
    """Name servers of nodes that are virtual machines."""
    generations: GenerationsConfig


class SshConfig(Section):
    """How nodes are reached."""

    user: UserName = "root"
    """User on the nodes."""
    port: Port = 22
    """Port of sshd on the nodes."""
    key: ExistingFile
    """Private key. Its public half is beside it (.pub)."""
    connect_timeout_s: Seconds = 5.0
    """Deadline of one attempt to connect, in seconds."""

    @field_validator("key")
    @classmethod
    def _public_half(cls, value: Path, info: ValidationInfo) -> Path:
        if files_are_here(info):
            require_file(value.with_name(f"{value.name}.pub"))
        return value


class DatabaseConfig(Section):
    """MariaDB on each node."""

    name: DatabaseName = "opennebula"
    """Name of the database."""
    user: DatabaseUser = "oneadmin"
    """MariaDB user that oned logs in as."""
    password: SecretSource | None = None
    """Where this user's password comes from. If left out, each node makes up its own."""


class OnedConfig(Section):
    """Settings of oned.conf that servers of a zone share (times in milliseconds)."""

    election_timeout_ms: int = Field(default=5000, ge=1000)
    """ELECTION_TIMEOUT_MS"""
    broadcast_timeout_ms: int = Field(default=500, ge=50)
    """BROADCAST_TIMEOUT_MS"""
    xmlrpc_timeout_ms: int = Field(default=1000, ge=100)
    """XMLRPC_TIMEOUT_MS"""
    log_retention: int = Field(default=250000, ge=1000)
    """LOG_RETENTION, in records"""
    limit_purge: int = Field(default=100000, ge=100)
    """LIMIT_PURGE, in records"""


class Timeouts(Section):
    """Deadlines of a rollout's steps, in seconds."""

    boot_s: Seconds = 120.0
    """From creating a node until it is ready."""
    seed_s: Seconds = 1800.0
    """Copying the database to new nodes."""
    start_s: Seconds = 300.0
    """From starting oned to its first answer."""
    catch_up_s: Seconds = 300.0
    """Until a new server is level with the leader."""
    stop_s: Seconds = 240.0
    """Stopping oned without killing it."""
    election_s: Seconds = 60.0
    """Until another server leads."""


class Gates(Section):
    """What a rollout requires before it goes on."""

    max_lag_records: int = Field(default=50, ge=0)
    """How many log records a healthy follower may be behind the leader."""
    caught_up_in_a_row: int = Field(default=3, ge=1, le=100)
    """How many times in a row a new server must be seen level with the leader."""
    log_window_share: float = Field(default=0.5, gt=0, le=1)
    """Share of oned.log_retention that may be written while new nodes are seeded, at the rate of
    writes that was observed."""


class ProbeConfig(Section):
    """Requests that measure, during a rollout, how long the zone does not answer."""

    enabled: bool = True
    """Send these requests."""
    rate_hz: float = Field(default=10.0, gt=0, le=100)
    """Reads per second through the virtual IP and each server, and writes through the virtual
    IP. Outside of the hand-over and the cut, a fifth of them is sent while all are answered."""
    member_write_rate_hz: float = Field(default=1.0, gt=0, le=100)
    """Writes per second through each server. Each write is a log record on all servers."""
    timeout_s: Seconds = 2.0
    """Deadline of one request, in seconds."""


class HypervisorsConfig(Section):
    """OpenNebula's drivers on the hypervisors, which belong to its release."""

    sync: bool = False
    """Update them at the end of a rollout, as `onehost sync` does. A hypervisor that cannot be
    updated is reported, and does not make the rollout fail."""
    wave: int = Field(default=15, ge=1, le=1000)
    """How many hypervisors are updated at a time."""
    timeout_s: Seconds = 300.0
    """Deadline of updating these, in seconds."""


#: How a change of the database schema is carried out.
Cut = Literal["auto", "stand-by", "plain"]


class RolloutConfig(Section):
    """How a generation is replaced."""

    strategy: Literal["surge", "one-by-one", "swap"] = "surge"
    """surge: all new nodes at once. one-by-one: at most one node more than the zone has servers.
    swap: each new node takes over its predecessor's address, name and server id; meanwhile the zone
    has one healthy server less."""
    steered_election_timeout_ms: int = Field(default=1000, ge=1000, le=60000)
    """ELECTION_TIMEOUT_MS of the node that should lead next: at least twice
    oned.broadcast_timeout_ms, and below oned.election_timeout_ms."""
    cut: Cut = "auto"
    """How a change of the database schema is carried out. stand-by: the next release already runs
    on a copy that was migrated ahead. plain: the database is migrated while no server runs. auto:
    stand-by if the rehearsal proved it, else plain."""
    max_outage_s: Seconds = 900.0
    """Longest time without writes that a cut-over may take, in seconds. A cut-over whose forecast
    is longer is refused. One that takes longer is undone, by the old servers themselves if onebaton
    died."""
    rehearsal_max_age_days: float = Field(default=7.0, gt=0, le=365)
    """How old the rehearsal that a cut-over relies on may be, in days."""
    timeouts: Timeouts = Timeouts()
    gates: Gates = Gates()
    probe: ProbeConfig = ProbeConfig()
    hypervisors: HypervisorsConfig = HypervisorsConfig()


class PlansConfig(Section):
    """Plans that are reviewed before they are carried out (`plan --out`, `rollout --plan`)."""

    max_age_hours: float = Field(default=24.0, gt=0, le=24 * 30)
    """How long after a plan was made a rollout may begin with it, in hours."""
    public_keys: Many[ExistingFile] = ()
    """Ed25519 public keys (PEM files) of the people who may sign plans."""
    require_signature: bool = False
    """Carry out only plans that one of these keys signed: `rollout` then needs --plan."""


#: As ``datetime.weekday`` counts them.
DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_DAY = f"(?:{'|'.join(DAYS)})"
_WINDOW = re.compile(
    rf"(?P<days>daily|{_DAY}(?:-{_DAY})?(?:,{_DAY}(?:-{_DAY})?)*)"
    r" (?P<begin>\d\d:\d\d)-(?P<end>\d\d:\d\d) (?P<zone>[A-Za-z0-9_+/-]+)"
)


@dataclass(frozen=True, slots=True)
class Window:
    """A time on certain days in which something may be done.

    :param days: on which it begins; 0 is Monday.
    :param end: on the next day if it is not after ``begin``.
    """

    text: str
    days: frozenset[int]
    begin: time
    end: time
    zone: ZoneInfo

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read ``Sat 02:00-05:00 Europe/Berlin``; anything else raises ValueError."""
        found = _WINDOW.fullmatch(text.strip())
        if found is None:
            raise ValueError(
                'must be days, times and a time zone, such as "Sat 02:00-05:00 Europe/Berlin"'
            )
        return cls(
            text.strip(),
            frozenset(_days(found["days"])),
            _time(found["begin"]),
            _time("00:00" if found["end"] == "24:00" else found["end"]),
            _zone(found["zone"]),
        )

    def is_open(self, at: float) -> bool:
        """Whether it is open at a time, in seconds since the epoch."""
        return any(begin <= at < end for begin, end in self._around(at))

    def opens_next(self, at: float) -> float:
        """When it opens next after a time at which it is shut, in seconds since the epoch."""
        return min(begin for begin, _ in self._around(at) if begin > at)

    def _around(self, at: float) -> Iterator[tuple[float, float]]:
        """Begins and ends from the day before until a week later, so at least one lies ahead.

        The wall clock counts: a window in the night in which clocks change is an hour longer or
        shorter.
        """
        today = datetime.fromtimestamp(at, self.zone).date()
        for offset in range(-1, 9):
            day = today + timedelta(days=offset)
            if day.weekday() in self.days:
                last = day if self.begin < self.end else day + timedelta(days=1)
                begin = datetime.combine(day, self.begin, self.zone)
                end = datetime.combine(last, self.end, self.zone)
                yield begin.timestamp(), end.timestamp()


def _days(text: str) -> Iterator[int]:
    if text == "daily":
        yield from range(7)
        return
    for part in text.split(","):
        first, _, last = part.partition("-")
        begin, end = DAYS.index(first), DAYS.index(last or first)
        # "Fri-Mon" passes the end of the week.
        yield from ((begin + step) % 7 for step in range((end - begin) % 7 + 1))


def _time(text: str) -> time:
    try:
        return time.fromisoformat(text)
    except ValueError:
        raise ValueError(f"{text} is no time of the day, such as 02:00") from None


def _zone(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name)
    except (ValueError, OSError, KeyError):  # ZoneInfoNotFoundError is a KeyError
        raise ValueError(
            f"{name} is no time zone known here, such as Europe/Berlin or UTC"
        ) from None


#: Stages of a rollout, in their order. A roll has provisioned, joined, handed-over and retired; a
#: cut-over has provisioned, prepared, held, cut and joined.
Stage = Literal["provisioned", "prepared", "held", "cut", "joined", "handed-over", "retired"]

#: Stages after which a rollout may wait. Not after the cut: the zone is one server then.
SoakStage = Literal["provisioned", "prepared", "held", "joined", "handed-over", "retired"]

#: What is sent to the webhook of a rollout.
Event = Literal["begun", "stage", "waiting", "finished", "failed"]

EVENTS: tuple[Event, ...] = ("begun", "stage", "waiting", "finished", "failed")


def _window(text: str) -> str:
    Window.parse(text)
    return text


class HooksConfig(Section):
    """Programs that are run between stages, without a shell. If one ends with another status than
    0, the rollout stops there."""

    before: dict[Stage, Some[Text]] = Field(default={})
    """Program with its arguments to run before a stage, e.g. {cut: [/usr/local/bin/page, begin]}.
    Its environment has ONEBATON_STAGE, ONEBATON_ZONE and more."""
    after: dict[Stage, Some[Text]] = Field(default={})
    """Program with its arguments to run after a stage."""
    timeout_s: Seconds = 300.0
    """Deadline of one program, in seconds."""


class StagesConfig(Section):
    """Where a rollout waits, and for what. Stages of a roll: provisioned, joined, handed-over,
    retired. Stages of a cut-over: provisioned, prepared, held, cut, joined."""

    approve: Many[Stage] = ()
    """Stages that need an approval: before each of them a rollout ends with status 3, and `onebaton
    continue` approves the stage and goes on. The joins after a cut need none."""
    soak_s: dict[SoakStage, Seconds] = Field(default={})
    """How long the zone is watched after a stage, in seconds, e.g. {joined: 600}. If it is
    unhealthy once, the rollout stops."""
    windows: Many[Annotated[str, AfterValidator(_window)]] = ()
    """When the leader may change, e.g. ["Sat 02:00-05:00 Europe/Berlin", "Mon-Fri 22:00-01:00
    UTC"]; at any time if there is none."""
    interrupt_after_s: Seconds | None = None
    """A change of the leader kills running operations on virtual machines and images (copies,
    migrations), so a rollout waits until none runs. After this many seconds it goes on anyway. If
    left out, it waits for 10 minutes, then ends with status 3 until `onebaton continue`."""
    hooks: HooksConfig = HooksConfig()

    @property
    def opened(self) -> tuple[Window, ...]:
        return tuple(map(Window.parse, self.windows))


class NotifyConfig(Section):
    """A webhook that is told how a rollout goes."""

    url: SecretSource | None = None
    """Where the webhook's address comes from. JSON is posted to it."""
    events: Many[Event] = EVENTS
    """Events that are sent."""
    timeout_s: Seconds = 5.0
    """Deadline of one attempt, in seconds."""
    attempts: int = Field(default=3, ge=1, le=10)
    """How many attempts are made to send an event."""


class S3Config(Section):
    """The object store, if `state` or `seed.bucket` is in one. Its bucket should be versioned."""

    endpoint_url: ServiceUrl | None = None
    """Address of an S3-compatible service (MinIO, Ceph, ...). If left out, AWS. Keys come from the
    usual AWS places: environment, profile, the machine's role."""
    region: Region | None = None
    """The bucket's region. If left out, that of the AWS settings."""
    encryption: Literal["AES256", "aws:kms", "bucket"] = "AES256"
    """Server-side encryption of each write; bucket: as the bucket itself is configured."""
    kms_key_id: Text | None = None
    """Key for aws:kms. If left out, the account's default key."""
    timeout_s: Seconds = 30.0
    """Deadline of one read or write with all its retries, in seconds."""


class SeedConfig(Section):
    """How the database gets from one node to others."""

    via: Literal["ssh", "s3"] = "ssh"
    """ssh: through this machine. s3: in encrypted parts through an object store, for large
    databases and distant nodes; the parts are removed afterwards."""
    bucket: BucketPlace | None = None
    """s3://BUCKET/PREFIX for the parts, used by this cluster only. If left out, that of the
    state."""


class SecretsConfig(Section):
    """How secrets are read from AWS (`ssm` and `secretsmanager`)."""

    region: Region | None = None
    """Region of the secrets. If left out, that of the AWS settings."""
    endpoint_url: ServiceUrl | None = None
    """Address of another service that has the same API. If left out, AWS."""
    timeout_s: Seconds = 20.0
    """Deadline of reading one secret with all retries, in seconds."""


#: Who keeps a clone's network apart from production.
Fence = Literal["platform", "own"]


class ClonesConfig(Section):
    """Fenced copies of the zone, to try things on (`onebaton clone NAME`)."""

    subnets: Some[Subnet]
    """Subnets for clones: each clone takes the first that is free. A /28 is enough for a clone of
    three servers."""
    size: ZoneSize = 1
    """Number of servers of a clone."""
    ttl: Duration = "3d"
    """How long a clone is kept (90m, 12h, 3d, 1w): after that, `onebaton clone destroy --expired`
    destroys it."""
    scrub: ExistingFile | None = None
    """File with rules that remove user data from a clone (names, e-mails, contexts)."""
    copy_mib_s: float = Field(default=8.0, gt=0, le=10_000, strict=False)
    """How fast production's database is read, in MiB per second at most, so that clients do not
    notice."""
    fence: Fence = "platform"
    """platform: the platform gives each clone a network without a way out. own: you keep the
    subnets apart yourself. Both are tested before a clone starts."""


class KeepConfig(Section):
    """Which backups `onebaton backup prune` keeps."""

    daily: int = Field(default=7, ge=1)
    """The newest one of each of so many days that have one."""
    weekly: int = Field(default=4, ge=0)
    """The same for weeks."""
    monthly: int = Field(default=0, ge=0)
    """The same for months."""


class BackupConfig(Section):
    """Backups of the zone (`onebaton backup`), in a repository of restic."""

    repository: Text
    """Where they are kept, as restic names it: a folder, s3:https://HOST/BUCKET/PREFIX,
    sftp:USER@HOST:/FOLDER and others. It should be on no machine of the zone."""
    password: SecretSource
    """Where the password comes from that encrypts them. Without it no backup can be read: keep it
    in another place than they are."""
    keep: KeepConfig = KeepConfig()
    copy_mib_s: float = Field(default=8.0, gt=0, le=10_000, strict=False)
    """How fast the database is read, in MiB per second at most, so that clients do not notice."""


class CloneConfig(Section):
    """What `onebaton clone` writes into a clone's own file: that it is one, and of what."""

    name: Name
    """The clone's name."""
    of: Name
    """The zone that it is a copy of."""
    images: StatePlace
    """The state of that zone, which holds the image catalogue."""
    fence: Fence
    """Who keeps its network apart, as in `clones.fence`."""
    apart_from: Many[Subnet] = ()
    """Address ranges of that zone and its hypervisors, to which the clone's network has no
    route."""
    reaches: Many[Subnet] = ()
    """Address ranges that its machines may reach besides each other, on port 443 (aws)."""


#: Settings of earlier releases, each with why it is not needed. They are accepted with a warning.
RETIRED_SETTINGS = {
    "rollout.gates.expected_seed_s": "the time of a seed is estimated from the database's size",
}
#: Defaults of earlier releases that were raised since. A plan that was made with one stays valid.
RAISED_DEFAULTS = {"rollout.timeouts.start_s": (60.0, Timeouts().start_s)}

#: Folder of the state, and of what stays on this machine if the state does not.
DEFAULT_STATE = ".onebaton"


class ClusterConfig(Section):
    """A whole ``cluster.yaml``."""

    zone: ZoneConfig
    image: ImageConfig
    platform: PlatformConfig = Field(discriminator="kind")
    """Where nodes run."""
    network: NetworkConfig
    ssh: SshConfig
    database: DatabaseConfig = DatabaseConfig()
    oned: OnedConfig = OnedConfig()
    inventory: InventoryConfig | None = None
    """The fate of everything that the front-ends have and a fresh image lacks. `onebaton adopt` and
    `onebaton inventory` propose it."""
    verify: VerifyConfig | None = None
    """The checks of the cloud after a rollout or a restore, and of `onebaton verify`."""
    rollout: RolloutConfig = RolloutConfig()
    plans: PlansConfig = PlansConfig()
    stages: StagesConfig = StagesConfig()
    notify: NotifyConfig = NotifyConfig()
    terraform: Text = "terraform"
    """Program that makes and destroys nodes: terraform, or one that speaks its language, such as
    tofu."""
    state: StatePlace = DEFAULT_STATE
    """Where the journal, the lock, the image catalogue, rehearsals, reports and the record of a
    cut-over are kept: a folder, or s3://BUCKET/PREFIX if several machines share it."""
    local: Text | None = None
    """Folder for what stays on this machine: known ssh host keys, and work folders of podman,
    Terraform and the bake. If left out, the folder of the state; .onebaton if the state is in
    S3."""
    s3: S3Config = S3Config()
    seed: SeedConfig = SeedConfig()
    secrets: SecretsConfig = SecretsConfig()
    clones: ClonesConfig | None = None
    """Fenced copies of the zone, to try things on (`onebaton clone NAME`)."""
    backup: BackupConfig | None = None
    """Backups of the zone (`onebaton backup`), in a repository of restic."""
    clone: CloneConfig | None = None
    """Written by `onebaton clone`: this zone is a copy of another."""

    @field_validator("platform", mode="before")
    @classmethod
    def _which_platform(cls, value: object) -> object:
        # Pydantic wants the tag of a union to be there.
        if isinstance(value, Mapping) and "kind" not in value:
            return {"kind": PodmanConfig.model_fields["kind"].default, **value}
        return value

    @field_validator("local")
    @classmethod
    def _local_folder(cls, value: str | None, info: ValidationInfo) -> str | None:
        # `data` lacks a state that is wrong; then this value is not used either.
        if value is None and "://" in info.data.get("state", ""):
            value = DEFAULT_STATE
        return value if value is None else absolute(value, info)

    @property
    def fates(self) -> InventoryConfig:
        """The section ``inventory``; an empty one if the file has none."""
        return self.inventory or InventoryConfig()

    @property
    def seed_place(self) -> str:
        """The bucket and prefix that seeds pass through, where ``seed.via`` is s3."""
        return self.seed.bucket or self.state

    @property
    def local_directory(self) -> Path:
        return Path(self.local or self.state)
