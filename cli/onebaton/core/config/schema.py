"""The sections and settings of ``cluster.yaml``.

The docstrings of settings and sections are shown to operators, in ``init --full`` and in the JSON
Schema. Secrets are never in the file: a :class:`SecretSource` names their source.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any, Literal, Self, TypeVar
from zoneinfo import ZoneInfo

from pydantic import AfterValidator, Field, ValidationInfo, field_validator, model_validator

from onebaton.core.config.aws import AwsConfig, AwsSource
from onebaton.core.config.distributions import Distribution, named_by_base
from onebaton.core.config.hypervisors import HostUpgradeConfig
from onebaton.core.config.inventory import InventoryConfig, VerifyConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.monitoring import MonitoringConfig
from onebaton.core.config.overlay import OverlayConfig
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.provisioners import ProvisionerConfig
from onebaton.core.config.registry import RegistryConfig
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.ssh_key import read_public_key
from onebaton.core.config.types import (
    Address,
    BucketPlace,
    DatabaseName,
    DatabaseUser,
    DeviceName,
    Duration,
    ExistingFile,
    ExistingFolder,
    HookWord,
    HostName,
    Interface,
    Many,
    Name,
    Package,
    Port,
    Region,
    ResticPlace,
    Seconds,
    SecretSource,
    Section,
    ServiceUrl,
    Some,
    StatePlace,
    Subnet,
    Text,
    UserName,
    Version,
    XmlRpcUrl,
    ZoneSize,
    absolute,
    files_are_here,
)
from onebaton.core.errors import ConfigError
from onebaton.core.model.zone import Vip

S = TypeVar("S", bound=Section)


class VipConfig(Section):
    """The zone's virtual IP, which onebaton connects to."""

    address: Interface
    """The address with its prefix, e.g. 10.0.0.100/24."""
    interface: DeviceName = "eth0"
    """The network interface that carries it on the nodes."""

    def to_model(self) -> Vip:
        return Vip(str(self.address.ip), self.address.network.prefixlen, self.interface)


class Credentials(Section):
    """How onebaton logs in to oned."""

    user: UserName = "oneadmin"
    """OpenNebula user that onebaton logs in as."""
    password: SecretSource
    """Source of this user's password, or of a copy of one_auth (USER:PASSWORD). If the password
    itself begins with the user's name and a colon, use the second form."""


class FederationConfig(Section):
    """The zone's place in a federation."""

    role: Literal["master", "slave"]
    """MODE of oned.conf."""
    master: XmlRpcUrl | None = None
    """MASTER_ONED of oned.conf, e.g. http://10.0.0.100:2633/RPC2. A slave needs it."""

    @model_validator(mode="after")
    def _slave_has_master(self) -> Self:
        if self.role == "slave" and self.master is None:
            raise ValueError("a slave needs `master`, the XML-RPC endpoint of the master zone")
        return self


class ZoneConfig(Section):
    """The OpenNebula zone."""

    name: Name
    """The zone's name, used in node and image names."""
    id: int = Field(default=0, ge=0)
    """The zone's id in OpenNebula."""
    size: ZoneSize = 3
    """Number of servers."""
    vip: VipConfig
    more_vips: Many[VipConfig] = ()
    """Further virtual IPs of the leader, e.g. [{address: 10.1.0.100/24, interface: eth1}]."""
    hook: Many[HookWord] = ()
    """Your own Raft hook that moves the virtual IPs (absolute, or below
    /var/lib/one/remotes/hooks), and extra arguments to follow those of the vendor's raft/vip.sh.
    Default: raft/vip.sh."""
    monitor_address: Address | None = None
    """Address to which hypervisors send monitoring data. Default: zone.vip."""
    single_server: Address | None = None
    """Own address of an adopted single front-end, which runs without Raft and is in no server
    list. Remove it after `onebaton finalize`."""
    federation: FederationConfig | None = None
    """Only for a zone of a federation (docs/federation.md)."""
    credentials: Credentials
    port: Port = 2633
    """Port of oned's XML-RPC API."""

    @property
    def vips(self) -> tuple[Vip, ...]:
        """All virtual IPs; the first is the one that onebaton uses."""
        return tuple(vip.to_model() for vip in (self.vip, *self.more_vips))

    @property
    def role(self) -> str:
        return self.federation.role if self.federation is not None else "standalone"

    @property
    def master_endpoint(self) -> str:
        return (self.federation.master or "") if self.federation is not None else ""

    @property
    def solo_address(self) -> str:
        return str(self.single_server or "")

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


