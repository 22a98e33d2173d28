"""The canary: one small VM that is deployed, undeployed, resumed and terminated."""

import contextlib
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import ClassVar
from xml.etree import ElementTree

from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError, UnavailableError
from onebaton.core.util.lists import name_some
from onebaton.machines.oned.api import OneZone, lcm_state_name, vm_state_name
from onebaton.upgrade.rollout.steps.step import StepContext

#: STATE and LCM_STATE of a VM.
RUNNING, UNDEPLOYED, DONE = (3, 3), (9, 0), (6, 0)
_ACTIVE, _PENDING = 3, "1"
#: In multiples of its timeout: how long a canary waits behind other VMs, and how long it can live.
_TURNS, _WAITS = 12, 16
#: How often a pending canary looks for VMs that hold the scheduler up.
_LOOK_S = 15.0
#: The scheduler gives each host one VM in a round. 6.10 names that among several possible reasons.
_OUTRANKED, _PERHAPS_OUTRANKED = "Dispatch limit reached on hosts", "dispatch limit reached"
#: Of ``one.vm.recover``.
_DELETE = 3
#: Filters of pools: objects of all users, or of the caller; then the whole range of ids.
_ALL, _OWN = (-2, -1, -1), (-3, -1, -1)
#: Returns the system datastore for a VM, from all datastores and the host's cluster.
ChooseDatastore = Callable[[ElementTree.Element, ElementTree.Element, int], int]


def find_templates(api: OneZone, endpoint: str, name: str) -> list[int]:
    pool = api.read_xml(endpoint, "templatepool.info", *_ALL)
    return [int(item.findtext("ID", "")) for item in pool if item.findtext("NAME") == name]


