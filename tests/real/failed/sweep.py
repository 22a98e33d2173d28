"""Makes each operation fail at each command of its driver, whichever commands the release runs.

A failure can make OpenNebula itself damage a VM. So these VMs are not compared with the ledger, but
with what they were after their failure.
"""

import re
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from tests.e2e.running import wait_until
from tests.real.across.tasks import ALL_HABITS
from tests.real.cloud import TIMEOUT_S
from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import (
    AT_REST,
    DONE,
    POWEROFF,
    RUNNING,
    STOPPED,
    SUSPENDED,
    UNDEPLOYED,
    Request,
    new_name,
    state_of,
)
from tests.real.in_use.site import SYSTEM
from tests.real.on_files.site import DRIVER_REPORT_S, SSH_SYSTEM, FileSite
from tests.real.on_files.users import Habit, prepare

AT_ONCE = 6
#: oned begins most operations only after it has answered the call, and some leave no trace.
PATIENCE_S = 10.0
#: ``LCM_STATE`` of a VM that waits for ``onevm recover``.
FAILURE_STATES = {*map(str, (*range(36, 43), 44, *range(46, 51), 61))}
UNKNOWN = ("3", "16")
#: The operations of ``one.vm.recover``.
FAILURE, RETRY, DELETE = 0, 2, 3
_NAMES = (
    *("cbt-backup", "live-migrate", "cold-migrate", "stop", "undeploy", "suspend", "attach"),
    *("detach", "snapshot", "resize", "delete-system-snapshot"),
)
OPERATIONS = {
    **{name: ALL_HABITS[name] for name in _NAMES},
    "system-snapshot": Habit(operations.snapshot_system, SYSTEM, ""),
    "boot": Habit(operations.resume, SYSTEM, "", state=POWEROFF),
    "restore": Habit(operations.resume, SYSTEM, "", preparation=operations.suspend),
    "terminate": Habit(operations.terminate, SSH_SYSTEM, ""),
}
#: The call with which a user gives up an operation whose driver hangs.
CANCELLATIONS = {
    "cbt-backup": ("vm.backupcancel",),
    "live-migrate": ("vm.recover", FAILURE),
    "snapshot": ("vm.recover", FAILURE),
    "stop": ("vm.recover", DELETE),
}
#: The program, and its subcommand if it has some. The monitoring's calls are read-only.
_COMMAND = re.compile(
    r"(virsh) (?:(?:--connect|-c) \S+ |-\S+ )*(\S+)|(qemu-img) (\S+)|(tar|rsync|dd) ()"
)


@dataclass(frozen=True)
class Failure:
    operation: str
    command: str
    vm: int


def fail_each_command(site: FileSite) -> list[Failure]:
    with ThreadPoolExecutor(AT_ONCE) as pool:
        swept = pool.map(partial(_sweep, site), OPERATIONS)
        cancelled = pool.map(partial(_cancel, site), CANCELLATIONS)
        failures = [*(one for failures in swept for one in failures), *cancelled]
    _correct_domains(site)
    return failures


def _sweep(site: FileSite, name: str) -> list[Failure]:
    """One operation succeeds, and shows the commands. A VM that is left as it was is used again."""
    gates, habit, failures = Gates(site.estate), OPERATIONS[name], []
    vm = prepare(site, new_name(name), habit)
    for program, subcommand in _list_commands(site, habit, vm):
        if habit.preparation or state_of(site.read("vm", vm)) != habit.state:
            vm = prepare(site, new_name(name), habit)
        gates.close(name, f"^{program} (.* )?{subcommand}.*{_mention(site, vm)}")
        gates.fail(name)
        _wait_until_settled(site, vm, habit.operation(site, vm))
        if gates.remove(name):
            failures.append(Failure(name, f"{program} {subcommand}".strip(), vm))
    assert failures, name
    return failures


def _list_commands(site: FileSite, habit: Habit, vm: int) -> list[tuple[str, str]]:
    list_lines = partial(Gates(site.estate).list_commands, _mention(site, vm))
    earlier = Counter(list_lines())
    habit.operation(site, vm).require_completed(site)
    time.sleep(DRIVER_REPORT_S)
    lines = [line for line in Counter(list_lines()) - earlier if "--readonly" not in line]
    matches = filter(None, map(_COMMAND.match, lines))
    return [*dict.fromkeys(tuple(w for w in one.groups() if w is not None) for one in matches)]


