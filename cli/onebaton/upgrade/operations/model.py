"""Operations in progress on a cloud's objects, and what the hosts show of them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

#: The state of a VM that the monitoring found running after its start was interrupted.
BOOTED = "BOOTED"
#: States of a domain.
RUNNING, PAUSED = "running", "paused"
#: The snapshots from which Ceph's driver exports a full backup, in 6.10 and in 7.x.
BACKUP_SNAPSHOTS = ("backup", "one_backup")
_FROM_FRONT_END = ("PROLOG_RESUME", "PROLOG_UNDEPLOY")
_TO_FRONT_END = ("EPILOG_STOP", "EPILOG_UNDEPLOY")
_BETWEEN_HOSTS = ("PROLOG_MIGRATE", "PROLOG_MIGRATE_POWEROFF", "PROLOG_MIGRATE_SUSPEND")
#: The states in which a VM's directory is moved.
MOVES = (*_FROM_FRONT_END, *_TO_FRONT_END, *_BETWEEN_HOSTS)


class Origin(Enum):
    """Which leader began an operation. Only the drivers of that one work on it."""

    CURRENT = "current"
    FORMER = "former"
    #: A former one, so long ago that its user may no longer want it.
    OLD = "old"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """An object in a transient state.

    :param serial: with the state, it tells two operations on one object apart.
    :param began_at: not before this time, and at it if ``is_dated``.
    :param traits: what releases handle in different ways (``handover/limits.py``).
    """

    kind: str
    id: int
    name: str
    state: str
    serial: int = 0
    began_at: float = 0.0
    is_dated: bool = False
    origin: Origin = Origin.UNKNOWN
    traits: frozenset[str] = frozenset()

    @property
    def key(self) -> str:
        return f"{self.kind}-{self.id}-{self.serial}-{self.state}".replace(" ", "-")

    def __str__(self) -> str:
        return f"{self.kind} {self.id} ({self.name}) {self.state}"


@dataclass(frozen=True, slots=True)
class Volume:
    """An RBD image; ``login`` has the options of ``rbd`` for its cluster."""

    name: str
    login: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk:
    """A disk of a VM.

    :param driver: its transfer driver, and ``mode`` the variant of that driver's scripts.
    :param is_copied_back: a persistent disk whose only current copy is in the VM's directory.
    :param is_changing: the operation attaches or detaches it, or takes its ``snapshot``.
    """

    id: int
    target: str = ""
    driver: str = ""
    mode: str = ""
    datastore: int = -1
    volume: Volume | None = None
    is_persistent: bool = False
    is_copied_back: bool = False
    is_changing: bool = False
    snapshot: str = ""


@dataclass(frozen=True, slots=True)
class Place:
    """A VM's directory in a system datastore. Without ``host``, it is on the leader."""

    host: str
    directory: str
    datastore: int = -1
    driver: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class VmOperation(Operation):
    """``serial`` is the number of the VM's last history record.

    :param action: of that record; ``previous_action`` and ``previous_place`` are of the one before.
    :param has_left_host: the VM was stopped or undeployed before this operation.
    :param networks: the drivers of its interfaces.
    :param awaits_images: it is cloning, and one of its images is still being created.
    :param freeze: how a backup freezes the guest: ``AGENT``, ``SUSPEND`` or ``NONE``.
    :param is_incremental: its backups are.
    :param system_snapshots: their names in libvirt.
    :param error_digest: of its attribute ``ERROR``, which each failure of a driver changes.
    """

    kind: str = "VM"
    place: Place = Place("", "")
    previous_place: Place | None = None
    action: str = ""
    previous_action: str = ""
    has_left_host: bool = False
    is_kvm: bool = True
    deploy_id: str = ""
    disks: tuple[Disk, ...] = ()
    networks: tuple[str, ...] = ()
    awaits_images: bool = False
    backup_datastore: int = -1
    backup_job: int = -1
    freeze: str = "NONE"
    backup_driver: str = ""
    is_incremental: bool = False
    system_snapshots: tuple[str, ...] = ()
    error_digest: int = 0

    @property
    def places(self) -> tuple[Place, ...]:
        """The places to inspect; of an operation that moves the VM, its source comes first."""
        place, previous = self.place, self.previous_place
        if not self.is_kvm or not place.host:
            return ()
        if self.state in _TO_FRONT_END:
            return place, Place("", place.directory)
        if previous is not None and self.state in _FROM_FRONT_END:
            return Place("", previous.directory), place
        if previous is not None and self.state in (*_BETWEEN_HOSTS, "MIGRATE"):
            return previous, place
        return (place,)

    @property
    def moves_to_front_end(self) -> bool:
        """Whether its driver may move a disk to the front-end, and delete it on the host."""
        is_saved = any(disk.is_copied_back for disk in self.disks)
        is_releasing = self.state in ("EPILOG", "HOTPLUG", "HOTPLUG_EPILOG_POWEROFF")
        return self.state in _TO_FRONT_END or (is_saved and is_releasing)

    @property
    def domain(self) -> str:
        return self.deploy_id or f"one-{self.id}"

    @property
    def changing_disk(self) -> Disk | None:
        return next((disk for disk in self.disks if disk.is_changing), None)