class ImageConfig(Section):
    """The image to bake."""

    version: Version
    """OpenNebula version, e.g. 6.10.0."""
    channel: Name | None = None
    """Use the image promoted to this channel. Default: the image that cluster.lock names, or else
    the newest of the version."""
    repository: RepositoryConfig
    packages: Some[Package] = ("opennebula",)
    """Packages to install. Listing opennebula-flow, -gate, -form, -ks, -fireedge or -sunstone
    enables its service. opennebula-migration is always installed if available."""
    base: Text = "mmdebstrap:bookworm"
    """The operating system: mmdebstrap:trixie (Debian 13), mmdebstrap:bookworm (Debian 12),
    mmdebstrap:noble (Ubuntu 24.04, untested), or a container image. Default: the system that the
    repository names (.../Debian/13), otherwise Debian 12. On aws, use platform.source_ami."""
    scripts: Many[ExistingFile] = ()
    """Additional provisioning scripts, run in this order at the end of the bake."""
    provisioners: Many[ProvisionerConfig] = ()
    """Your own Packer provisioners, run in this order after the scripts (docs/inventory.md)."""
    registry: RegistryConfig | None = None
    """An OCI registry, to which a bake pushes its image (docs/podman.md)."""

    def distribution_of(self, base: str) -> Distribution:
        """The system of a base or source AMI: by its name, or else that of the repository."""
        return named_by_base(base) or self.repository.distribution

    @model_validator(mode="after")
    def _base_of_repository(self) -> Self:
        if "base" not in self.model_fields_set:
            vars(self)["base"] = self.repository.distribution.base  # it still counts as unset
        return self


class ModuleConfig(Section):
    """Your own Terraform module creates the nodes. docs/platforms.md has its contract."""

    kind: Literal["module"]
    """The platform: podman, aws, kvm or module."""
    module: ExistingFolder
    """The module's directory."""
    settings: dict[str, Any] = Field(default={})
    """The module's variable `settings`. No secrets: providers read theirs from the environment."""
    inventory: Many[Text] = ()
    """Command, run in the module's directory with the zone's name, that prints a line per machine:
    node name, instance, and running or stopped. Default: ask Terraform's provider (slower)."""
    host_key: Many[Text] = ()
    """Command that prints a given instance's public ssh host key. Default: trust on first use."""
    apply_s: Seconds = 1800.0
    """Timeout of Terraform's changes to the nodes, in seconds."""
    inventory_s: Seconds = 60.0
    """Timeout of these two commands, in seconds."""


#: What ``platform`` may be; ``kind`` selects one.
PlatformConfig = PodmanConfig | AwsConfig | KvmConfig | ModuleConfig


class GenerationsConfig(Section):
    """Addresses for two generations: while one serves, the other is free for the next."""

    a: Many[Address]
    """Addresses of generation a: at least one for each server."""
    b: Many[Address]
    """Addresses of generation b: at least one for each server."""


class NetworkConfig(Section):
    """Addresses of the nodes."""

    subnet: Subnet
    """The subnet of all nodes and of the virtual IP."""
    gateway: Address | None = None
    """Gateway of nodes on hosts or of a module. Default: the subnet's first address."""
    nameservers: Many[Address] = ()
    """Name servers of nodes on hosts or of a module. Default on podman: those of the host."""
    generations: GenerationsConfig

    @property
    def gateway_address(self) -> IPv4Address:
        return self.gateway or self.subnet.network_address + 1

    @property
    def places(self) -> dict[str, int]:
        """The position of each address in its generation."""
        return {str(a): i for _, group in self.generations for i, a in enumerate(group)}


