"""Each user has one VM and one habit: start the VM, write to its disk, and do one operation."""

import contextlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import POWEROFF, RUNNING, Request, state_of
from tests.real.in_use.site import SYSTEM
from tests.real.on_files.site import SSH_SYSTEM, FileSite

USERS_AT_ONCE = 3


@dataclass(frozen=True)
class Habit:
    """What a user does with a VM on the system datastore ``datastore``.

    :param gate: the driver's command at which it can be held, with the VM's ``{id}`` or ``{uuid}``.
    :param state: the state in which the user writes to the disk.
    :param preparation: another operation, between that write and this one.
    """

    operation: Callable[..., Request]
    datastore: int
    gate: str
    image: str = ""
    increments: str = ""
    state: tuple[str, str] = RUNNING
    preparation: Callable[..., Request] | None = None


_DESTROY, _SAVE, _MIGRATE = "destroy {uuid}", " save .*{uuid}", " migrate .*{uuid}"
_UPLOAD = "^rsync .*/{id}/backup/"
#: The persistent images, on the shared directory and on the leader's own disk.
SHARED_DATA, LOCAL_DATA = "shared-data", "local-data"
#: By the name of the VM.
HABITS = {
    "undeploy": Habit(operations.undeploy, SSH_SYSTEM, _DESTROY),
    "suspend": Habit(operations.suspend, SYSTEM, _SAVE),
    "snapshot-backup": Habit(
        operations.back_up, SYSTEM, _UPLOAD, increments="SNAPSHOT", state=POWEROFF
    ),
    "stop": Habit(operations.stop, SSH_SYSTEM, _SAVE),
    "live-migrate": Habit(operations.migrate, SSH_SYSTEM, _MIGRATE),
    "shared-persistent": Habit(operations.undeploy, SYSTEM, _DESTROY, image=SHARED_DATA),
    "local-persistent": Habit(operations.terminate, SSH_SYSTEM, _DESTROY, image=LOCAL_DATA),
    "cbt-backup": Habit(operations.back_up, SYSTEM, _UPLOAD, increments="CBT"),
    "cold-migrate": Habit(partial(operations.migrate, is_live=False), SSH_SYSTEM, _SAVE),
}
#: These leave the only copy of a disk on the leader.
ON_THE_LEADER = ("undeploy", "stop", "local-persistent")


def work(site: FileSite, *names: str) -> None:
    """Each of these users follows the habit once."""

    def follow(name: str) -> None:
        site.complete(HABITS[name].operation(site, prepare(site, name, HABITS[name])))

    with ThreadPoolExecutor(USERS_AT_ONCE) as pool:
        list(pool.map(follow, names))


@contextlib.contextmanager
def held(site: FileSite, *names: str) -> Iterator[list[Request]]:
    """These users' operations are held in their drivers until the block ends."""
    gates, requests = Gates(site.estate), []
    with contextlib.ExitStack() as stack:
        for name in names:
            habit, vm = HABITS[name], prepare(site, name, HABITS[name])
            uuid = site.read("vm", vm).findtext("DEPLOY_ID")
            gates.close(name, habit.gate.format(id=vm, uuid=uuid))
            stack.callback(gates.release, name)
            requests.append(habit.operation(site, vm))
            gates.wait_until_reached(name)
        yield requests


def prepare(site: FileSite, name: str, habit: Habit) -> int:
    """The VM of this name, with a new block on its disk, and ready for the operation."""
    if name not in site.read_ledger().disks:
        site.create_vm(name, habit.datastore, image=habit.image, increments=habit.increments)
    vm = site.find("vm", name, -1)
    if state_of(site.read("vm", vm)) != habit.state:
        change = operations.resume if habit.state == RUNNING else operations.power_off
        site.complete(change(site, vm))
    site.write(vm)
    if habit.preparation:
        site.complete(habit.preparation(site, vm))
    return vm
