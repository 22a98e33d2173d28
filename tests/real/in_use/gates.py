"""Slows the drivers down on the hypervisors, where ``install_gates.sh`` wraps their programs."""

import contextlib
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from tests.e2e.running import wait_until
from tests.real.estate import Estate

DIRECTORY = "/var/tmp/gates"
#: Keeps OneFlow's requests to save a service from reaching oned.
FLOW_RULE = "OUTPUT -o lo -p tcp --dport 2633 -m string --algo bm --string document.update -j DROP"


@dataclass(frozen=True)
class Gates:
    estate: Estate

    def _on_hosts(self, script: str) -> str:
        return "".join(
            self.estate.sh(host, f"cd {DIRECTORY}; {script}") for host in self.estate.hypervisors
        )

    @contextlib.contextmanager
    def delaying(self, seconds: float) -> Iterator[None]:
        """Each command that changes a domain or a volume takes so much longer."""
        self._on_hosts(f"echo {seconds} > delay")
        try:
            yield
        finally:
            self._on_hosts("rm delay")

    def close(self, name: str, pattern: str) -> None:
        """Hold the first command on each host that matches this regular expression."""
        self._on_hosts(f"rm -rf {name}.*; echo {shlex.quote(pattern)} > {name}.pattern")

    def wait_until_reached(self, name: str) -> None:
        def is_reached() -> bool:
            return bool(self._on_hosts(f"[ ! -e {name}.reached ] || echo yes"))

        wait_until(f"a driver at the gate {name}", is_reached, timeout_s=300, interval_s=1)
        self._on_hosts(f"rm {name}.pattern")

    def open(self, name: str, *, takes_effect: bool) -> None:
        """End the driver's script, after or before the held command."""
        self._on_hosts(f"echo {'after' if takes_effect else 'before'} > {name}.open")

    def release(self, name: str) -> None:
        """Let the driver's script continue."""
        self._on_hosts(f"echo released > {name}.open")

    @contextlib.contextmanager
    def holding_flow(self, leader: str) -> Iterator[None]:
        """OneFlow can create VMs, but cannot add them to their service."""
        # The front-ends have no iptables of their own.
        self.estate.in_network_of(leader, f"iptables --insert {FLOW_RULE}")
        try:
            yield
        finally:
            self.estate.in_network_of(leader, f"iptables --delete {FLOW_RULE}")
