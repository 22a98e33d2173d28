"""The canary: one small VM that is deployed, undeployed, resumed and terminated."""

from dataclasses import dataclass
from xml.etree import ElementTree

from onebaton.errors import DeadlineError, OnebatonError, StepFailedError
from onebaton.rollout.steps.step import StepContext
from onebaton.waiting import Pending
from onebaton.zone.api import OneZone, lcm_state_name, vm_state_name

NAME = "onebaton-canary"
#: STATE and LCM_STATE of a VM.
RUNNING, UNDEPLOYED, DONE = (3, 3), (9, 0), (6, 0)
#: Each action, and the state that it leads to. A canary's guest may not know how to shut down.
_LIFE = (("undeploy-hard", UNDEPLOYED), ("resume", RUNNING), ("terminate-hard", DONE))
#: Of ``one.vm.recover``.
_DELETE = 3
#: Filters of pools: objects of all users, or of the caller; then the whole range of ids.
_ALL, _OWN = (-2, -1, -1), (-3, -1, -1)


@dataclass(frozen=True, slots=True)
class Canary:
    """Runs through the virtual IP, like a cloud user; ``timeout_s`` applies to each state."""

    ctx: StepContext
    api: OneZone
    template: str
    timeout_s: float

    def run(self) -> None:
        """Raise an OnebatonError if a step fails. The VM is removed in any case."""
        self._remove_leftovers()
        vm = int(self._call("template.instantiate", self._find_template(), NAME, False, "", False))
        try:
            self._wait(vm, "deploy", RUNNING)
            for action, state in _LIFE:
                self._call("vm.action", action, vm)
                self._wait(vm, action, state)
        except BaseException:
            self._remove(vm)
            raise

    def _find_template(self) -> int:
        pool = self._read("templatepool.info", *_ALL)
        found = [item.findtext("ID", "") for item in pool if item.findtext("NAME") == self.template]
        if len(found) != 1:
            raise StepFailedError(f"verify.template: {len(found)} VM templates have this name")
        return int(found[0])

    def _remove_leftovers(self) -> None:
        """Remove the canary of a killed run. A younger one may be another run's."""
        oldest = self.ctx.clock.now() - (1 + len(_LIFE)) * self.timeout_s
        for vm in self._read("vmpool.info", *_OWN, -1):
            if vm.findtext("NAME") == NAME and int(vm.findtext("STIME", "0")) < oldest:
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
            info = self._read("vm.info", vm)
            state = int(info.findtext("STATE", "")), int(info.findtext("LCM_STATE", ""))
            if error := info.findtext("USER_TEMPLATE/ERROR"):
                raise StepFailedError(f"{action} of VM {vm}: {' '.join(error.split())[:300]}")
            reason = info.findtext("USER_TEMPLATE/SCHED_MESSAGE", "")
            name = lcm_state_name(state[1]) if state[1] else vm_state_name(state[0])
            last = f"{name} {reason}".strip()
            return True if state == desired else Pending(last)

        try:
            what = f"{action} of the canary VM {vm}"
            self.ctx.wait_for(what, poll, timeout_s=self.timeout_s, interval_s=1.0)
        except DeadlineError:
            message = f"{action} of VM {vm} timed out after {self.timeout_s:g} s: {last}"
            raise StepFailedError(message) from None

    def _read(self, method: str, *parameters: object) -> ElementTree.Element:
        return ElementTree.fromstring(str(self._call(method, *parameters)))  # noqa: S314 - of our own oned

    def _call(self, method: str, *parameters: object) -> str | int:
        return self.api.request(self.ctx.vip_endpoint, method, *parameters)
