"""Users who work through a write downtime."""

import http.client
import re
import time
import xmlrpc.client
from collections.abc import Callable
from functools import partial
from xml.parsers.expat import ExpatError

from tests.real.cloud import TIMEOUT_S
from tests.real.in_use import operations
from tests.real.on_files.site import FileSite

NO_ANSWER = (OSError, http.client.HTTPException, xmlrpc.client.Error, ExpatError)
#: oned's refusal if it knows no leader, cannot reach it, or the zone is disabled.
NOT_SERVING = re.compile("Cannot process request|RPC call|HTTP POST")
IMAGE_DELETE = "7"


class PatientSite(FileSite):
    """Repeats an unacknowledged call, unless the cloud shows that it has taken effect."""

    def call(self, method: str, *arguments):
        return self._insist(super().call, method, arguments)

    def call_as_user(self, method: str, *arguments):
        return self._insist(super().call_as_user, method, arguments)

    def _insist(self, send: Callable, method: str, arguments: tuple):
        find_effect, until = self._watch(method, arguments), time.monotonic() + TIMEOUT_S
        while True:
            try:
                return send(method, *arguments)
            except (AssertionError, *NO_ANSWER) as error:
                is_down = isinstance(error, NO_ANSWER) or NOT_SERVING.search(str(error))
                if not is_down or time.monotonic() > until:
                    raise
            time.sleep(1)
            if (number := find_effect()) is not None:
                return number

    def _watch(self, method: str, arguments: tuple) -> Callable[[], int | None]:
        """The function returns the object's id if this call has changed it since now."""
        pool, action = method.split(".")
        if action in ("info", "chown"):
            return lambda: None
        if action == "allocate":
            return partial(self._find_new, pool, re.match(r"NAME = (\S+)", arguments[0])[1])
        if action == "clone":
            return partial(self._find_new, pool, arguments[1])
        number = arguments[action == "action"]
        observe = self._is_deleted if method == "image.delete" else self._describe_vm
        before = observe(number)
        return lambda: None if observe(number) == before else number

    def _find_new(self, pool: str, name: str) -> int | None:
        found = self.list(pool, *[-1] * (pool == "vm")).findtext(f"*[NAME='{name}']/ID")
        return None if found is None else int(found)

    def _is_deleted(self, image: int) -> bool:
        return self.list("image").findtext(f"IMAGE[ID='{image}']/STATE") in (None, IMAGE_DELETE)

    def _describe_vm(self, number: int) -> tuple:
        vm = self.read("vm", number)
        return (
            *(operations.state_of(vm), operations.disks_of(vm), operations.snapshots_of(vm)),
            *(operations.last_backup_of(vm), vm.findtext(".//HISTORY[last()]/HID")),
        )
