"""Faults that end by themselves, on one node. A zone has to survive them without a command."""

import time
from collections.abc import Callable
from functools import partial

from tests.e2e.containers import run_script
from tests.e2e.lab import Lab
from tests.e2e.podman_hosts import HostedLab, list_nodes
from tests.faults.faults import container_at, partition

#: Acts on the node at an address, for about that many seconds.
Outage = Callable[[Lab, str, float], None]
UNITS = {"oned": "opennebula", "MariaDB": "mariadb", "supervisor": "onebaton-supervisor"}
#: The hosts keep their nodes' volumes on a file system of this size.
VOLUMES, VOLUMES_SIZE = "/var/lib/containers/storage/volumes", "4g"
STUCK_DRIVER = """
(trap '' TERM; exec setsid sleep 120) </dev/null >/dev/null 2>&1 &
find /sys/fs/cgroup -path '*/opennebula.service/cgroup.procs' |
  while read -r members; do echo $! >"$members"; done
"""


def cut_off(lab: Lab, address: str, seconds: float, **direction: bool) -> None:
    with partition(lab, address, *(a for a in lab.running() if a != address), **direction):
        time.sleep(seconds)


def _signal(lab: Lab, address: str, unit: str, signal: str) -> None:
    """Only the main process. After an earlier fault, there may be none."""
    lab.sh(address, f"systemctl kill --kill-whom=main --signal={signal} {unit} || true")


def kill(unit: str, lab: Lab, address: str, _seconds: float) -> None:
    _signal(lab, address, unit, "KILL")


def kill_oned_before_its_driver(lab: Lab, address: str, seconds: float) -> None:
    """One of the unit's processes outlives ``oned``, and ignores SIGTERM."""
    lab.sh(address, STUCK_DRIVER)
    kill(UNITS["oned"], lab, address, seconds)


def freeze(unit: str, lab: Lab, address: str, seconds: float) -> None:
    _signal(lab, address, unit, "STOP")
    time.sleep(seconds)
    _signal(lab, address, unit, "CONT")


def _find_host(lab: HostedLab, address: str) -> str:
    return next(host for host in lab.hosts if container_at(lab, address) in list_nodes(host))


def kill_node(lab: HostedLab, address: str, _seconds: float) -> None:
    """Its host starts it again."""
    run_script(_find_host(lab, address), f"podman kill {container_at(lab, address)}")


def freeze_node(lab: HostedLab, address: str, seconds: float) -> None:
    host, node = _find_host(lab, address), container_at(lab, address)
    run_script(host, f"podman pause {node}")
    time.sleep(seconds)
    run_script(host, f"podman unpause {node}")


def fill_disk(lab: HostedLab, address: str, seconds: float) -> None:
    """The disk of the database, the logs and ``/var/lib/one`` shrinks to what is in use."""
    host = _find_host(lab, address)
    resize = f"mount -o remount,size={{}} {VOLUMES}"
    used = f"$(df --output=used -k {VOLUMES} | tail -n 1 | tr -d ' ')k"
    run_script(host, f"until {resize.format(used)}; do :; done", timeout_s=30)
    time.sleep(seconds)
    run_script(host, resize.format(VOLUMES_SIZE))


#: Each with the shortest and the longest duration in seconds.
OUTAGES: dict[str, tuple[Outage, float, float]] = {
    "partition": (cut_off, 12, 25),
    "short partition": (cut_off, 1, 8),
    "partition, it hears": (partial(cut_off, hears=True), 8, 20),
    "partition, it speaks": (partial(cut_off, speaks=True), 8, 20),
    **{f"killed {name}": (partial(kill, unit), 0, 0) for name, unit in UNITS.items()},
    **{f"frozen {name}": (partial(freeze, unit), 3, 25) for name, unit in UNITS.items()},
    "killed oned, with a stuck driver": (kill_oned_before_its_driver, 0, 0),
    "killed node": (kill_node, 0, 0),
    "frozen node": (freeze_node, 3, 25),
    "full disk": (fill_disk, 10, 25),
}