class SshConfig(Section):
    """ssh access to the nodes."""

    user: UserName = "root"
    """User on your own machines, and on those of a module: root, or one with sudo."""
    port: Port = 22
    """Port of sshd on the nodes."""
    key: ExistingFile
    """Private key. Its public key is read from the .pub file beside it, or else derived."""
    connect_timeout_s: Seconds = 5.0
    """Timeout of one connection attempt, in seconds."""

    @field_validator("key")
    @classmethod
    def _has_public_key(cls, value: Path, info: ValidationInfo) -> Path:
        if files_are_here(info):
            try:
                read_public_key(value)
            except ConfigError as error:
                raise ValueError(f"{error.message}. {error.resolution}") from None
        return value

    @property
    def public_key(self) -> str:
        return read_public_key(self.key)


class DatabaseConfig(Section):
    """MariaDB on each node."""

    name: DatabaseName = "opennebula"
    """Name of the database."""
    user: DatabaseUser = "oneadmin"
    """MariaDB user that oned logs in as."""
    password: SecretSource | None = None
    """Source of this user's password. Default: each node generates its own."""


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
    """Timeouts of a rollout's steps, in seconds."""

    boot_s: Seconds = 120.0
    """From creating a node until it is ready."""
    seed_s: Seconds = 1800.0
    """Copying the database to new nodes."""
    start_s: Seconds = 300.0
    """From starting oned to its first answer."""
    catch_up_s: Seconds = 300.0
    """Until a new server has caught up with the leader."""
    stop_s: Seconds = 240.0
    """Stopping oned without killing it."""
    election_s: Seconds = 60.0
    """Until another server leads."""


class Gates(Section):
    """Conditions for a rollout to continue."""

    max_lag_records: int = Field(default=50, ge=0)
    """How many log records a healthy follower may be behind the leader."""
    caught_up_in_a_row: int = Field(default=3, ge=1, le=100)
    """How many consecutive checks must find a new server in sync with the leader."""
    log_window_share: float = Field(default=0.5, gt=0, le=1)
    """Share of oned.log_retention that may be written during a seed, at the observed write rate."""


class ProbeConfig(Section):
    """Requests that measure downtime during a rollout."""

    enabled: bool = True
    """Send these requests."""
    rate_hz: float = Field(default=10.0, gt=0, le=100)
    """Reads per second through the virtual IP and each server, and writes through the virtual IP.
    Outside the hand-over and the cut, a fifth is sent while all succeed."""
    member_write_rate_hz: float = Field(default=1.0, gt=0, le=100)
    """Writes per second through each server. Each write is a log record on all servers."""
    timeout_s: Seconds = 2.0
    """Timeout of one request, in seconds. Set it to that of your clients."""


class HypervisorsConfig(Section):
    """OpenNebula's drivers on the hypervisors, unless hypervisors.upgrade is set."""

    sync: bool = False
    """Run `onehost sync` after a rollout. A failure is reported, but does not fail the rollout."""
    wave: int = Field(default=15, ge=1, le=1000)
    """How many hypervisors are updated at a time."""
    timeout_s: Seconds = 300.0
    """Timeout of one wave, in seconds."""


#: How the database schema is migrated.
Cut = Literal["auto", "stand-by", "offline"]


class RolloutConfig(Section):
    """How a generation is replaced."""

    strategy: Literal["surge", "one-by-one", "swap"] = "surge"
    """surge: all new nodes at once. one-by-one: at most one extra node. swap: each new node takes
    its predecessor's address, name and server id, with one healthy server less meanwhile."""
    steered_election_timeout_ms: int = Field(default=1000, ge=1000, le=60000)
    """ELECTION_TIMEOUT_MS of the node that should lead next: at least twice
    oned.broadcast_timeout_ms, and below oned.election_timeout_ms."""
    cut: Cut = "auto"
    """How the database schema is migrated. stand-by: ahead, on a copy that runs the next release.
    offline: while no server runs. auto: stand-by if the rehearsal has proved it."""
    max_outage_s: Seconds = 900.0
    """Maximum write downtime of a cut-over, in seconds. A longer estimate is refused. A cut-over
    that takes longer is rolled back, by the old servers themselves if onebaton died."""
    track_changes: bool = False
    """For a single front-end with SQLite: add triggers to its database shortly before the cut, so
    that the downtime does not include reading all rows. They are removed afterwards."""
    rehearsal_max_age_days: float = Field(default=7.0, gt=0, le=365)
    """Maximum age of the rehearsal that a cut-over relies on, in days."""
    timeouts: Timeouts = Timeouts()
    gates: Gates = Gates()
    probe: ProbeConfig = ProbeConfig()
    hypervisors: HypervisorsConfig = HypervisorsConfig()


