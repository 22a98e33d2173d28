"""Operations that are held in their drivers, all at the same time."""

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.e2e.running import wait_until
from tests.real.across.tasks import FAILING, TASKS
from tests.real.cloud import TIMEOUT_S
from tests.real.in_use.gates import FAILURE, Gates
from tests.real.in_use.operations import FAILED, Request
from tests.real.on_files.site import FileSite

AT_ONCE = 4


class Held:
    """``requests`` has the operation of each task, by its name."""

    def __init__(self, site: FileSite, names: tuple[str, ...]) -> None:
        self._site, self._gates = site, Gates(site.estate)
        self.requests: dict[str, Request] = {}
        self._earlier_runs: dict[str, int] = {}
        self._closed: set[str] = set()
        with ThreadPoolExecutor(AT_ONCE) as pool:
            self._tasks = dict(pool.map(lambda name: (name, TASKS[name](site, name)), names))

    def begin(self, name: str) -> None:
        task = self._tasks[name]
        self._earlier_runs[name] = len(self._gates.list_commands(task.gate))
        self._gates.close(name, task.gate)
        self._closed.add(name)
        self.requests[name] = task.begin()
        self._gates.wait_until_reached(name)

    def release(self, *names: str) -> None:
        for name in self._closed.intersection(names):
            (self._gates.fail if name == FAILING else self._gates.release)(name)
            self._closed.remove(name)

    def abandon(self, name: str) -> None:
        """End the driver's script on the host, before the held command."""
        self._gates.open(name, takes_effect=False)
        self._closed.remove(name)

    def require_running(self, *names: str) -> None:
        """Their users are still waiting."""
        ended = [name for name in names if self.requests[name].poll(self._site)]
        assert not ended, ended

    def require_not_repeated(self) -> None:
        runs = {
            name: len(self._gates.list_commands(task.gate)) - self._earlier_runs[name]
            for name, task in self._tasks.items()
        }
        wrong = {name: count for name, count in runs.items() if count != 1}
        assert not wrong, f"runs of the held commands: {wrong}"

    def require_ended(self, *names: str) -> None:
        """Each completes without an error, and is recorded. FAILING shows its driver's error."""
        with ThreadPoolExecutor(AT_ONCE) as pool:
            ends = {name: pool.submit(self._require_ended, name) for name in names}
        errors = [f"{name}: {end.exception()!r}" for name, end in ends.items() if end.exception()]
        assert not errors, "\n".join(errors)

    def _require_ended(self, name: str) -> None:
        site, request = self._site, self.requests[name]
        if name == FAILING:
            wait_until(name, lambda: request.poll(site), timeout_s=TIMEOUT_S, interval_s=1)
            error = self._read_error(request)
            assert (request.outcome, "RESIZEDISK: " in error) == (FAILED, True), error
            # OpenNebula shortens that attribute, and refers to the log.
            log = site.estate.sh(site.estate.leader(), f"cat /var/log/one/{request.id}.log")
            assert FAILURE in log.rpartition("New LCM state is DISK_RESIZE")[2], log
            return
        request.require_completed(site)
        self._tasks[name].record(request)
        if request.pool == "vm":
            assert not (error := self._read_error(request)), error

    def _read_error(self, request: Request) -> str:
        return self._site.read("vm", request.id).findtext("USER_TEMPLATE/ERROR", "")


@contextlib.contextmanager
def holding(site: FileSite, *names: str) -> Iterator[Held]:
    """All these tasks are at their gates when the block begins, and none after it."""
    held = Held(site, names)
    try:
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(held.begin, names))
        held.require_running(*names)
        yield held
    finally:
        held.release(*names)
