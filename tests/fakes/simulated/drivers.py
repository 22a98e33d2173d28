"""The port ``Drivers``: kept drivers finish the requests of ``operations.py``.

The model objects to a result that arrives twice, or for another operation.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tests.fakes.danger import insist
from tests.fakes.simulated.machines import FakeMachine, find_machine
from tests.fakes.simulated.operations import STATES, Request

from onebaton.core.errors import RefusedError
from onebaton.upgrade.operations.handover.model import Examination, Spool, Stamp
from onebaton.upgrade.operations.handover.protocol import parse_results

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

UNKNOWN_DRIVERS = Examination("its drivers are of an unknown kind")
#: A spooler that holds the results cancels itself after this time.
HELD_S = 60.0
#: The driver and the message of each kind of request.
MESSAGES = {
    **dict.fromkeys(("prolog", "epilog"), "tm\tTRANSFER"),
    **dict.fromkeys(("terminate-hard", "poweroff-hard"), "vmm\tCANCEL"),
    **dict.fromkeys(("backup", "increment"), "vmm\tBACKUP"),
    **{"boot": "vmm\tDEPLOY", "migrate": "vmm\tMIGRATE", "poweroff": "vmm\tSHUTDOWN"},
    **{"disk-attach": "vmm\tATTACHDISK", "disk-detach": "vmm\tDETACHDISK"},
    **{"snapshot": "vmm\tDISKSNAPSHOTCREATE", "resize": "vmm\tRESIZEDISK"},
    "image": "datastore\tMKFS",
}


@dataclass
class Spooler:
    machine: FakeMachine
    tenure: tuple
    is_armed: bool = True
    expires_at: float = float("inf")
    stamps: dict | None = None
    requests: list[Request] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)


@dataclass
class SimulatedDrivers:
    """``is_deaf``: ``oned`` stores no result."""

    cluster: "SimulatedCluster"
    examination: Examination = field(default_factory=Examination)
    spoolers: dict[str, Spooler] = field(default_factory=dict)
    marks: dict[tuple, set[str]] = field(default_factory=dict)
    is_deaf: bool = False
    #: The machines on which a leader change counts on a spooler.
    expected: set[str] = field(default_factory=set)

    def commit(self, host, drain_s: float) -> None:
        """Refuse as ``cut_off.sh`` does."""
        is_expected = host.name in self.expected
        self.expected.discard(host.name)
        if is_expected and drain_s and self._reach(host).active:
            self.require_kept(host)

    def outlive(self, machine: FakeMachine) -> None:
        """Its ``oned`` is being stopped."""
        for spooler in self._list_on(machine):
            if spooler.is_armed:
                spooler.is_armed, spooler.stamps = False, self._stamp_all()
                for request in self.cluster.cloud.requests:
                    is_own = request.owner == spooler.tenure and request.kind in MESSAGES
                    if is_own and request.is_working:
                        request.is_kept = True
                        spooler.requests.append(request)

    def tick(self, now: float) -> None:
        for spooler in self.spoolers.values():
            spooler.is_armed &= now < spooler.expires_at
            if not any(spooler.machine is one for one in self.cluster.machines.values()):
                self.crash(spooler.machine)
            for request in [r for r in spooler.requests if now >= r.ends_at]:
                spooler.requests.remove(request)
                request.is_kept = request.is_working = False
                request.has_effect = request.has_network = not request.fails
                request.has_volume &= request.fails == (request.kind == "disk-detach")
                status = "FAILURE" if request.fails else "SUCCESS"
                spooler.lines.append(f"{MESSAGES[request.kind]} {status} {request.id} -")

    def crash(self, machine: FakeMachine) -> None:
        for spooler in self._list_on(machine):
            for request in spooler.requests:
                request.is_kept = False
            spooler.is_armed, spooler.requests = False, []

    def _list_on(self, machine: FakeMachine) -> list[Spooler]:
        return [spooler for spooler in self.spoolers.values() if spooler.machine is machine]

    def _reach(self, host) -> FakeMachine:
        return find_machine(self.cluster.machines, host)

    def _stamp_all(self) -> dict:
        stamps = (
            Stamp("image" if r.kind == "image" else "VM", r.id, r.kind, STATES[r.kind], 0, r.serial)
            for r in self.cluster.cloud.requests
            if r.owner and r.kind in MESSAGES
        )
        return {stamp.subject: stamp for stamp in stamps}

    # The port

    def examine(self, _host):
        return self.examination

    def keep(self, host, spool):
        self.cancel(host)
        self.spoolers[spool] = Spooler(self._reach(host), self.cluster.cloud.tenure)
        self.expected.add(host.name)

    def require_kept(self, host):
        if not any(spooler.is_armed for spooler in self._list_on(self._reach(host))):
            raise RefusedError(f"the spooler on {host.name} is gone")

    def hold(self, host):
        self.require_kept(host)
        for spooler in self._list_on(self._reach(host)):
            spooler.expires_at = self.cluster.clock.now() + HELD_S

    def cancel(self, host):
        self.expected.discard(host.name)
        for spooler in self._list_on(self._reach(host)):
            spooler.is_armed = False

    def read(self, host, spool):
        self._reach(host)
        if (one := self.spoolers.get(spool)) is None:
            return Spool()
        is_running = one.is_armed or bool(one.requests)
        return Spool(is_running, one.is_armed, one.stamps, (*parse_results(one.lines),))

    def list_running(self, host):
        machine = self._reach(host)
        return [
            key for key, one in self.spoolers.items() if one.machine is machine and one.requests
        ]

    def remove(self, host, spool):
        insist(spool not in self.list_running(host), "a running spooler has lost its directory")
        self.spoolers.pop(spool, None)

    def read_stamps(self, leader):
        self._reach(leader.host)
        return self._stamp_all()

    def read_tenure(self, leader, stamps):
        self._reach(leader.host)
        cloud = self.cluster.cloud
        left = [s.subject for s in stamps if cloud.requests[s.id].owner in (None, cloud.tenure)]
        return {*self.marks.get(cloud.tenure, ())}, left

    def deliver(self, leader, parcels):
        cloud = self.cluster.cloud
        for parcel in parcels:
            request = cloud.requests[parcel.result.subject[1]]
            with self.cluster.change(f"deliver for {request.kind} {request.id}"):
                self._reach(leader.host)
                if cloud.tenure is None or cloud.tenure[0] != leader.host.name:
                    continue
                self.marks.setdefault(cloud.tenure, set()).update(parcel.marks)
                insist(request.owner not in (None, cloud.tenure), f"a stray result for {request}")
                cloud.performed[f"deliver {request.id}"] += 1
                if not self.is_deaf:
                    request.owner, request.is_served = None, parcel.result.is_success
                    request.has_error = not request.is_served
