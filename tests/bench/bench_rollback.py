"""A cut-over and its rollback, as ratios to those of an earlier commit of onebaton.

It needs real packages (``ONEBATON_REPO``). The cloud on file storage gets many undeployed VMs, each
with a history. A turn is a cut-over from provisioned nodes, with the hypervisors' upgrade and
canary VMs, then a change of a tenth of the VMs, and a rollback. Both run under writes. The earlier
commit has the first turn. In a third turn, all VMs change. Fails if a write is lost, or a figure
exceeds its limit.

    python -m tests.bench.bench_rollback --baseline 24fd45b2 --machines 10000
"""

import argparse
import sys
from dataclasses import dataclass

from tests.bench.bench_release import export, use
from tests.bench.bench_single import HERE, VM, find_packages_or_skip, run_for_memory, say
from tests.e2e.conftest import wait_whole
from tests.e2e.lab import ROOT
from tests.real.administrator import Administrator
from tests.real.cloud import CANARY, Cloud
from tests.real.estate import HAND_BUILT, Estate
from tests.real.figures import Figures
from tests.real.in_use import operations
from tests.real.in_use.site import SYSTEM
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import (
    BASES,
    MACHINE,
    SSH_SYSTEM,
    FileEstate,
    FileSite,
    build_file_site,
)
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST
from tests.real.writers import Writers
from tests.real.zone import Zone

WRITES_HZ, CALL_TIMEOUT_S = 5.0, 10.0
#: VMs in one record of the log. One call for each VM would take longer than the rollback.
CHANGED_AT_ONCE = 100
CHANGE = """UPDATE vm_pool SET body = REPLACE(body, '</USER_TEMPLATE>',
'<TURN>{mark}</TURN></USER_TEMPLATE>') WHERE oid IN ({ids})"""
#: The lab's hosts are pinned to the first release.
DOWNGRADE = (
    "DEBIAN_FRONTEND=noninteractive apt-get install --yes --allow-downgrades "
    "-o Dpkg::Options::=--force-confold opennebula-{common,node-kvm,rubygems}"
)


def fill(estate: Estate, machines: int) -> None:
    Cloud(estate).set_up()
    add_machines(estate, machines)


def add_machines(estate: Estate, machines: int) -> None:
    Cloud(estate).create_undeployed_vm(VM)
    copy_last_vm(estate, machines)


def fill_site(site: FileSite, machines: int) -> None:
    disk = f'DISK = [ IMAGE = {BASES[SSH_SYSTEM]} ]\nSCHED_DS_REQUIREMENTS = "ID = {SSH_SYSTEM}"'
    site.call("template.allocate", f"NAME = {CANARY}\n{MACHINE}\n{disk}")
    vm = site.call_as_user("vm.allocate", VM, True)
    site.complete(operations.place(site, vm, SYSTEM))
    site.complete(operations.undeploy(site, vm))
    # oneadmin has no quotas, which the copies would make wrong.
    site.call("vm.chown", vm, 0, 0)
    copy_last_vm(site.estate, machines)


def copy_last_vm(estate: Estate, machines: int) -> None:
    wait_whole(estate, HAND_BUILT)
    copies = "".join((HERE / name).read_text() for name in ("copy_machine.sql", "copy_history.sql"))
    for address in estate.addresses(HAND_BUILT):
        estate.sh(address, f"mariadb opennebula <<'SQL'\nSET @machines = {machines};\n{copies}SQL")
        # Only the rows are needed. The VM's disk on one front-end would block a rollout.
        estate.sh(address, "rm -rf /var/lib/one/datastores/0/*")


@dataclass
class Bench:
    zone: Zone
    administrator: Administrator
    #: Of the latest command.
    memory_mb: float = 0.0

    def cut_over(self) -> Figures:
        estate = self.zone.estate
        for host in estate.hypervisors:
            estate.sh(host, DOWNGRADE)
        self.administrator.onebaton("rollout", "--until", "provisioned")
        return self._measure("a", "rollout")

    def roll_back(self, changed: range, mark: str) -> Figures:
        estate = self.zone.estate
        for first in range(0, len(changed), CHANGED_AT_ONCE):
            ids = ", ".join(map(str, changed[first : first + CHANGED_AT_ONCE]))
            estate.call(estate.vip, "one.system.sql", CHANGE.format(mark=mark, ids=ids), False)
        seen = self._measure(HAND_BUILT, "rollback", "--yes")
        count = f"SELECT COUNT(*) FROM vm_pool WHERE INSTR(body, '>{mark}<')"  # noqa: S608 - our own word
        for address in estate.addresses(HAND_BUILT):
            found = int(estate.sh(address, f'mariadb -N opennebula -e "{count}"'))
            assert found == len(changed), f"{address} has {found} changed VMs"
        return seen

    def _measure(self, generation: str, *words: str) -> Figures:
        zone, estate = self.zone, self.zone.estate
        with zone.under_writes(words[0], vip_hz=WRITES_HZ):
            self.memory_mb = run_for_memory(self.administrator, estate.command(*words, "--verbose"))
        wait_whole(estate, generation, timeout_s=300)
        zone.require_writes(estate.addresses(generation))
        seen = zone.figures[-1]
        say(
            f"{seen.duration_s:.0f} s, write downtime {seen.downtime_s:.2f} s, "
            f"{seen.failed_calls} failed calls, {self.memory_mb:.0f} MB"
        )
        return seen


def take_turns(bench: Bench, machines: int) -> dict[str, tuple[float, float]]:
    """Returns each figure with its limit."""
    cut_before, back_before = bench.cut_over(), bench.roll_back(range(0, machines, 10), "first")
    use(ROOT)
    cut, back = bench.cut_over(), bench.roll_back(range(1, machines, 10), "second")
    with bench.administrator.edit() as settings:
        del settings["verify"]  # this cut-over is not measured, and a rollback runs no canary
    bench.administrator.onebaton("rollout")
    larger = bench.roll_back(range(machines), "third")
    return {
        "downtime of the rollback / of the cut-over": (back.downtime_s / cut.downtime_s, 2),
        "failed calls in the rollback": (back.failed_calls, 0),
        "rollback / the baseline's": (back.duration_s / back_before.duration_s, 0.35),
        "with all VMs changed / with a tenth": (larger.duration_s / back.duration_s, 10),
        "MB with all VMs changed": (bench.memory_mb, 300),
        "cut-over / the baseline's": (cut.duration_s / cut_before.duration_s, 0.6),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="24fd45b2", help="a commit")
    parser.add_argument("--machines", type=int, default=10_000)
    options, logs = parser.parse_args(), LOGS / "bench_rollback"
    if (packages := find_packages_or_skip()) is None:
        return 0
    Writers.timeout_s = CALL_TIMEOUT_S
    with open_estate(build_file_site, packages, logs, FileEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        fill_site(FileSite(estate), options.machines)
        use(export(options.baseline))
        adopt_as_hosts(administrator, LATEST)
        with administrator.edit() as settings:
            settings["verify"] = {"template": CANARY}
        figures = take_turns(Bench(Zone(estate, None, []), administrator), options.machines)
    for name, (value, limit) in figures.items():
        say(f"{name}: {value:.2f}, limit {limit}")
    return int(any(value > limit for value, limit in figures.values()))


if __name__ == "__main__":
    sys.exit(main())
