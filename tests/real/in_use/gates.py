"""Slows the drivers down on the hypervisors, where ``install_gates.sh`` wraps their programs."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path

from tests.e2e.running import wait_until
from tests.real.estate import Estate

DIRECTORY = "/var/tmp/gates"
FAILURE = "the storage has failed"
#: Keeps OneFlow's requests to save a service from reaching oned.
FLOW_RULE = "OUTPUT -o lo -p tcp --dport 2633 -m string --algo bm --string document.update -j DROP"


@dataclass(frozen=True)
class Gates:
    estate: Estate

    @cached_property
    def _directories(self) -> list[Path]:
        return [self.estate.locate(host, DIRECTORY) for host in self.estate.hypervisors]

    def _find(self, pattern: str) -> list[Path]:
        return [path for directory in self._directories for path in directory.glob(pattern)]

    def _write(self, name: str, line: object) -> None:
        for directory in self._directories:
            (directory / name).write_text(f"{line}\n")
            (directory / name).chmod(0o644)

    def _remove(self, pattern: str) -> None:
        for path in self._find(pattern):
            (path.rmdir if path.is_dir() else path.unlink)()

    @contextlib.contextmanager
    def delaying(self, seconds: float) -> Iterator[None]:
        """Each command that changes a domain or a volume takes so much longer."""
        self._write("delay", seconds)
        try:
            yield
        finally:
            self._remove("delay")

    def close(self, name: str, pattern: str) -> None:
        """Hold the first command on each host that matches this regular expression."""
        self._remove(f"{name}.*")
        self._write(f"{name}.pattern", pattern)

    def wait_until_reached(self, name: str) -> None:
        is_reached = partial(self._find, f"{name}.reached")
        wait_until(f"a driver at the gate {name}", is_reached, timeout_s=300)
        self._remove(f"{name}.pattern")

    def remove(self, name: str) -> bool:
        """Returns whether a driver has reached the gate."""
        is_reached = bool(self._find(f"{name}.reached"))
        self._remove(f"{name}.pattern")
        return is_reached

    def open(self, name: str, *, takes_effect: bool) -> None:
        """End the driver's script, after or before the held command."""
        self._write(f"{name}.open", "after" if takes_effect else "before")

    def release(self, name: str) -> None:
        """Let the driver's script continue."""
        self._write(f"{name}.open", "released")

    def fail(self, name: str) -> None:
        """The held command fails with the message FAILURE, and the driver's script continues."""
        self._write(f"{name}.open", "failing")

    def list_commands(self, pattern: str) -> list[str]:
        """The matching commands that the drivers have started on any host."""
        text = "".join(path.read_text() for path in self._find("commands"))
        return [*filter(re.compile(pattern).search, text.splitlines())]

    @contextlib.contextmanager
    def holding_flow(self, leader: str) -> Iterator[None]:
        """OneFlow can create VMs, but cannot add them to their service."""
        # The front-ends have no iptables of their own.
        self.estate.in_network_of(leader, f"iptables --insert {FLOW_RULE}")
        try:
            yield
        finally:
            self.estate.in_network_of(leader, f"iptables --delete {FLOW_RULE}")
