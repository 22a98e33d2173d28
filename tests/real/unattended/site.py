"""Three podman hosts with a zone of real packages, and clients of its services."""

import contextlib
import http.client
import itertools
import shutil
import threading
import time
from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tests.e2e.conftest import lab_of, wait_whole
from tests.e2e.containers import run_script
from tests.e2e.lab import ROOT
from tests.e2e.podman_hosts import HostedLab
from tests.faults.outages import VOLUMES, VOLUMES_SIZE
from tests.real.cloud import PORTS
from tests.real.images import SCRIPTS
from tests.real.lab import LOGS

NAME, NET = "unattended", "10.201.88"
#: The path that is asked for, and the status of a good answer. OneFlow checks the login with oned.
REQUESTS = {"OneGate": ("/vm", 401), "OneFlow": ("/no-such-path", 404)}
#: Clients of the virtual IP reach the services.
LISTEN = r"""#!/bin/bash
sed -i -E 's/^( *:(host|bind):).*/\1 0.0.0.0/' /etc/one/one{gate,flow}-server.conf
"""


@dataclass(frozen=True)
class UnattendedLab(HostedLab):
    host_count = 3

    @property
    def platform(self) -> dict[str, object]:
        return {"kind": "podman", "hosts": [*self.hosts.values()], "ssh": {"user": "deploy"}}

    def save_logs(self, name: str) -> None:
        (directory := LOGS / name).mkdir(parents=True, exist_ok=True)
        for address in self.running():
            node = self._container(address)
            (directory / f"{node}.log").write_text(run_script(node, SCRIPTS / "print_logs.sh"))


@contextlib.contextmanager
def unattended_zone(
    version: str, logs: str, size: int = 3, more: str = ""
) -> Iterator[UnattendedLab]:
    """:param more: further sections of the configuration."""
    lab = UnattendedLab(ROOT / ".cache" / NAME, NAME, NET, size)
    lab.remove_hosts()
    shutil.rmtree(LOGS / logs, ignore_errors=True)
    with lab_of(NAME, NAME, NET, version=version, bakes=(), keep=2):
        for note in lab.folder.glob("state/*.json"):
            note.unlink()  # of an earlier run's zone
        (script := lab.folder / "listen.sh").write_text(LISTEN)
        lab.prepare(version=version, scripts=(script,))
        config = lab.folder / "cluster.yaml"
        packages = "image:\n  packages: [opennebula, opennebula-flow, opennebula-gate]\n"
        config.write_text(config.read_text().replace("image:\n", packages) + more)
        try:
            lab.start_hosts()
            for host in lab.hosts:
                run_script(host, f"mount --mkdir -t tmpfs -o size={VOLUMES_SIZE} tmpfs {VOLUMES}")
            lab.onebaton("bake", timeout_s=1200)
            lab.onebaton("bootstrap", timeout_s=1200)
            wait_whole(lab)
            yield lab
        finally:
            try:
                lab.save_logs(logs)
            finally:
                lab.remove_hosts()
                lab.prepare(version=version)


def find_longest_pauses(**answers: Sequence[float]) -> dict[str, float]:
    return {
        name: max(later - earlier for earlier, later in itertools.pairwise(sorted(times)))
        for name, times in answers.items()
    }


@contextlib.contextmanager
def asking_services(lab: UnattendedLab) -> Iterator[dict[str, list[float]]]:
    """Yields the times of each service's good answers. The block ends with one of each."""
    answers = {name: [time.monotonic()] for name in REQUESTS}
    ended: list[float] = []

    def ask(name: str) -> None:
        path, status = REQUESTS[name]
        login = {"Authorization": f"Basic {b64encode(lab.session.encode()).decode()}"}
        while not ended or answers[name][-1] < ended[0] > time.monotonic() - 30:
            connection = http.client.HTTPConnection(lab.vips[0], PORTS[name], timeout=2)
            with (
                contextlib.closing(connection),
                contextlib.suppress(OSError, http.client.HTTPException),
            ):
                connection.request("GET", path, headers=login)
                if connection.getresponse().status == status:
                    answers[name].append(time.monotonic())
            time.sleep(0.5)

    clients = [threading.Thread(target=ask, args=(name,)) for name in REQUESTS]
    for client in clients:
        client.start()
    try:
        yield answers
    finally:
        ended.append(time.monotonic())
        for client in clients:
            client.join()
    silent = [name for name, times in answers.items() if times[-1] < ended[0]]
    assert not silent, f"no answer from {silent}"
