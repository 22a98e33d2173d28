"""Users who begin one short operation after the other, on files and on Ceph."""

import contextlib
import itertools
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from xml.etree.ElementTree import Element

from tests.e2e.running import wait_until
from tests.real.across.site import CEPH_BASE, CEPH_SYSTEM
from tests.real.across.tasks import TASKS, begin_deletion
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import Estate
from tests.real.in_use import operations as ops
from tests.real.in_use.operations import AT_REST, COMPLETED, RUNNING, Request, state_of
from tests.real.in_use.site import SYSTEM
from tests.real.on_files.ledger import BLOCK_BYTES, DISK_MIB, checksum_of
from tests.real.on_files.patient import PatientSite
from tests.real.on_files.site import SSH_SYSTEM

#: What the user of a VM on each system datastore does in turn.
ROUTINES = {
    SSH_SYSTEM: (ops.resize, ops.migrate, ops.attach, ops.detach, ops.resize, ops.undeploy),
    # libvirt refuses a live migration here, because the shared directory looks local to it.
    SYSTEM: (ops.attach, ops.detach, ops.back_up, ops.suspend),
    CEPH_SYSTEM: (
        *(ops.snapshot, ops.attach, ops.delete_snapshot, ops.detach),
        *(ops.migrate, ops.back_up, ops.power_off),
    ),
}
IMAGE_TASKS = ("ceph-clone-image", "download", "ceph-create-image", "clone-image")
#: oned acknowledges some operations before it stores that they have begun. After this time at
#: rest, a VM's user concludes that its operation never will.
NOT_BEGUN, NOT_BEGUN_S = "not begun", 30.0
#: The operator has removed the object.
REMOVED = "removed"
POLL_S = 0.5


class Workload:
    """``requests`` has the operations that have an outcome."""

    def __init__(self, estate: Estate) -> None:
        self._site, self._stop = PatientSite(estate), threading.Event()
        self._users: list[Future] = []
        #: While it is cleared, users only wait for the operations that they have begun.
        self.may_begin = threading.Event()
        self.requests: list[Request] = []
        #: Subjects that were left to the operator. Their users give them up.
        self.abandoned: set[str] = set()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """One user has the VMs on files, and one has the VM on Ceph and the images."""
        users = (
            (self._use_vm(SSH_SYSTEM), self._use_vm(SYSTEM)),
            (self._use_vm(CEPH_SYSTEM), self._use_images()),
        )
        with ThreadPoolExecutor() as pool:
            list(pool.map(next, itertools.chain(*users)))
            self._users = [pool.submit(self._alternate, routines) for routines in users]
            try:
                yield
            finally:
                self._stop.set()
        self.require_working()

    def require_working(self) -> None:
        """Raise the error that has ended a user."""
        for user in self._users:
            if user.done():
                user.result()

    def count_outcomes(self) -> Counter:
        return Counter(request.outcome for request in self.requests)

    def _alternate(self, routines: tuple[Iterator[None], ...]) -> None:
        turns = itertools.cycle(routines)
        while not self._stop.is_set():
            if self.may_begin.wait(POLL_S):
                next(next(turns))

    def _use_images(self) -> Iterator[None]:
        images = []
        for name in itertools.cycle(IMAGE_TASKS):
            task = TASKS[name](self._site, name)
            yield self._watch(request := task.begin(), task.record)
            images += [request.id] * (request.outcome == COMPLETED)
            if len(images) > len(IMAGE_TASKS):
                yield self._check_and_delete(images.pop(0))

    def _check_and_delete(self, number: int) -> None:
        site, image = self._site, self._site.read("image", number)
        with site.recording() as ledger:
            expected = checksum_of(ledger.images.pop(image.findtext("NAME")))
        leader = wait_until("a leader", site.estate.leader, interval_s=1)
        assert site.read_checksum(*site.locate_image(image.findtext("SOURCE"), leader)) == expected
        self._watch(begin_deletion(site, number), lambda _request: None)

    def _use_vm(self, datastore: int) -> Iterator[None]:
        site, turns = self._site, itertools.cycle(ROUTINES[datastore])
        while True:
            name = ops.new_name("busy")
            vm = site.allocate_vm(name, datastore, CEPH_BASE * (datastore == CEPH_SYSTEM), "")
            yield self._watch(ops.place(site, vm, datastore), site.complete)
            while f"VM {vm}" not in self.abandoned:
                info, operation = site.read("vm", vm), ops.resume
                if state_of(info) == RUNNING:
                    operation = next(one for one in turns if _is_possible(one, info))
                    if len(site.read_ledger().disks[name]) * BLOCK_BYTES < DISK_MIB << 20:
                        site.write(vm)
                yield self._watch(operation(site, vm), site.complete)

    def _watch(self, request: Request, record: Callable[[Request], None]) -> None:
        site, busy_at = self._site, time.monotonic()

        def find_outcome() -> str:
            nonlocal busy_at
            if request.subject in self.abandoned:
                return REMOVED
            if request.pool != "vm" or state_of(site.read("vm", request.id)) not in AT_REST:
                busy_at = time.monotonic()
            return request.poll(site) or NOT_BEGUN * (time.monotonic() - busy_at > NOT_BEGUN_S)

        request.outcome = wait_until(
            str(request), find_outcome, timeout_s=TIMEOUT_S, interval_s=POLL_S
        )
        if request.outcome == COMPLETED:
            record(request)
        self.requests.append(request)


def _is_possible(operation: Callable, vm: Element) -> bool:
    """An earlier operation may have failed. The checker restores backups of one disk."""
    has_one_disk = len(ops.disks_of(vm)) == 1
    needs = {
        ops.attach: has_one_disk,
        ops.back_up: has_one_disk,
        ops.detach: not has_one_disk,
        ops.delete_snapshot: bool(ops.snapshots_of(vm)),
    }
    return needs.get(operation, True)
