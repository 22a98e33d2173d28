"""Finds the operations of a cloud: candidates by SQL on the leader, their details by the API."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from xml.etree.ElementTree import Element

from onebaton.core import shell
from onebaton.core.errors import ZoneRefusal
from onebaton.core.model.world import Member
from onebaton.core.util.lists import group_rows, grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database import mariadb
from onebaton.machines.oned.api import NO_EXISTS, OneZone, vm_state
from onebaton.machines.oned.pools import SERVICE_TYPE
from onebaton.upgrade.operations import objects
from onebaton.upgrade.operations.model import (
    BOOTED,
    ImageOperation,
    Operation,
    Origin,
    ServiceOperation,
    VmOperation,
)
from onebaton.upgrade.operations.objects import number
from onebaton.upgrade.operations.origins import History
from onebaton.upgrade.operations.service_rules import PENDING, SCALING, find_shrinking

TIMEOUT_S = 120.0
#: How many records before a leader change are searched for VMs that were starting.
RECENT_RECORDS = 5000
#: The states in which a VM keeps its domain, on the same host.
_WITH_DOMAIN = ("RUNNING", "HOTPLUG", "DISK_SNAPSHOT", "DISK_SNAPSHOT_DELETE", "BACKUP")
#: The states of a VM that has been terminated.
_LEAVING = ("SHUTDOWN", "EPILOG", "CLEANUP_DELETE", "EPILOG_FAILURE", "DONE")

Rows = Mapping[str, Sequence[Sequence[str]]]


def term_of(leader: Member) -> int | None:
    """Return the leader's term; ``None`` for a server without Raft."""
    return None if leader.server.is_solo or leader.raft is None else leader.raft.term


def read_history(
    ssh: Ssh, database: str, leader: Member, subjects: Sequence[tuple[str, int]]
) -> History:
    """Read the history of ``subjects``, which are the kinds and ids of objects."""
    term, statements = term_of(leader), ""
    if term is not None:
        statements = mariadb.sql(
            "upgrade/operations/history.sql",
            term=term,
            objects="|".join(f"{kind.upper()}><ID>{number}" for kind, number in subjects),
            recent=RECENT_RECORDS,
        )
    script = shell.script("upgrade/operations/history.sh", database=database, term=term or 0)
    what = "reading which leader began operations"
    output = ssh.run(leader.host, script, stdin=statements, timeout_s=TIMEOUT_S, what=what).stdout
    return parse_or_raise(leader.host.name, lambda: History.parse(output, term))