@dataclass(frozen=True, slots=True)
class CloneSource:
    """An image that is being cloned, with its counters."""

    id: int
    state: int
    running_vms: int
    cloning_ops: int
    clones: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageOperation(Operation):
    """An operation on an image.

    :param is_new: it is being created, cloned or uploaded, and has no source yet.
    :param saved_from: the VM whose disk is being saved in it.
    :param bridge: a machine that reaches its ``volume``.
    :param cloned_from: the id of the image that it is cloned from.
    :param source: that image, as long as it lists this one.
    :param driver: of its datastore.
    :param has_path: its content comes from elsewhere.
    """

    kind: str = "image"
    cloned_from: int | None = None
    is_new: bool = False
    saved_from: int | None = None
    volume: Volume | None = None
    bridge: str = ""
    source: CloneSource | None = None
    driver: str = ""
    has_path: bool = False


@dataclass(frozen=True, slots=True)
class StrayVm:
    """A VM that OneFlow has created for a role, and that its service does not list.

    :param summary: the attributes that a service keeps of each VM.
    """

    id: int
    role: str
    summary: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceOperation(Operation):
    """A service of OneFlow; ``body`` is its JSON, which may hold secrets.

    :param is_growing: the present leader's OneFlow is adding VMs to it right now.
    :param leaving: the VMs that it lists, and that are terminated or being removed.
    """

    kind: str = "service"
    body: str = field(default="{}", repr=False)
    strays: tuple[StrayVm, ...] = ()
    is_growing: bool = False
    leaving: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class Inspection:
    """What one machine has of an object.

    :param domain: the state of the VM's domain, as libvirt names it; empty if there is none.
    :param targets: the disks of that domain.
    :param files: the names in the VM's directory; ``None`` without that directory.
    :param volumes: those that exist, each with its snapshots and whether they are protected.
    :param workers: processes of a former leader's drivers that work on this object.
    :param is_busy: so do those, or others whose object is unknown, or a job of libvirt.
    :param paths: the file to which each ``disk.N`` leads; empty for a dangling link.
    :param sources: the file that the domain uses for each target, unless that is on a network.
    :param system_snapshots: those that libvirt knows.
    """

    domain: str = ""
    targets: frozenset[str] = frozenset()
    files: frozenset[str] | None = None
    volumes: Mapping[str, Mapping[str, bool]] = field(default_factory=dict)
    workers: tuple[int, ...] = ()
    is_busy: bool = False
    paths: Mapping[str, str] = field(default_factory=dict)
    sources: Mapping[str, str] = field(default_factory=dict)
    system_snapshots: frozenset[str] = frozenset()

    def has(self, disk: Disk) -> bool:
        if disk.volume is not None:
            return disk.volume.name in self.volumes
        return f"disk.{disk.id}" in (self.files or ())
