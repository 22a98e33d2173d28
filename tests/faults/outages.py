"""Causes the model's faults on real nodes. Each ends by itself, and the zone has to survive it."""

import contextlib
import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.e2e.containers import run_script
from tests.e2e.lab import Lab
from tests.e2e.podman_hosts import HostedLab, list_nodes
from tests.e2e.running import wait_until
from tests.faults.faults import container_at, partition
from tests.raft.faults import Fault, Kind

from onebaton.core.errors import OnebatonError

#: Acts on the node at an address, for about that many seconds.
Outage = Callable[[HostedLab, str, float], None]
#: The hosts keep their nodes' volumes on a file system of this size.
VOLUMES, VOLUMES_SIZE = "/var/lib/containers/storage/volumes", "4g"
STUCK_DRIVER = """
(trap '' TERM; exec setsid sleep 120) </dev/null >/dev/null 2>&1 &
find /sys/fs/cgroup -path '*/opennebula.service/cgroup.procs' |
  while read -r members; do echo $! >"$members"; done
"""
#: With its default options, it locks all tables until its slow reader has everything.
DUMP = "mariadb-dump opennebula | {{ sleep {seconds}; cat >/dev/null; }}"
SLOW_DISK = """yes 'FLUSH TABLES WITH READ LOCK; DO SLEEP(0.4); UNLOCK TABLES; DO SLEEP(0.01);' |
  timeout {seconds} mariadb"""
ONE_AUTH = "/var/lib/one/.one/one_auth"
PORTS = "{ 2633, 2634 }"
_NUMBERS = itertools.count()


def cause(lab: HostedLab, servers: Sequence[str], faults: Sequence[Fault]) -> None:
    """Returns when all have ended. A fault's numbers are places in ``servers``."""

    def later(seconds: float, act: Callable[[], None]) -> None:
        time.sleep(seconds)
        act()

    with ThreadPoolExecutor(max_workers=100) as threads:
        parts = [
            threads.submit(later, fault.at_s, act)
            for fault in faults
            for act in _split(lab, servers, fault)
        ]
    for part in parts:
        part.result()


def _split(lab: HostedLab, servers: Sequence[str], fault: Fault) -> Iterator[Callable[[], None]]:
    for number in fault.servers:
        yield partial(OUTAGES[fault.kind], lab, servers[number], fault.seconds)
    # Both ends have a rule, so that it outlasts the boot of one.
    for number, address in enumerate(servers):
        rules = [
            f"ip saddr {servers[a]} tcp dport {PORTS} drop" for a, b in fault.links if b == number
        ]
        rules += [
            f"iif != lo ip saddr {servers[b]} tcp sport {PORTS} drop"
            for a, b in fault.links
            if a == number
        ]
        if rules:
            yield partial(_filter, {"input": rules}, lab, address, fault.seconds)


def _try(lab: Lab, address: str, script: str) -> bool:
    """Whether the script has run. After an earlier fault, the node or the process may be gone."""
    with contextlib.suppress(KeyError, OnebatonError):
        lab.sh(address, script)
        return True
    return False


def _change(do: str, undo: str, lab: Lab, address: str, seconds: float) -> None:
    if _try(lab, address, do):
        time.sleep(seconds)
        wait_until(f"the end of a fault on {address}", lambda: _try(lab, address, undo))


def _filter(hooks: dict[str, list[str]], lab: Lab, address: str, seconds: float) -> None:
    table = f"table inet outage{next(_NUMBERS)}"
    chains = "".join(
        f"chain {hook} {{ type filter hook {hook} priority -200; {'; '.join(rules)}; }}; "
        for hook, rules in hooks.items()
    )
    _change(
        f"nft '{table} {{ {chains}}}'", f"nft 'add {table}; delete {table}'", lab, address, seconds
    )


def _run(script: str, lab: Lab, address: str, seconds: float) -> None:
    _try(lab, address, script.format(seconds=f"{seconds:.1f}"))


def _signal(unit: str, signal: str) -> str:
    return f"systemctl kill --kill-whom=main --signal={signal} {unit} || true"


def _freeze(unit: str) -> Outage:
    return partial(_change, _signal(unit, "STOP"), _signal(unit, "CONT"))


def _find_host(lab: HostedLab, address: str) -> str:
    return next(host for host in lab.hosts if container_at(lab, address) in list_nodes(host))


def cut_power(lab: HostedLab, address: str, seconds: float) -> None:
    """The node sends no last packet."""
    host, node = _find_host(lab, address), container_at(lab, address)
    _try(lab, address, "ip link set eth0 down")
    run_script(
        host, f"podman unpause {node}; podman kill {node}; systemctl stop onebaton-node-{node}"
    )
    time.sleep(seconds)
    run_script(host, f"systemctl start --no-block onebaton-node-{node}")


def freeze_node(lab: HostedLab, address: str, seconds: float) -> None:
    host, node = _find_host(lab, address), container_at(lab, address)
    run_script(host, f"podman pause {node} || true")
    time.sleep(seconds)
    run_script(host, f"podman unpause {node} || true")


def cut_off(lab: Lab, address: str, seconds: float) -> None:
    with partition(lab, address, *(a for a in lab.running() if a != address)):
        time.sleep(seconds)


def kill_oned_before_its_driver(lab: Lab, address: str) -> None:
    """One of the unit's processes outlives ``oned``, and ignores SIGTERM."""
    lab.sh(address, STUCK_DRIVER + _signal("opennebula", "KILL"))


def fill_disk(lab: HostedLab, address: str, seconds: float) -> None:
    """The disk of the database, the logs and ``/var/lib/one`` shrinks to what is in use."""
    host = _find_host(lab, address)
    resize = f"mount -o remount,size={{}} {VOLUMES}"
    used = f"$(df --output=used -k {VOLUMES} | tail -n 1 | tr -d ' ')k"
    run_script(host, f"until {resize.format(used)}; do :; done", timeout_s=30)
    time.sleep(seconds)
    run_script(host, resize.format(VOLUMES_SIZE))


OUTAGES: dict[Kind, Outage] = {
    Kind.LOCKED_DATABASE: partial(_run, DUMP),
    Kind.SLOW_DATABASE: partial(_run, SLOW_DISK),
    Kind.FROZEN_DATABASE: _freeze("mariadb"),
    Kind.KILLED_DATABASE: partial(_run, _signal("mariadb", "KILL")),
    Kind.WRONG_LOGIN: partial(
        _change, f"sed -i '1s/$/x/' {ONE_AUTH}", f"sed -i '1s/x$//' {ONE_AUTH}"
    ),
    Kind.KILLED_ONED: partial(_run, _signal("opennebula", "KILL")),
    Kind.FROZEN_ONED: _freeze("opennebula"),
    Kind.RESTARTED_ONED: partial(_run, "systemctl restart --no-block opennebula"),
    Kind.POWER_CUT: cut_power,
    Kind.FROZEN_NODE: freeze_node,
    Kind.KILLED_SUPERVISOR: partial(_run, _signal("onebaton-supervisor", "KILL")),
    Kind.FROZEN_SUPERVISOR: _freeze("onebaton-supervisor"),
    # It is the only program of root that calls the other servers.
    Kind.FILTERED_SUPERVISOR: partial(
        _filter, {"output": [f'oifname != "lo" tcp dport {PORTS} meta skuid 0 drop']}
    ),
}
drop_low_ports = partial(_filter, {"input": [f"tcp sport < 1024 tcp dport {PORTS} drop"]})
