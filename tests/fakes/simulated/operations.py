"""The port ``Operations``: users whose operations end only under the leader that began them.

Each operation has an object of its own. The model objects to an effect that happens twice, to a
result that contradicts the host, and to any action on an operation of the present leader.
"""

import json
import random
from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

from tests.fakes.danger import insist

from onebaton.core.errors import UnavailableError
from onebaton.upgrade.operations.actions import Call, Once, Program
from onebaton.upgrade.operations.model import (
    BOOTED,
    Disk,
    ImageOperation,
    Inspection,
    Operation,
    Origin,
    Place,
    ServiceOperation,
    StrayVm,
    VmOperation,
    Volume,
)

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

HERE, THERE = Place("kvm1", "/vm", 101, "ceph"), Place("kvm2", "/vm", 101, "ceph")
VOLUME = Volume("one/disk")
#: The state of each kind of operation. No rule ends those of ``UNPROVEN``.
STATES = {
    **{"prolog": "PROLOG", "boot": "BOOT", "epilog": "EPILOG", "migrate": "MIGRATE"},
    **{"terminate-hard": "SHUTDOWN", "poweroff-hard": "SHUTDOWN_POWEROFF", "backup": "BACKUP"},
    **{"disk-attach": "HOTPLUG", "disk-detach": "HOTPLUG", "snapshot": "DISK_SNAPSHOT"},
    **{"image": "LOCKED", "scale": "RUNNING", "resize": "DISK_RESIZE"},
    **{"poweroff": "SHUTDOWN_POWEROFF", "increment": "BACKUP"},
}
UNPROVEN = ("resize", "poweroff", "increment")
RECOVERABLE = tuple(kind for kind in STATES if kind not in UNPROVEN)
#: Their driver's work is of no use without its answer, and may be done again.
_REPEATABLE = ("prolog", "backup", "image")


@dataclass
class Request:
    """A user's request.

    :ivar owner: the leader and term whose driver has it; ``None`` once the object is at rest.
    :ivar outlives: the driver's command on the host reaches its end without that leader.
    :ivar is_served: the database says so.
    :ivar fails: its driver ends with an error.
    :ivar is_kept: its driver has outlived that leader (``drivers.py``).
    """

    id: int
    kind: str
    lasts_s: float
    outlives: bool
    owner: tuple | None = None
    ends_at: float = 0.0
    serial: int = 1
    has_effect: bool = False
    is_served: bool = False
    has_network: bool = False
    has_volume: bool = False
    has_error: bool = False
    is_working: bool = True
    fails: bool = False
    is_kept: bool = False