def _mention(site: FileSite, vm: int) -> str:
    """Matches the VM's domain or directory, in Python and in bash."""
    uuid = site.read("vm", vm).findtext("DEPLOY_ID")
    return f"({uuid}|(one-|/datastores/+[0-9]+/+| - ){vm}([^0-9]|$))"


def _cancel(site: FileSite, name: str) -> Failure:
    gates, habit, gate = Gates(site.estate), OPERATIONS[name], f"cancelled-{name}"
    vm = prepare(site, new_name(gate), habit)
    gates.close(gate, habit.gate.format(id=vm, uuid=site.read("vm", vm).findtext("DEPLOY_ID")))
    habit.operation(site, vm)
    gates.wait_until_reached(gate)
    method, *arguments = CANCELLATIONS[name]
    site.call(method, vm, *arguments)
    time.sleep(DRIVER_REPORT_S)
    gates.fail(gate)
    _wait_until_settled(site, vm)
    return Failure(name, "cancelled", vm)


def _wait_until_settled(site: FileSite, vm: int, request: Request | None = None) -> None:
    began = time.monotonic()

    def is_settled() -> bool:
        has_begun = (request and request.poll(site)) or time.monotonic() - began > PATIENCE_S
        state = state_of(site.read("vm", vm))
        return has_begun and (state in (*AT_REST, UNKNOWN) or state[1] in FAILURE_STATES)

    wait_until(f"the end of VM {vm}'s operation", is_settled, timeout_s=TIMEOUT_S, interval_s=1)


def _correct_domains(site: FileSite) -> None:
    """As the administrator would: a failed driver can leave a domain paused, or running unnoticed.

    Otherwise the monitoring would change these VMs' states at a later moment.
    """
    for host in site.estate.hypervisors:
        for row in site.estate.sh(host, "virsh.real --quiet list").splitlines():
            _, domain, state = row.split()
            vm = int(domain.removeprefix("one-"))
            if state_of(site.read("vm", vm)) in (POWEROFF, DONE):
                site.estate.sh(host, f"virsh.real destroy {domain}")
            elif state == "paused":
                site.estate.sh(host, f"virsh.real resume {domain}")
                runs = partial(lambda vm: state_of(site.read("vm", vm)) == RUNNING, vm)
                wait_until(f"the report that VM {vm} runs", runs, timeout_s=TIMEOUT_S)


def list_vms(site: FileSite) -> list[int]:
    return [int(vm.findtext("ID")) for vm in site.list("vm", -1)]


def read_disks(site: FileSite) -> dict[int, str]:
    """The checksum of each VM's first disk, or why it cannot be read."""

    def read(vm: int) -> str:
        return site.read_checksum(*site.locate_disk(site.read("vm", vm)))

    with ThreadPoolExecutor(AT_ONCE) as pool:
        return dict(zip(vms := list_vms(site), pool.map(read, vms), strict=True))


def start_and_delete(site: FileSite) -> dict[str, str]:
    """Recover or resume each VM, then delete it. Returns the errors of those that did not run."""

    def use(number: int) -> tuple[str, str]:
        state = state_of(site.read("vm", number))
        if state[1] in FAILURE_STATES:
            site.call("vm.recover", number, RETRY)
            _wait_until_settled(site, number)
        if (state := state_of(site.read("vm", number))) in (STOPPED, UNDEPLOYED):
            _wait_until_settled(site, number, operations.place(site, number, SSH_SYSTEM))
        elif state in (POWEROFF, SUSPENDED):
            _wait_until_settled(site, number, operations.resume(site, number))
        vm = site.read("vm", number)
        is_usable = state_of(vm) in (RUNNING, DONE)
        if state_of(vm) != DONE:
            site.call("vm.recover", number, DELETE)
        return vm.findtext("NAME"), "" if is_usable else vm.findtext("USER_TEMPLATE/ERROR", "none")

    with ThreadPoolExecutor(AT_ONCE) as pool:
        return {name: error for name, error in pool.map(use, list_vms(site)) if error}
