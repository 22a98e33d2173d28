"""Users who work in the cloud all the time. A seed decides what each of them does next."""

import contextlib
import http.client
import math
import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from functools import partial

from tests.real.in_use import operations
from tests.real.in_use.operations import DONE, POWEROFF, RUNNING, Request, disks_of, state_of
from tests.real.in_use.site import SERVICE_RUNNING, Site

#: The cloud refused a call, or did not answer it.
UNACKNOWLEDGED = (AssertionError, OSError, http.client.HTTPException)
VM_USERS, VMS_A_USER = 2, 2
#: The monitoring can report a VM as running before its driver has ended. OpenNebula then takes that
#: driver's result for the result of the next operation, with or without a failover.
STARTING_S = 20.0
#: Bounds what a run leaves in the cloud.
MAX_REQUESTS = 600
POLL_S = 0.5


class Workload:
    """Runs during its ``with`` block. After it, users only watch their last requests."""

    def __init__(self, site: Site, seed: int, starting_s: float = STARTING_S) -> None:
        self._starting_s = starting_s
        self._site, self._stop = site, threading.Event()
        self.requests: list[Request] = []
        self.refusals: list[str] = []
        users = [self._use_vms] * VM_USERS + [self._use_images_and_service]
        self._threads = [
            threading.Thread(target=use, args=(random.Random(f"{seed}:{number}"),), daemon=True)  # noqa: S311 - seeded
            for number, use in enumerate(users)
        ]

    def __enter__(self) -> "Workload":
        for thread in self._threads:
            thread.start()
        while len(self.requests) < len(self._threads):
            assert all(thread.is_alive() for thread in self._threads)
            time.sleep(POLL_S)
        self.began = time.monotonic()
        return self

    def __exit__(self, *_error: object) -> None:
        self.ended = time.monotonic()
        self._stop.set()
        for thread in self._threads:
            thread.join(150)

    def list_unanswered(self) -> list[Request]:
        """Acknowledged requests that have neither completed, nor failed with an error."""
        return [request for request in self.requests if not request.poll(self._site)]

    def count_outcomes(self) -> Counter:
        return Counter(f"{request.kind} {request.outcome}" for request in self.requests)

    def measure_idle_s(self) -> float:
        """For how long no operation was running."""
        idle_s, busy_until = 0.0, self.began
        for request in sorted(self.requests, key=lambda request: request.began):
            idle_s += max(0.0, min(request.began, self.ended) - busy_until)
            busy_until = max(busy_until, request.ended or math.inf)
        return idle_s + max(0.0, self.ended - busy_until)

    def _is_working(self) -> bool:
        return not self._stop.is_set() and len(self.requests) < MAX_REQUESTS

    def _carry_out(self, operation: Callable[[], Request]) -> Request:
        sent_at = time.monotonic()
        self.requests.append(request := operation())
        request.began = sent_at
        while not request.outcome and not self._stop.wait(POLL_S):
            with contextlib.suppress(*UNACKNOWLEDGED):
                request.poll(self._site)
        return request

    def _use_vms(self, dice: random.Random) -> None:
        site = self._site
        #: From when each of this user's VMs may be used.
        vms: dict[int, float] = {}
        while self._is_working():
            try:
                ready = [vm for vm, since in vms.items() if since <= time.monotonic()]
                if not ready:
                    other = operations.deploy if len(vms) < VMS_A_USER else operations.create_image
                    request = self._carry_out(partial(other, site))
                elif choices := _list_choices(info := site.read("vm", ready[0])):
                    request = self._carry_out(partial(dice.choice(choices), site, ready[0]))
                elif state_of(info) == DONE or state_of(info)[1] in operations.VM_FAILURES:
                    del vms[ready[0]]
                    continue
                else:
                    vms[ready[0]] = time.monotonic() + POLL_S
                    continue
                if request.kind in ("deploy", "resume"):
                    vms[request.id] = time.monotonic() + self._starting_s
            except UNACKNOWLEDGED as error:
                self.refusals.append(str(error))
                time.sleep(POLL_S)

    def _use_images_and_service(self, dice: random.Random) -> None:
        site = self._site
        while self._is_working():
            try:
                choices = [partial(operations.create_image, site)]
                choices += [partial(operations.clone_image, site)]
                service = site.read_service(site.service)
                if service["state"] == SERVICE_RUNNING:
                    size = 1 if service["roles"][0]["cardinality"] > 1 else 2
                    choices += [partial(operations.scale, site, size)] * 2
                self._carry_out(dice.choice(choices))
            except UNACKNOWLEDGED as error:
                self.refusals.append(str(error))
                time.sleep(POLL_S)


def _list_choices(vm) -> list[Callable[[Site, int], Request]]:
    if state_of(vm) == POWEROFF:
        return [operations.resume]
    if state_of(vm) != RUNNING:
        return []
    return [
        operations.detach if len(disks_of(vm)) > 1 else operations.attach,
        *(operations.terminate, operations.power_off, operations.migrate),
        *(operations.snapshot, operations.back_up),
    ]