@dataclass
class SimulatedOperations:
    """``users`` start operations while it is set; ``performed`` counts each action by its text."""

    cluster: "SimulatedCluster"
    users: random.Random | None = None
    requests: list[Request] = field(default_factory=list)
    paused_until: float = 0.0
    unreachable: set[str] = field(default_factory=set)
    performed: Counter[str] = field(default_factory=Counter)
    _next_at: float = 0.0

    @property
    def tenure(self) -> tuple | None:
        leader = self.cluster.leader
        return leader and (leader.machine, leader.term, leader.opens_at)

    def begin(self, kind: str, lasts_s: float, *, outlives: bool = False) -> Request:
        self.requests.append(request := Request(len(self.requests), kind, lasts_s, outlives))
        # OneFlow has no command on a host.
        request.outlives &= kind != "scale"
        self._start(request)
        return request

    def _start(self, request: Request) -> None:
        request.owner, request.is_working = self.tenure, True
        request.ends_at = self.cluster.clock.now() + request.lasts_s
        request.has_volume |= request.kind in ("prolog", "disk-attach", "disk-detach", "image")

    def tick(self, now: float) -> None:
        if not self.requests and self.users is None:
            return
        tenure = self.tenure
        for request in (r for r in self.requests if r.is_working and not r.is_kept):
            if request.owner != tenure and not request.outlives:
                request.is_working = False
            elif now >= request.ends_at and request.fails:
                request.owner, request.has_error, request.is_working = None, True, False
            elif now >= request.ends_at:
                is_new = not request.has_effect or request.kind in _REPEATABLE
                insist(is_new, f"{request} took effect twice")
                request.has_effect, request.is_working = True, False
                if request.owner == tenure:
                    request.owner, request.is_served, request.has_network = None, True, True
                    request.has_volume &= request.kind != "disk-detach"
        if self.users is not None and tenure is not None and now >= self._next_at:
            dice, self._next_at = self.users, now + self.users.uniform(2.0, 8.0)
            kind = "resize" if dice.random() < 0.02 else dice.choice(RECOVERABLE)
            self.begin(kind, dice.uniform(5.0, 20.0), outlives=dice.random() < 0.5)

    def list_stranded(self) -> list[Request]:
        return [r for r in self.requests if r.owner not in (None, self.tenure)]

    def end_by_hand(self) -> None:
        """The operator follows the advice for what no rule ends."""
        for request in self.list_stranded():
            if request.kind in UNPROVEN and not request.is_working:
                request.owner, request.is_served = None, request.has_effect
                request.has_error = not request.has_effect

    def assert_settled(self) -> None:
        """Each request was served, or has an error that its user sees. Nothing is left over."""
        self.users = None
        self.cluster.clock.sleep(max((r.lasts_s for r in self.requests), default=0.0))
        for r in self.requests:
            insist(r.owner is None, f"{r} is stranded")
            insist(r.is_served or r.has_error, f"{r} was lost silently")
            insist(r.has_effect or not r.is_served, f"{r} is reported as served")
            is_unused = r.is_served == (r.kind == "disk-detach")
            insist(not (r.has_volume and is_unused), f"{r} has left a volume")
            if r.kind in ("boot", "migrate"):
                insist(r.has_network, f"{r} runs without its security groups")

    # The port

    def _reach(self, leader) -> None:
        self.cluster.api.raft_status(leader.server.endpoint)

    def _show(self, request: Request) -> Operation:
        kind, common = request.kind, {"id": request.id, "name": request.kind}
        origin = Origin.CURRENT if request.owner == self.tenure else Origin.FORMER
        state = STATES[kind] if request.owner else "RUNNING"
        if kind == "image":
            return ImageOperation(
                **common,
                state=state,
                origin=origin,
                is_new=True,
                volume=VOLUME,
                bridge="kvm1",
                driver="ceph",
            )
        if kind == "scale":
            body = json.dumps({"roles": [{"name": "web", "cardinality": 0, "nodes": []}]})
            strays = (StrayVm(request.id, "web"),)
            return ServiceOperation(**common, state=state, origin=origin, body=body, strays=strays)
        disk = Disk(
            id=0,
            target="sda",
            datastore=100,
            driver="ceph",
            volume=VOLUME,
            is_changing=True,
            snapshot="0",
        )
        return VmOperation(
            **common,
            **{"state": state, "origin": origin, "serial": request.serial},
            **{"place": HERE, "previous_place": THERE, "action": kind, "previous_action": kind},
            **{"disks": (disk,), "networks": ("fw",), "backup_datastore": 102},
            **{"backup_driver": "rsync", "is_incremental": kind == "increment"},
            error_digest=int(request.has_error),
        )

    def list_running(self, leader):
        return [op for op in self.survey(leader) if op.kind != "service" and op.state != BOOTED]

    def survey(self, leader):
        cluster = self.cluster
        if not self.requests and not cluster.operations:
            return []
        self._reach(leader)
        others = (one for one, ends in cluster.operations.items() if ends > cluster.clock.now())
        return [
            *(self._show(request) for request in self.requests if request.owner),
            *(
                VmOperation(id=o.id, name=o.name, state=o.state, origin=Origin.CURRENT)
                for o in others
                if o.kind == "VM"
            ),
        ]

    def read_vm(self, leader, vm):
        self._reach(leader)
        return self._show(self.requests[vm])

    def read(self, leader, _kind, number):
        return self.read_vm(leader, number)

    def has_changed(self, leader, service):
        self._reach(leader)
        return self.requests[service.id].owner is None

    def inspect(self, world, operation, place):
        self._reach(world.leader)
        if place.host in self.unreachable:
            raise UnavailableError(f"{place.host} does not answer")
        request = self.requests[operation.id]
        kind, is_done = request.kind, request.has_effect
        runs = {
            **{"prolog": False, "epilog": False, "image": False, "boot": is_done},
            **{"terminate-hard": not is_done, "poweroff-hard": not is_done},
            "migrate": is_done == (place == HERE),
        }.get(kind, True)
        is_plugged = is_done == (kind == "disk-attach")
        has_volume = request.has_volume or kind in ("snapshot", "backup")
        has_volume |= kind == "epilog" and not is_done
        snapshots = {"0": True} if kind == "snapshot" and is_done else {}
        return Inspection(
            domain="running" * runs,
            targets=frozenset(["sda"] * is_plugged),
            files=None if kind == "epilog" and is_done else frozenset(),
            volumes={VOLUME.name: snapshots} if has_volume else {},
            is_busy=request.is_working,
        )

    def perform(self, leader, operation, action):
        request = self.requests[operation.id]
        words = action.method if isinstance(action, Call) else " ".join(action.words[:3])
        with self.cluster.change(f"{words or 'mark'} for {request.kind} {request.id}"):
            self._reach(leader)
            insist(request.kind not in UNPROVEN, f"{action} for the unproven {request}")
            is_harmless = action == Once() or words == "vm.update"
            insist(is_harmless or not request.is_working, f"{action} while {request} is at work")
            self.performed[f"{words} {request.id}"] += 1
            match action:
                case Program(words=(script, *_)):
                    request.has_network |= script.endswith("/post")
                    request.has_volume &= not action.removes_data
                case Once(words=(_, *_)):
                    # Without a leader, the command fails.
                    self.cluster.api.leader_at(leader.server.endpoint)
                    self._start(request)
                case Call(method, arguments):
                    self._call(request, method, arguments)

    def _call(self, request: Request, method: str, arguments: tuple) -> None:
        if method in ("vm.update", "image.update"):
            request.has_error = True
        elif method in ("vm.detach", "vm.backup"):
            insist(request.owner is None and not request.is_served, f"{request} is asked twice")
            request.serial += 1
            self._start(request)
        elif method != "image.unlock":
            insist(request.owner is not None, f"{method} for {request}, which has ended")
            request.owner = None
            if method == "vm.recover":
                # "Success" keeps a disk, also one that was to be detached.
                request.is_served = (arguments[1] == 1) != (request.kind == "disk-detach")
            elif method == "document.update":
                body = json.loads(ET.fromstring(arguments[1]).findtext("BODY"))
                request.is_served = request.has_effect = body["roles"][0]["cardinality"] == 1

    def pause(self, leader, *, limit_s):
        if self.requests:
            with self.cluster.change("pause"):
                self._reach(leader)
                self.paused_until = self.cluster.clock.now() + limit_s

    def resume(self, _leader):
        self.paused_until = 0.0
