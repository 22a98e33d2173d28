"""One operation of each kind, held in its driver, so that the leader's crash certainly ends it."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from tests.e2e.running import wait_until
from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import Request
from tests.real.in_use.site import Site
from tests.real.in_use.workload import UNACKNOWLEDGED


@dataclass(frozen=True)
class Kind:
    """An operation, and the driver's command at which it is held.

    :param pattern: has the VM's ``{id}`` and ``{uuid}``.
    :param preparation: brings a running VM into the state that the operation needs.
    """

    operation: Callable[..., Request]
    pattern: str
    needs_vm: bool = True
    preparation: Callable[[Site, int], Request] | None = None


_EPILOG = "^rbd .* rm one/one-[0-9]+-{id}-0"
#: Of a second service. The scale-up is ``Interruptions.cardinality``.
SCALE_DOWN = "scale-down"
KINDS = {
    "terminate": Kind(operations.terminate, "destroy {uuid}"),
    "epilog": Kind(operations.terminate, _EPILOG),
    "power-off": Kind(operations.power_off, "destroy {uuid}"),
    "resume": Kind(operations.resume, "create .*/{id}/deploy", preparation=operations.power_off),
    "migrate": Kind(operations.migrate, "migrate .*{uuid}"),
    "attach": Kind(operations.attach, "attach-device {uuid}"),
    "detach": Kind(operations.detach, "detach-disk .*{uuid}", preparation=operations.attach),
    "snapshot": Kind(operations.snapshot, "snap create one/one-[0-9]+-{id}-0@"),
    "backup": Kind(operations.back_up, "export .*one/one-[0-9]+-{id}-0@"),
    "prolog": Kind(operations.deploy_directly, " clone .*-0$", needs_vm=False),
    "boot": Kind(operations.deploy_directly, "create .*/deployment.0", needs_vm=False),
    "create-image": Kind(operations.create_image, " create .*--size", needs_vm=False),
    "clone-image": Kind(operations.clone_image, " copy ", needs_vm=False),
}


class Interruptions:
    """``requests`` has the held operation of each kind, by its name."""

    def __init__(self, site: Site) -> None:
        self._site, self._gates = site, Gates(site.estate)
        self.requests: dict[str, Request] = {}
        #: The size that the interrupted request asked of the service.
        self.cardinality = 0
        self._depot = 0
        #: Of the report of the command that recovered them.
        self.notes: list[str] = []

    def _prepare_vms(self) -> dict[str, int]:
        site = self._site
        deployed = {name: operations.deploy(site) for name, kind in KINDS.items() if kind.needs_vm}
        self._depot = site.start_service("depot")
        vms = {name: request.require_completed(site) for name, request in deployed.items()}
        for request in [k.preparation(site, vms[n]) for n, k in KINDS.items() if k.preparation]:
            request.require_completed(site)
        return vms

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        """Begin all operations. The block must end the leader; :meth:`release` comes after that."""
        site, vms = self._site, self._prepare_vms()
        for name, kind in KINDS.items():
            arguments = [vms[name]] if kind.needs_vm else []
            uuid = site.read("vm", vms[name]).findtext("DEPLOY_ID") if kind.needs_vm else ""
            self._gates.close(name, kind.pattern.format(id=vms.get(name), uuid=uuid))
            self.requests[name] = kind.operation(site, *arguments)
            # Other operations could pass these gates, so they are reached one at a time.
            if not kind.needs_vm:
                self._gates.wait_until_reached(name)
        first = site.read_service(self._depot)["roles"][0]["nodes"][0]["deploy_id"]
        self._gates.close(SCALE_DOWN, _EPILOG.format(id=first))
        self.requests[SCALE_DOWN] = operations.scale(site, 1, self._depot)
        for name in (*vms, SCALE_DOWN):
            self._gates.wait_until_reached(name)
        with self._gates.holding_flow(site.estate.leader()):
            self._begin_scaling()
            yield

    def _begin_scaling(self) -> None:
        site = self._site
        self.cardinality = site.read_service(site.service)["roles"][0]["cardinality"] + 2
        count = len(site.list("vm", -1))

        def scale() -> None:
            with contextlib.suppress(*UNACKNOWLEDGED):
                operations.scale(site, self.cardinality)

        threading.Thread(target=scale, daemon=True).start()
        wait_until("the service's VMs", lambda: len(site.list("vm", -1)) == count + 2, interval_s=1)

    def release(self, *, takes_effect: bool) -> None:
        for name in self.requests:
            self._gates.open(name, takes_effect=takes_effect)

    def list_unanswered(self) -> list[Request]:
        return [request for request in self.requests.values() if not request.poll(self._site)]

    def remove_vms(self) -> None:
        """Make room for the next round."""
        site = self._site
        site.ask_flow("DELETE", f"/service/{self._depot}")
        vms = [request.id for request in self.requests.values() if request.pool == "vm"]
        left = [vm for vm in vms if operations.state_of(site.read("vm", vm)) != operations.DONE]
        for request in [*map(partial(operations.terminate, site), left), operations.scale(site, 1)]:
            request.require_completed(site)
