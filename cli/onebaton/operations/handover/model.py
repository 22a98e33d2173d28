"""A former leader's drivers, the operations that they were given, and their results."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from onebaton.model.node import SshTarget
from onebaton.operations.model import Operation

#: The kind and the id of an object.
Subject = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Examination:
    """Of a leader's drivers.

    :param obstacle: why they cannot outlive it.
    :param is_at_vip: they copy files to and from the front-end at its virtual IP.
    """

    obstacle: str = ""
    is_at_vip: bool = False


@dataclass(frozen=True, slots=True)
class Stamp:
    """An object in an operation, as a database has it. Equal stamps are of the same operation.

    :param serial: of a VM, its last history record; of an image, the snapshot that is changed.
    :param has_source: an image has one.
    :param paths: of an image, or of a VM's images.
    :param saved_from: the VM whose disk is being saved in this image.
    """

    kind: str
    id: int
    name: str = field(compare=False)
    state: str
    created_at: int = 0
    serial: int = 0
    has_source: bool = False
    paths: tuple[str, ...] = field(default=(), compare=False)
    saved_from: int | None = field(default=None, compare=False)

    @property
    def subject(self) -> Subject:
        return self.kind, self.id

    @property
    def operation(self) -> Operation:
        serial = self.serial if self.kind == "VM" else 0
        return Operation(
            kind=self.kind, id=self.id, name=self.name, state=self.state, serial=serial
        )

    def __str__(self) -> str:
        return str(self.operation)


Stamps = Mapping[Subject, Stamp]


@dataclass(frozen=True, slots=True)
class Result:
    """A driver's answer to ``oned``. Its texts may quote secrets.

    :param number: of its line in the spool.
    :param messages: the lines for the object's log that preceded it, and then its own.
    """

    number: int
    driver: str
    action: str
    is_success: bool
    subject: Subject
    payload: str = field(default="", repr=False)
    messages: tuple[str, ...] = field(default=(), repr=False)


@dataclass(frozen=True, slots=True)
class Spool:
    """What a machine has of one leader change.

    :param is_running: its drivers may produce further results.
    :param is_armed: their ``oned`` has not been killed yet.
    :param stamps: from the moment of the kill; ``None`` before it.
    """

    is_running: bool = False
    is_armed: bool = False
    stamps: Stamps | None = None
    results: tuple[Result, ...] = ()


@dataclass(frozen=True, slots=True)
class Parcel:
    """A result on its way. The leader records its ``marks``, and accepts the first only once."""

    result: Result
    marks: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class KeptDrivers:
    """The record of one spool, from before the kill until all of it is delivered.

    :param command: which changed the leader.
    :param pending: the operations of the kill that have not ended; ``None`` until they are read.
    :param settled: the numbers of the results that were delivered, or never will be.
    :param has_leftovers: a result cannot be delivered, although its operation may still wait.
    """

    id: str
    host: SshTarget
    release: str
    command: str
    pending: tuple[Stamp, ...] | None = None
    settled: tuple[int, ...] = ()
    has_leftovers: bool = False

    def list_pending(self, spool: Spool) -> tuple[Stamp, ...]:
        return (*(spool.stamps or {}).values(),) if self.pending is None else self.pending

    def may_have(self, operation: Operation) -> bool:
        if self.pending is None:
            return operation.kind != "service"
        return (operation.kind, operation.id) in {stamp.subject for stamp in self.pending}
