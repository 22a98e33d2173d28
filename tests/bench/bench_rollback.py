"""The write downtime of a rollback that keeps the writes, as a ratio to one that discards them.

It needs real packages (``ONEBATON_REPO``). A zone of three servers has many undeployed VMs, each
with a history. A turn is a cut-over, a change of a tenth of the VMs, and a rollback under writes.
Fails if a write is lost, or the ratio of medians or onebaton's memory exceeds its limit.

    python -m tests.bench.bench_rollback --machines 10000 --rounds 3
"""

import argparse
import statistics
import sys

from tests.bench.bench_release import PlainEstate, adopt_without_checks
from tests.bench.bench_single import HERE, VM, find_packages_or_skip, run_for_memory, say
from tests.e2e.conftest import wait_whole
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import build_zone
from tests.real.lab import LOGS, built_estate
from tests.real.zone import Zone

MAX_RATIO, MAX_MB = 1.25, 300
KEEP, DISCARD = ("rollback",), ("rollback", "--discard-writes")


def fill(estate: Estate, machines: int) -> None:
    Cloud(estate).set_up()
    add_machines(estate, machines)


def add_machines(estate: Estate, machines: int) -> None:
    Cloud(estate).create_undeployed_vm(VM)
    wait_whole(estate, HAND_BUILT)
    copies = "".join((HERE / name).read_text() for name in ("copy_machine.sql", "copy_history.sql"))
    for address in estate.addresses(HAND_BUILT):
        estate.sh(address, f"mariadb opennebula <<'SQL'\nSET @machines = {machines};\n{copies}SQL")
        # Only the rows are needed. The VM's disk on one front-end would block a rollout.
        estate.sh(address, "rm -rf /var/lib/one/datastores/0/*")


def take_turn(
    zone: Zone, administrator: Administrator, command: tuple[str, ...], changed: range, mark: str
) -> tuple[float, float]:
    """Returns the write downtime in seconds, and onebaton's memory in MB."""
    estate = zone.estate
    administrator.onebaton("rollout")
    for vm in changed:
        estate.call(estate.vip, "one.vm.update", vm, f"TURN = {mark}", 1)
    zone.writes.clear()
    with zone.under_writes(" ".join(command)):
        memory_mb = run_for_memory(administrator, estate.command(*command, "--yes"))
    wait_whole(estate, HAND_BUILT, timeout_s=300)
    count = f"SELECT COUNT(*) FROM vm_pool WHERE INSTR(body, '[{mark}]')"  # noqa: S608 - our own word
    for address in estate.addresses(HAND_BUILT):
        found = int(estate.sh(address, f'mariadb -N opennebula -e "{count}"'))
        assert found == len(changed) * (command == KEEP), f"{address} has {found} changed VMs"
    if command == KEEP:
        zone.require_writes(estate.addresses(HAND_BUILT))
    seen = zone.figures[-1]
    say(
        f"{seen.operation}: write downtime {seen.downtime_s:.2f} s, "
        f"{seen.duration_s:.0f} s in all, {memory_mb:.0f} MB"
    )
    return seen.downtime_s, memory_mb


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs, results = LOGS / "bench_rollback", {KEEP: [], DISCARD: []}
    with built_estate(build_zone, packages, logs, PlainEstate) as estate:
        administrator, zone = (
            Administrator(estate, packages, logs / "commands.log"),
            Zone(estate, None, []),
        )
        fill(estate, options.machines)
        adopt_without_checks(administrator)
        for turn, command in enumerate((KEEP, DISCARD) * options.rounds):
            changed = range(turn % 10, options.machines, 10)
            results[command].append(take_turn(zone, administrator, command, changed, f"turn{turn}"))
    keep_s, discard_s = (statistics.median(s for s, _ in turns) for turns in results.values())
    memory_mb = max(mb for turns in results.values() for _, mb in turns)
    ratio = keep_s / discard_s
    say(f"medians {keep_s:.2f} s and {discard_s:.2f} s: {ratio:.2f} ×; {memory_mb:.0f} MB")
    return 1 if ratio > MAX_RATIO or memory_mb > MAX_MB else 0


if __name__ == "__main__":
    sys.exit(main())
