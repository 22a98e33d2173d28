"""How long the inventory of a machine takes, and the logins to 500 hypervisors.

Fails above the limits. Two containers: a front-end, and one whose sshd answers for all hypervisors,
so that this machine does the work of both sides.
"""

import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from tests.integration.frontend_lab import Lab, front_ends

from onebaton.checks.cloud.checks import passed
from onebaton.checks.cloud.probe import Probe, Targets
from onebaton.core.model.secret import Secret
from onebaton.upgrade.adoption.inventory import take

INVENTORY_LIMIT_S, GROWTH_LIMIT, LOGINS_LIMIT_S = 10.0, 1.3, 30.0
FILES, HOSTS, ONE_BY_ONE = 200_000, 500, 10
#: Prints the memory of oneadmin's processes in KiB, several times a second.
WATCH_MEMORY = """for _ in $(seq 600); do
  for pid in $(pgrep -u oneadmin); do echo /proc/$pid/smaps_rollup; done |
    runuser -u oneadmin -- xargs -r cat 2>/dev/null | awk '/^Pss:/ { s += $2 } END { print s + 0 }'
  [ ! -e /tmp/done ] || break; sleep 1
done > /tmp/memory 2>&1 </dev/null &"""


def timed(call: Callable[[], object]) -> float:
    begin = time.monotonic()
    call()
    return time.monotonic() - begin


def measure_inventory(lab: Lab) -> tuple[float, float]:
    """The fastest of three runs, with empty datastores and with full ones."""
    host = lab.hosts[0]
    empty = min(timed(lambda: take(lab.ssh, [host])) for _ in range(3))
    place = "/var/lib/one/datastores/1"
    lab.sh(host, f"mkdir -p {place}; cd {place}; seq {FILES} | xargs touch")
    return empty, min(timed(lambda: take(lab.ssh, [host])) for _ in range(3))


def measure_logins(lab: Lab) -> dict[str, float]:
    front_end, hypervisor = lab.hosts
    lab.frontends.secrets.set_password(front_end, "oneadmin", Secret("unused"))
    lab.sh(front_end, "echo 'StrictHostKeyChecking accept-new' > /var/lib/one/.ssh/config")
    lab.frontends.secrets.copy_secrets(front_end, [hypervisor])
    lab.sh(
        hypervisor,
        "echo 'MaxStartups 200' > /etc/ssh/sshd_config.d/all.conf; systemctl restart ssh",
    )
    lab.sh(front_end, f"seq -f '{hypervisor.address} host%g' {HOSTS} >> /etc/hosts")
    probe = Probe(lab.ssh, lab.frontends.config)
    services, node = probe.read_services(front_end), replace(front_end, identity="ours")

    def log_in(*numbers: int, reached: bool = True) -> None:
        targets = Targets({f"host{number}": "0" for number in numbers}, (), (), (), {}, {}, {})
        found = passed(probe.check_logins(node, targets, services))
        assert sum(item.startswith("hypervisor:") for item, _ in found) == len(numbers) * reached

    everyone = range(1, HOSTS + 1)
    each_s = timed(lambda: [log_in(number) for number in everyone[:ONE_BY_ONE]]) / ONE_BY_ONE
    up_s = timed(lambda: log_in(*everyone))
    silent = "table inet t { chain c { type filter hook input priority 0; tcp dport 22 drop; }; }"
    lab.sh(hypervisor, f"nft '{silent}'")
    lab.sh(front_end, WATCH_MEMORY)
    down_s = timed(lambda: log_in(*everyone, reached=False))
    peak = lab.sh(front_end, "touch /tmp/done; sort -n /tmp/memory | tail -n 1")
    return {"each": each_s, "up": up_s, "down": down_s, "mib": int(peak) / 1024}


def main() -> int:
    with tempfile.TemporaryDirectory() as folder, front_ends(Path(folder), 2) as lab:
        empty_s, full_s = measure_inventory(lab)
        logins = measure_logins(lab)
    sys.stdout.write(
        f"inventory of one machine: {empty_s:.1f} s, limit {INVENTORY_LIMIT_S:g}\n"
        f"with {FILES} files in a datastore: {full_s:.1f} s, {full_s / empty_s:.2f} x, "
        f"limit {GROWTH_LIMIT:g}\n"
        f"{HOSTS} hypervisors that answer: {logins['up']:.1f} s, limit {LOGINS_LIMIT_S:g}; "
        f"{logins['up'] / (HOSTS * logins['each']):.2f} x one after the other\n"
        f"{HOSTS} that are silent: {logins['down']:.1f} s, limit {LOGINS_LIMIT_S:g}; "
        f"{logins['mib']:.0f} MiB on the front-end\n"
    )
    is_fast = empty_s <= INVENTORY_LIMIT_S and full_s / empty_s <= GROWTH_LIMIT
    return 0 if is_fast and max(logins["up"], logins["down"]) <= LOGINS_LIMIT_S else 1


if __name__ == "__main__":
    sys.exit(main())
