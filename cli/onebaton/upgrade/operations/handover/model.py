"""A former leader's drivers, the operations that they were given, and their results."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from onebaton.core.model.node import SshTarget
from onebaton.upgrade.operations.model import Operation

#: The kind and the id of an object.
Subject = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Examination:
    """What an examination of a leader's drivers has found.

    :param obstacle: why the drivers cannot outlive the leader; empty if they can.
    :param is_at_vip: whether they copy files to and from the front-end at its virtual IP.
    """

    obstacle: str = ""
    is_at_vip: bool = False


@dataclass(frozen=True, slots=True)
class Stamp:
    """An object in an operation, as a database has it. Equal stamps are of the same operation.

    :param serial: a VM's last history record, or the snapshot of an image that is changed.
    :param has_source: whether an image has a source.
    :param paths: the path of an image, or the paths of a VM's images.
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

    :param number: the number of its line in the spool.
    :param messages: the lines for the object's log that preceded the result, then its own line.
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
    """What a former leader's machine has recorded of one leader change.

    :param is_running: whether its drivers may produce further results.
    :param is_armed: whether their ``oned`` has not been killed yet.
    :param stamps: the operations at the moment of the kill; ``None`` before the kill.
    """

    is_running: bool = False
    is_armed: bool = False
    stamps: Stamps | None = None
    results: tuple[Result, ...] = ()


@dataclass(frozen=True, slots=True)
class Parcel:
    """A result on its way to the leader.

    :param marks: the leader records them, and accepts a parcel with the same first mark only once.
    """

    result: Result
    marks: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class KeptDrivers:
    """The record of one spool, from before the kill until all of it is delivered.

    :param command: the command that changed the leader.
    :param pending: the operations that ran at the kill and have not ended; ``None`` until they are
        read.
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