class PlansConfig(Section):
    """Plans that are reviewed before they are applied (`plan --out`, `rollout --plan`)."""

    max_age_hours: float = Field(default=24.0, gt=0, le=24 * 30)
    """Maximum age of a plan when its rollout starts, in hours."""
    public_keys: Many[ExistingFile] = ()
    """Ed25519 public keys (PEM files) of the people who may sign plans."""
    require_signature: bool = False
    """Apply only plans signed by one of these keys; `rollout` then needs --plan."""


#: As ``datetime.weekday`` counts them.
DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_DAY = f"(?:{'|'.join(DAYS)})"
_WINDOW = re.compile(
    rf"(?P<days>daily|{_DAY}(?:-{_DAY})?(?:,{_DAY}(?:-{_DAY})?)*)"
    r" (?P<begin>\d\d:\d\d)-(?P<end>\d\d:\d\d) (?P<zone>[A-Za-z0-9_+/-]+)"
)


@dataclass(frozen=True, slots=True)
class Window:
    """A maintenance window. It starts on ``days`` (0 is Monday) and may end after midnight."""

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
        """Whether the window is open at a Unix time."""
        return any(begin <= at < end for begin, end in self._around(at))

    def opens_next(self, at: float) -> float:
        """The next opening after a Unix time."""
        return min(begin for begin, _ in self._around(at) if begin > at)

    def _around(self, at: float) -> Iterator[tuple[float, float]]:
        """Starts and ends from the previous day until a week later, so at least one lies ahead.

        Times are wall-clock: a daylight saving change makes a window an hour longer or shorter.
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
        raise ValueError(f"{text} is not a time of day, such as 02:00") from None


def _zone(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name)
    except (ValueError, OSError, KeyError):  # ZoneInfoNotFoundError is a KeyError
        raise ValueError(f"{name} is not a known time zone, such as UTC") from None


#: Stages of a rollout, in order.
Stage = Literal["provisioned", "prepared", "held", "cut", "joined", "handed-over", "retired"]

#: Stages after which a rollout may wait. Not after the cut: the zone is one server then.
SoakStage = Literal["provisioned", "prepared", "held", "joined", "handed-over", "retired"]

#: What is sent to the webhook.
Event = Literal["begun", "stage", "waiting", "finished", "failed"]

EVENTS: tuple[Event, ...] = ("begun", "stage", "waiting", "finished", "failed")


def _window(text: str) -> str:
    Window.parse(text)
    return text


class HooksConfig(Section):
    """Commands that run between stages, without a shell. A non-zero status stops the rollout."""

    before: dict[Stage, Some[Text]] = Field(default={})
    """Command to run before a stage, e.g. {cut: [/usr/local/bin/page, begin]}. Its environment has
    ONEBATON_STAGE, ONEBATON_ZONE and more."""
    after: dict[Stage, Some[Text]] = Field(default={})
    """Command to run after a stage."""
    timeout_s: Seconds = 300.0
    """Timeout of one command, in seconds."""


class StagesConfig(Section):
    """Where a rollout pauses. Stages of a rolling replacement: provisioned, joined, handed-over,
    retired. Stages of a cut-over: provisioned, prepared, held, cut, joined."""

    approve: Many[Stage] = ()
    """Stages that need approval: the rollout exits with status 3 before each, and `onebaton
    continue` approves it and resumes. The joins after a cut need none."""
    soak_s: dict[SoakStage, Seconds] = Field(default={})
    """Seconds to watch the zone after a stage, e.g. {joined: 600}. One failure stops the
    rollout."""
    windows: Many[Annotated[str, AfterValidator(_window)]] = ()
    """Maintenance windows for leader changes, e.g. ["Sat 02:00-05:00 Europe/Berlin", "Mon-Fri
    22:00-01:00 UTC"]. Default: any time."""
    interrupt_after_s: Seconds | None = None
    """Seconds to wait for operations that cannot be handed over to the next leader
    before any command aborts them, which can pause a guest or damage a disk. Default: wait
    10 minutes; then a rollout exits with status 3 until `onebaton continue`, and other commands
    with status 4."""
    hooks: HooksConfig = HooksConfig()

    @property
    def opened(self) -> tuple[Window, ...]:
        return tuple(map(Window.parse, self.windows))


class NotifyConfig(Section):
    """A webhook that is told when a change of the zone starts and ends."""

    url: SecretSource | None = None
    """Source of the webhook's URL, to which JSON is posted."""
    events: Many[Event] = EVENTS
    """Events that are sent."""
    timeout_s: Seconds = 5.0
    """Timeout of one attempt, in seconds."""
    attempts: int = Field(default=3, ge=1, le=10)
    """Attempts to send an event."""


class S3Config(Section):
    """The object store, if `state` or `seed.bucket` is in one. Its bucket should be versioned."""

    endpoint_url: ServiceUrl | None = None
    """URL of an S3-compatible service (MinIO, Ceph). Default: AWS. Credentials come from the
    standard AWS chain: environment, profile, instance role."""
    region: Region | None = None
    """The bucket's region. Default: from the AWS configuration."""
    encryption: Literal["AES256", "aws:kms", "bucket"] = "AES256"
    """Server-side encryption of each write; bucket: use the bucket's own setting."""
    kms_key_id: Text | None = None
    """Key for aws:kms. Default: the account's default key."""
    timeout_s: Seconds = 30.0
    """Timeout of one read or write including retries, in seconds."""


class SeedConfig(Section):
    """How the database is copied between nodes."""

    via: Literal["ssh", "s3"] = "ssh"
    """ssh: through this machine. s3: in encrypted parts through an object store, for large
    databases and distant nodes; the parts are removed afterwards."""
    bucket: BucketPlace | None = None
    """s3://BUCKET/PREFIX for the parts, used by this cluster only. Default: that of the state."""


class SecretsConfig(Section):
    """How secrets are read from AWS (`ssm` and `secretsmanager`)."""

    region: Region | None = None
    """Region of the secrets. Default: from the AWS configuration."""
    endpoint_url: ServiceUrl | None = None
    """URL of another service with the same API. Default: AWS."""
    timeout_s: Seconds = 20.0
    """Timeout of reading one secret including retries, in seconds."""


#: Who isolates a clone's network from production.
Fence = Literal["platform", "own"]


class RouterConfig(Section):
    """The router that onebaton runs on a podman host, between its network and the clones."""

    address: Address
    """A free address in network.subnet. Clients need a route to clones.subnets through it."""
    clients: Some[Subnet]
    """Address ranges that may connect to clones: this machine, and your browsers and tests."""
    host: HostName | None = None
    """The machine that runs the router and the clones. Default: the first of platform.hosts."""


class ClonesConfig(Section):
    """Isolated copies of the zone, for tests (`onebaton clone NAME`)."""

    subnets: Some[Subnet]
    """Subnets for clones; each clone takes the first free one. A /28 fits three servers."""
    size: ZoneSize = 1
    """Number of servers of a clone."""
    ttl: Duration = "3d"
    """Lifetime of a clone (90m, 12h, 3d, 1w), for `onebaton clone destroy --expired`."""
    scrub: ExistingFile | None = None
    """File with rules that remove user data from a clone (names, e-mails, contexts)."""
    copy_mib_s: float = Field(default=8.0, gt=0, le=10_000, strict=False)
    """Limit on reading production's database, in MiB/s, so that clients are not slowed."""
    fence: Fence = "platform"
    """platform: the platform gives each clone a network without egress. own: you isolate the
    subnets yourself. Both are tested before a clone starts."""
    users: dict[Text, SecretSource] = Field(default={})
    """Users who can log in to a clone, each with the source of a password that production does not
    use, e.g. {tester: {env: STAGING_PASSWORD}}."""
    hooks: Many[Text] = ()
    """Names of the hooks that run in a clone. Their commands are copied from production."""
    router: RouterConfig | None = None
    """Runs clones on a podman host, behind a router that fences them. Default: on this machine."""


class KeepConfig(Section):
    """Which backups `onebaton backup prune` keeps."""

    daily: int = Field(default=7, ge=1)
    """Number of days with a backup for which the newest is kept."""
    weekly: int = Field(default=4, ge=0)
    """The same for weeks."""
    monthly: int = Field(default=0, ge=0)
    """The same for months."""


class BackupConfig(Section):
    """Backups of the zone (`onebaton backup`), in a restic repository."""

    repository: ResticPlace
    """The restic repository, outside the zone's machines: a directory,
    s3:https://HOST/BUCKET/PREFIX, sftp:USER@HOST:/DIRECTORY and others."""
    password: SecretSource
    """Source of the encryption password. Store it separately: no backup is readable without it."""
    keep: KeepConfig = KeepConfig()
    copy_mib_s: float = Field(default=8.0, gt=0, le=10_000, strict=False)
    """Limit on reading the database, in MiB/s, so that clients are not slowed."""
    disks: bool = True
    """Whether backups have the images and VM disks that are only on the leader's own disk."""


class UplinkConfig(Section):
    """A clone's router, with the network that it is connected to."""

    address: Address
    """Its address in that network."""
    clients: Some[Subnet]
    """Address ranges that may connect to the clone."""
    host: HostName
    """The machine that runs it."""
    subnet: Subnet
    """The network of the router's address."""
    gateway: Address
    """The gateway of that network."""


class CloneConfig(Section):
    """Written by `onebaton clone` into a clone's own file."""

    name: Name
    """The clone's name."""
    of: Name
    """The zone that it is a copy of."""
    images: StatePlace
    """The state of that zone, which holds the image catalogue."""
    fence: Fence
    """Who isolates its network, as in `clones.fence`."""
    apart_from: Many[Subnet] = ()
    """Address ranges of that zone and its hypervisors, to which the clone has no route."""
    vips: Many[Address] = ()
    """The virtual IPs of that zone. In `configuration.directory` they stand for the clone's."""
    reaches: Many[Subnet] = ()
    """Address ranges that its machines may reach besides each other, on port 443 (aws)."""
    router: UplinkConfig | None = None
    """Its router, if it runs on a podman host."""


#: The least factor of deadlines for emulated nodes, which are 5 to 20 times slower than real ones.
EMULATED_FACTOR = 5.0

#: The state directory; also that of local files if the state is in S3.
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
    """The fate of each item that the front-ends have and a fresh image lacks."""
    configuration: OverlayConfig | None = None
    """Your changes of OpenNebula's configuration, your hooks, and their secrets."""
    verify: VerifyConfig | None = None
    """Cloud checks after a rollout or a restore, and in `onebaton verify`."""
    rollout: RolloutConfig = RolloutConfig()
    accept_loss: dict[Version, Many[Text]] = Field(default={})
    """Values of --accept-loss by target release, e.g. {7.4.0: [vm_import]}. Only those of
    image.version apply."""
    hypervisors: HostUpgradeConfig | None = None
    """The upgrade of the hypervisors' packages and drivers, in place."""
    timeout_factor: float | None = Field(default=None, ge=1, le=100)
    """Multiplies the timeouts for machines and servers, for a slow site. Those that this file
    changes from their defaults stay as written. Default: 1; at least 5 with platform.emulated."""
    plans: PlansConfig = PlansConfig()
    stages: StagesConfig = StagesConfig()
    notify: NotifyConfig = NotifyConfig()
    monitoring: MonitoringConfig | None = None
    """Each node serves /metrics for Prometheus, /health and /leader (docs/monitoring.md)."""
    terraform: Text = "terraform"
    """Program that makes and destroys nodes: terraform, or one that speaks its language, such as
    tofu."""
    state: StatePlace = DEFAULT_STATE
    """Location of the journal, lock, image catalogue, rehearsals, reports and cut-over record: a
    directory, or s3://BUCKET/PREFIX to share it between machines."""
    local: Text | None = None
    """Directory for known ssh host keys and the working files of podman, Terraform and the bake.
    Default: the state directory, or .onebaton if the state is in S3."""
    s3: S3Config = S3Config()
    seed: SeedConfig = SeedConfig()
    secrets: SecretsConfig = SecretsConfig()
    clones: ClonesConfig | None = None
    """Isolated copies of the zone, for tests (`onebaton clone NAME`)."""
    backup: BackupConfig | None = None
    """Backups of the zone (`onebaton backup`), in a restic repository."""
    clone: CloneConfig | None = None
    """Written by `onebaton clone`: this zone is a copy of another."""

    @field_validator("platform", mode="before")
    @classmethod
    def _which_platform(cls, value: object) -> object:
        # Pydantic requires the tag of a union.
        if isinstance(value, Mapping) and "kind" not in value:
            return {"kind": PodmanConfig.model_fields["kind"].default, **value}
        return value

    @field_validator("platform")
    @classmethod
    def _ami_of_repository(cls, value: object, info: ValidationInfo) -> object:
        if not isinstance(value, AwsConfig) or "image" not in info.data:
            return value
        given = value.source_ami.model_dump(exclude_unset=True)
        if "name" in given:
            return value
        source = AwsSource(**{**info.data["image"].repository.distribution.source_ami, **given})
        return value.model_copy(update={"source_ami": source})

    @field_validator("local")
    @classmethod
    def _local_directory(cls, value: str | None, info: ValidationInfo) -> str | None:
        # `data` lacks an invalid state; then this value is not used either.
        if value is None and "://" in info.data.get("state", ""):
            value = DEFAULT_STATE
        return value if value is None else absolute(value, info)

    @property
    def podman_hosts(self) -> tuple[str, ...]:
        return self.platform.hosts if isinstance(self.platform, PodmanConfig) else ()

    @property
    def deadline_factor(self) -> float:
        """The factor of all deadlines that the file does not change."""
        is_emulated = isinstance(self.platform, KvmConfig) and self.platform.emulated
        return max(self.timeout_factor or 1.0, EMULATED_FACTOR if is_emulated else 1.0)

    def scale_timeouts(self, section: S, *names: str) -> S:
        """A copy of a section with these timeouts multiplied, except those that the file changes.

        `init --full` and clones write every default into the file.
        """
        fields = type(section).model_fields
        unset = [name for name in names if getattr(section, name) == fields[name].default]
        factor = self.deadline_factor
        return section.model_copy(update={name: getattr(section, name) * factor for name in unset})

    @property
    def timeouts(self) -> Timeouts:
        """The effective ``rollout.timeouts``."""
        return self.scale_timeouts(self.rollout.timeouts, *Timeouts.model_fields)

    @property
    def verification(self) -> VerifyConfig:
        """The effective section ``verify``."""
        return self.scale_timeouts(self.verify or VerifyConfig(), "timeout_s")

    @property
    def host_upgrade(self) -> HostUpgradeConfig:
        """The effective section ``hypervisors``."""
        return self.scale_timeouts(self.hypervisors or HostUpgradeConfig(), "timeout_s")

    @property
    def upgrades_hosts(self) -> bool:
        """The hosts in a clone's database are those of the zone that it copies."""
        return self.hypervisors is not None and self.hypervisors.upgrade and self.clone is None

    @property
    def syncs_drivers(self) -> bool:
        """Whether a rollout ends with ``onehost sync``, and does nothing else to the hosts."""
        return self.rollout.hypervisors.sync and not self.upgrades_hosts and self.clone is None

    @property
    def base_setting(self) -> tuple[str, str]:
        """Key and value of the setting that names the base of images on this platform."""
        if isinstance(self.platform, AwsConfig):
            return "platform.source_ami.name", self.platform.source_ami.name
        return "image.base", self.image.base

    @property
    def distribution(self) -> Distribution:
        """The operating system of new nodes."""
        return self.image.distribution_of(self.base_setting[1])

    @property
    def fates(self) -> InventoryConfig:
        """The section ``inventory``; an empty one if the file has none."""
        return self.inventory or InventoryConfig()

    @property
    def seed_place(self) -> str:
        """The bucket and prefix that seeds pass through, where ``seed.via`` is s3."""
        return self.seed.bucket or self.state

    @property
    def clones_directory(self) -> Path:
        """Holds a directory for each clone, on this machine."""
        return self.local_directory / "clones"

    @property
    def local_directory(self) -> Path:
        return Path(self.local or self.state)