@dataclass
class Survey:
    """One look at the cloud."""

    ssh: Ssh
    api: OneZone
    database: str
    leader: Member

    def list_running(self) -> list[Operation]:
        return self._read_running(self._list(everything="no"))

    def list_all(self) -> list[Operation]:
        """The log is read last: an object that changes meanwhile belongs to the present leader."""
        rows = self._list(everything="yes")
        running, services = self._read_running(rows), [*self._read_services(rows)]
        strays = [vm for _, vms in services for vm in vms]
        subjects = [(op.kind, op.id) for op in running] + [("VM", number(v, "ID")) for v in strays]
        history = read_history(self.ssh, self.database, self.leader, subjects)
        found = [replace(op, origin=history.origin_of(op)) for op in running]
        return [
            *self._without_live_cloning(found),
            *self._list_booted(history),
            *(op for service, vms in services if (op := _date_service(service, vms, history))),
            *self._list_jobs(rows, found, history),
        ]

    def read_vm(self, vm: int) -> VmOperation:
        info = self.read("vm.info", vm)
        images = (self._find("image.info", image) for image in objects.list_cloning_images(info))
        states = {image.findtext("STATE") for image in images if image is not None}
        vm_operation = objects.parse_vm(info, self._base_paths)
        backups = self._datastores.get(vm_operation.backup_datastore, Element("DATASTORE"))
        return replace(
            vm_operation,
            awaits_images=not states.isdisjoint(("4", "9", "10")),
            backup_driver=backups.findtext("DS_MAD", ""),
        )

    def read_service_body(self, service: int) -> str:
        document = self._find("document.info", service)
        return "" if document is None else document.findtext("TEMPLATE/BODY", "")

    def read(self, method: str, *arguments: object) -> Element:
        return self.api.read_xml(self.leader.server.endpoint, method, *arguments)

    def _find(self, method: str, object_id: int) -> Element | None:
        try:
            return self.read(method, object_id)
        except ZoneRefusal as refusal:
            if refusal.code != NO_EXISTS:
                raise
        return None

    @cached_property
    def _datastores(self) -> Mapping[int, Element]:
        return {number(store, "ID"): store for store in self.read("datastorepool.info")}

    @property
    def _base_paths(self) -> Mapping[int, str]:
        return {key: store.findtext("BASE_PATH", "") for key, store in self._datastores.items()}

    def _list(self, *, everything: str) -> Rows:
        script = shell.script(
            "upgrade/operations/list.sh", database=self.database, everything=everything
        )
        host, what = self.leader.host, "listing running operations"
        return group_rows(self.ssh.run(host, script, timeout_s=TIMEOUT_S, what=what).stdout)

    def _read_running(self, rows: Rows) -> list[Operation]:
        numbers = ([*map(int, row)] for row in rows.get("VM", ()))
        states = {vm: name for vm, *state in numbers if (name := vm_state(*state))}
        vms = [*map(self.read_vm, states)]
        images = (self.read_image(int(image)) for (image,) in rows.get("image", ()))
        return [*(vm for vm in vms if vm.state == states[vm.id]), *filter(None, images)]

    def read_image(self, image: int) -> ImageOperation | None:
        if (info := self._find("image.info", image)) is None:
            return None
        datastore = self._datastores.get(number(info, "DATASTORE_ID"), Element("DATASTORE"))
        source = number(info, "CLONING_ID")
        return objects.parse_image(
            info, datastore, self._find("image.info", source) if source >= 0 else None
        )

    def _read_services(self, rows: Rows) -> Iterator[tuple[ServiceOperation, list[Element]]]:
        """Each service, with the VMs that name it and that it does not list."""
        if "service" not in rows:
            return
        members = grouped((service, int(vm)) for vm, service in rows.get("member", ()))
        for document in self.read("documentpool.info", -2, -1, -1, SERVICE_TYPE):
            if (parsed := objects.parse_service(document)) is not None:
                service, listed = parsed
                living = members.get(str(service.id), ())
                vms = (self.read("vm.info", vm) for vm in living if vm not in listed)
                if find_shrinking(service) is not None:
                    others = map(self.read_vm, listed.difference(living))
                    # While it is SCALING, OneFlow may be waiting for them.
                    states = ("DONE",) if service.state == SCALING else _LEAVING
                    leaving = frozenset(vm.id for vm in others if vm.state in states)
                    service = replace(service, leaving=leaving)
                # Any user can give a VM that attribute.
                owner = document.findtext("UID")
                yield service, [vm for vm in vms if vm.findtext("UID") == owner]

    def _without_live_cloning(self, found: Sequence[Operation]) -> Iterator[Operation]:
        """A VM that waits for its images is stranded only if an image is."""
        images = {op.origin for op in found if op.kind == "image"}
        for operation in found:
            is_waiting = isinstance(operation, VmOperation) and operation.awaits_images
            if not is_waiting or operation.origin in images:
                yield operation

    def _list_booted(self, history: History) -> Iterator[Operation]:
        origin = history.origin_at(history.led_since - 1)
        for vm in map(self.read_vm, history.list_booting() if origin is Origin.FORMER else ()):
            if vm.networks and vm.is_kvm and vm.state in _WITH_DOMAIN:
                yield replace(vm, state=BOOTED, origin=origin)

    def _list_jobs(
        self, rows: Rows, running: Sequence[Operation], history: History
    ) -> Iterator[Operation]:
        """The backup jobs that wait for a VM whose backup has ended."""
        for (job,) in rows.get("job", ()):
            if (info := self._find("backupjob.info", int(job))) is None:
                continue
            busy = {op.id for op in running if op.kind == "VM"}
            vms = {int(vm.text or 0) for vm in info.iterfind("BACKING_UP_VMS/ID")} - busy
            is_stuck = any(not self.read_vm(vm).state.startswith("BACKUP") for vm in vms)
            # The job may have gone on to its next VM meanwhile.
            current = self.read("backupjob.info", int(job)).iterfind("BACKING_UP_VMS/ID")
            if is_stuck and vms <= {int(vm.text or 0) for vm in current}:
                yield Operation(
                    kind="backup job",
                    id=int(job),
                    name=info.findtext("NAME", ""),
                    state="ONGOING",
                    origin=history.origin_at(number(info, "LAST_BACKUP_TIME")),
                )


def _date_service(
    service: ServiceOperation, unlisted: Sequence[Element], history: History
) -> Operation | None:
    """Return a service's operation; ``None`` if OneFlow needs no help with it."""
    by_origin = grouped(
        (history.creator_of(number(vm, "ID"), number(vm, "STIME")), vm) for vm in unlisted
    )
    service = replace(service, is_growing=Origin.CURRENT in by_origin)
    for origin in (Origin.FORMER, Origin.OLD):
        if origin in by_origin:
            strays = tuple(map(objects.parse_stray, by_origin[origin]))
            return replace(service, strays=strays, origin=origin)
    if (shrinks_since := find_shrinking(service)) is not None:
        return replace(service, origin=history.origin_at(shrinks_since))
    if service.state != PENDING or service.key in history.marks:
        return None
    return replace(service, origin=history.origin_at(service.began_at))
