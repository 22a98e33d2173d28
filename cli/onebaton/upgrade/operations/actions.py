"""What the recovery can do to an interrupted operation, and its verdict on one."""

import time
from dataclasses import dataclass
from typing import Literal

from onebaton.upgrade.operations.model import Disk, Place, VmOperation, Volume

Outcome = Literal["completed", "repeated", "failed", "undecided"]
LIBVIRT = ("virsh", "--connect", "qemu:///system")
#: The remedy if no command is known to be safe.
BY_HAND = 'follow "Ending an operation by hand" in docs/recovery.md'


@dataclass(frozen=True, slots=True)
class Call:
    """A call of the API, without the prefix ``one.``."""

    method: str
    arguments: tuple[bool | int | str, ...]


@dataclass(frozen=True, slots=True)
class Program:
    """An idempotent command, run as oneadmin on ``host``, or without one on the leader.

    A first word such as ``tm/ceph/delete`` is a script of OpenNebula's drivers.

    :param vm: the command reads the XML of this VM.
    :param may_fail: as it may in OpenNebula's own sequence.
    :param removes_data: it must not run if the database is older than the hosts.
    """

    host: str
    words: tuple[str, ...]
    vm: int | None = None
    may_fail: bool = False
    removes_data: bool = False


@dataclass(frozen=True, slots=True)
class Once:
    """A command of OpenNebula whose effect does not show in the object's state at once.

    The leader records it and runs it, even if this run dies. From then on the operation counts as
    that leader's own. Without ``words``, it is only recorded.
    """

    words: tuple[str, ...] = ()


Action = Call | Program | Once


@dataclass(frozen=True, slots=True)
class Verdict:
    """How to end an operation.

    :param reason: what was found.
    :param follow_up: repeats the user's request, once the actions have brought the VM to rest.
    :param command: for an undecided operation, what its operator can run.
    """

    outcome: Outcome
    reason: str
    actions: tuple[Action, ...] = ()
    follow_up: Call | None = None
    command: str = ""


@dataclass(frozen=True, slots=True)
class Wait:
    """It is too early for a verdict; the ``actions`` shorten the wait."""

    reason: str
    actions: tuple[Action, ...] = ()


def undecided(reason: str, command: str) -> Verdict:
    return Verdict("undecided", reason, command=command)


def show_error(pool: str, number: int, request: str, now: float) -> Call:
    """Set the attribute in which users see OpenNebula's own errors."""
    text = f"{time.asctime(time.gmtime(now))} UTC: a failover interrupted {request}. Repeat it."
    return Call(f"{pool}.update", (number, f'ERROR="{text}"', 1))


def report_success(vm: VmOperation) -> Call:
    return Call("vm.recover", (vm.id, 1))


def report_failure(vm: VmOperation) -> Call:
    return Call("vm.recover", (vm.id, 0))


def retry(vm: VmOperation) -> Once:
    return Once(("onevm", "recover", "--retry", str(vm.id)))


def run_rbd(host: str, volume: Volume, *words: str, removes_data: bool = False) -> Program:
    return Program(host, ("rbd", *volume.login, *words), removes_data=removes_data)


def delete_disk(vm: VmOperation, disk: Disk) -> Program:
    script = f"tm/{disk.driver}/delete{f'.{disk.mode}' if disk.mode else ''}"
    path = f"{vm.place.host}:{vm.place.directory}/disk.{disk.id}"
    return Program("", (script, path, str(vm.id), str(disk.datastore)), removes_data=True)


def delete_directory(vm: VmOperation) -> Program:
    place = vm.place
    words = (f"tm/{place.driver}/delete", f"{place.host}:{place.directory}")
    return Program("", (*words, str(vm.id), str(place.datastore)), removes_data=True)


def run_network_drivers(
    vm: VmOperation, script: Literal["post", "clean"], place: Place
) -> tuple[Program, ...]:
    """``post`` applies the security groups of a domain that has started."""
    arguments = (vm.domain, place.host) if script == "post" else (place.host,)
    return tuple(
        Program(place.host, (f"vnm/{driver}/{script}", *arguments), vm.id, script == "clean")
        for driver in vm.networks
    )


def end_migration(vm: VmOperation, source: Place) -> Program:
    place = vm.place
    words = (f"tm/{place.driver}/postmigrate", source.host, place.host, place.directory)
    return Program("", (*words, str(vm.id), str(place.datastore)), vm.id, may_fail=True)


def thaw(vm: VmOperation) -> Program:
    """Thaw the guest. That fails if the guest is not frozen, or has no agent."""
    return Program(
        vm.place.host, ("timeout", "20", *LIBVIRT, "domfsthaw", vm.domain), may_fail=True
    )