@dataclass(frozen=True, slots=True)
class Canary:
    """Acts like a cloud user; ``timeout_s`` applies to each state."""

    name: ClassVar[str] = "onebaton-canary"
    ctx: StepContext
    api: OneZone
    endpoint: str
    template: str
    timeout_s: float

    def run(self) -> None:
        """Raise an OnebatonError if a step fails. The VM is removed in any case."""
        # A younger one may be another run's.
        self.remove_older(self.ctx.clock.now() - _WAITS * self.timeout_s)
        with self._create(is_held=False) as vm:
            self._wait_for_turn(vm)
            self._wait(vm, "deploy", RUNNING)
            # A canary's guest may not know how to shut down.
            self._perform(vm, "undeploy-hard", UNDEPLOYED)
            self._resume(vm)
            self._perform(vm, "terminate-hard", DONE)

    def _wait_for_turn(self, vm: int) -> None:
        """Wait while the scheduler is busy with other VMs. That time is not the canary's.

        From 7.0 on, ``oned`` places no VM until those of its last plan run, or ACTION_TIMEOUT has
        passed (docs/opennebula.md, "The scheduler").
        """
        look_at, others = self.ctx.clock.monotonic() + _LOOK_S, "the scheduler"

        def poll() -> bool | Pending:
            nonlocal look_at, others
            info = self._read("vm.info", vm)
            reason = info.findtext("USER_TEMPLATE/SCHED_MESSAGE", "")
            is_unplaceable = bool(reason) and _PERHAPS_OUTRANKED not in reason.lower()
            if info.findtext("STATE") != _PENDING or is_unplaceable:
                return True
            if self.ctx.clock.monotonic() >= look_at:
                pending = "other pending VMs" if _OUTRANKED in reason else ""
                if not (others := name_some(self._list_starting(), 3) or pending):
                    return True
                look_at = self.ctx.clock.monotonic() + _LOOK_S
            return Pending(f"waiting for {others}")

        try:
            what = f"the turn of the canary VM {vm}"
            self.ctx.wait_for(what, poll, timeout_s=_TURNS * self.timeout_s, interval_s=0.5)
        except DeadlineError:
            raise StepFailedError(
                f"VM {vm} was not placed within {_TURNS * self.timeout_s:g} s, because it was "
                f"waiting for {others}: see ACTION_TIMEOUT in oned.conf"
            ) from None

    def _list_starting(self) -> list[str]:
        """The VMs that are on their way to a host."""
        states = {
            vm.findtext("ID"): lcm_state_name(int(vm.findtext("LCM_STATE", "0")))
            for vm in self._read("vmpool.info", *_ALL, _ACTIVE)
        }
        return [
            f"VM {number} ({state})"
            for number, state in states.items()
            if state.startswith(("PROLOG", "BOOT", "SAVE_MIGRATE", "MIGRATE"))
            if not state.endswith("FAILURE")
        ]

    def _perform(self, vm: int, action: str, result: tuple[int, int]) -> None:
        self._call("vm.action", action, vm)
        self._wait(vm, action, result)

    def _resume(self, vm: int) -> None:
        """Where the scheduler has just placed it, without waiting for the scheduler's next run."""
        record = self._read("vm.info", vm).findall("HISTORY_RECORDS/HISTORY")[-1]
        host, datastore = (int(record.findtext(name, "")) for name in ("HID", "DS_ID"))
        self._call("vm.deploy", vm, host, False, datastore, "")
        self._wait(vm, "resume", RUNNING)

    @contextlib.contextmanager
    def _create(self, *, is_held: bool) -> Iterator[int]:
        template = self._find_template()
        vm = int(self._call("template.instantiate", template, self.name, is_held, "", False))
        try:
            yield vm
        except BaseException:
            self._remove(vm)
            raise

    def _find_template(self) -> int:
        found = find_templates(self.api, self.endpoint, self.template)
        if len(found) != 1:
            raise StepFailedError(f"{len(found)} VM templates have the name {self.template}")
        return found[0]

    def remove_older(self, oldest: float) -> None:
        """Remove the canaries of killed runs that were created before this time."""
        for vm in self._read("vmpool.info", *_OWN, -1):
            if vm.findtext("NAME") == self.name and int(vm.findtext("STIME", "0")) < oldest:
                self._remove(int(vm.findtext("ID", "")))

    def _remove(self, vm: int) -> None:
        try:
            self._call("vm.recover", vm, _DELETE)
        except OnebatonError as error:
            self.ctx.reporter.warn(f"the canary, VM {vm}, was not removed: {error.message}")

    def _wait(self, vm: int, action: str, desired: tuple[int, int]) -> None:
        last = ""

        def poll() -> bool | Pending:
            nonlocal last
            try:
                info = self._read("vm.info", vm)
            except UnavailableError as silence:
                last = silence.summary
                raise
            state = int(info.findtext("STATE", "")), int(info.findtext("LCM_STATE", ""))
            if error := info.findtext("USER_TEMPLATE/ERROR"):
                raise StepFailedError(f"{action} of VM {vm}: {' '.join(error.split())[:300]}")
            reason = info.findtext("USER_TEMPLATE/SCHED_MESSAGE", "")
            name = lcm_state_name(state[1]) if state[1] else vm_state_name(state[0])
            last = f"{name} {reason}".strip()
            return True if state == desired else Pending(last)

        try:
            what = f"{action} of the canary VM {vm}"
            self.ctx.wait_for(what, poll, timeout_s=self.timeout_s, interval_s=0.5)
        except DeadlineError:
            message = f"{action} of VM {vm} timed out after {self.timeout_s:g} s: {last}"
            raise StepFailedError(message) from None

    def _read(self, method: str, *parameters: object) -> ElementTree.Element:
        return self.api.read_xml(self.endpoint, method, *parameters)

    def _call(self, method: str, *parameters: object) -> str | int:
        return self.api.request(self.endpoint, method, *parameters)


class HostCanary(Canary):
    """Bypasses the scheduler, so it can run on a host that is still disabled."""

    name = "onebaton-host-canary"

    def run_on(self, host: int, cluster: int, choose: ChooseDatastore) -> bool:
        """Returns ``False`` if the template's images or networks are not in that cluster."""
        with self._create(is_held=True) as vm:
            info = self._read("vm.info", vm)
            needs = info.findtext("TEMPLATE/AUTOMATIC_REQUIREMENTS", "")
            clusters = re.findall(r"CLUSTER_ID = (\d+)", needs)
            if fits := not clusters or str(cluster) in clusters:
                datastore = choose(info, self._read("datastorepool.info"), cluster)
                self._call("vm.deploy", vm, host, False, datastore, "")
                self._wait(vm, "deploy", RUNNING)
            self._perform(vm, "terminate-hard", DONE)
        return fits
