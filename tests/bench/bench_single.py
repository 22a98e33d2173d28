"""A single front-end with SQLite is upgraded by onebaton, then in place by OpenNebula's guide.

It needs real packages (``ONEBATON_REPO``). The front-end is that of the acceptance suite, with one
running VM and many copies of a terminated one: the scheduler of 6.x would fetch all others in each
cycle. For each number of VMs it is rehearsed and cut over under writes. With the smallest number it
is then rolled back and upgraded in place, under the same writes. Fails if a write is lost or a
limit is exceeded.

    python -m tests.bench.bench_single --machines 10000 100000
"""

import argparse
import re
import sys
import time
from dataclasses import dataclass, replace
from pathlib import Path

from tests.e2e.running import running, wait_until
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import build_single
from tests.real.images import installation
from tests.real.lab import LOGS, built_estate
from tests.real.packages import FIRST, LATEST, MissingPackagesError, Packages, find_packages
from tests.real.zone import Zone

#: The write downtime, its ratio to the one in place, and its growth with the number of VMs.
MAX_DOWNTIME_S, MAX_RATIO, MAX_GROWTH = 3.0, 0.15, 1.3
MAX_MEMORY_MB = 300
#: Of a new node: the migrator holds whole tables in memory.
NODE_MIB = 8192
#: For a command in which the migrator may take most of the time.
LONG_S = 3 * 3600.0
#: With this, a VM's XML has about 5 kB, like that of one with a disk, a NIC and a context.
VM = f'NAME = copied\nCPU = 0.1\nMEMORY = 32\nDESCRIPTION = "{"x" * 2500}"'
HERE = Path(__file__).parent


@dataclass(frozen=True)
class Result:
    """:param duration_s: of the rehearsal and the rollout together."""

    machines: int
    database_mib: int
    duration_s: float
    memory_mb: float
    downtime_s: float
    failed_calls: int
    in_place_s: float | None = None

    def __str__(self) -> str:
        text = (
            f"{self.machines} VMs, {self.database_mib} MiB: write downtime {self.downtime_s:.2f} "
            f"s, {self.failed_calls} failed calls, {self.duration_s:.0f} s in all, "
            f"{self.memory_mb:.0f} MB"
        )
        if self.in_place_s is None:
            return text
        ratio = self.downtime_s / self.in_place_s
        return f"{text}; in place {self.in_place_s:.1f} s, ratio {ratio:.3f}"


def say(text: object) -> None:
    sys.stdout.write(f"{time.strftime('%H:%M:%S')}  {text}\n")
    sys.stdout.flush()


def find_packages_or_skip() -> Packages | None:
    try:
        return find_packages()
    except MissingPackagesError as error:
        say(f"skipped: {error}")
        return None


def run_for_memory(administrator: Administrator, argv: list[str]) -> float:
    """Run a command to its end; returns the peak resident memory of its process in MB."""
    say(f"onebaton {argv[1]}")
    peak_kib = 0
    with running(argv) as command:

        def has_ended() -> bool:
            nonlocal peak_kib
            status = Path(f"/proc/{command.process.pid}/status").read_text()
            peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s+(\d+)", status))])
            return command.process.poll() is not None

        wait_until("the end of the command", has_ended, timeout_s=LONG_S, interval_s=0.2)
        administrator.record(argv, command.finish(), status=0)
    return peak_kib * 1024 / 1e6


def cut_over(zone: Zone, administrator: Administrator, machines: int) -> Result:
    estate = zone.estate
    zone.cloud.create_terminated_vm(VM)
    size = estate.run_script(estate.own_address, HERE / "copy_sqlite_vm.sh", COUNT=machines)
    administrator.adopt()
    administrator.complete_single()
    with administrator.edit() as settings:
        settings["platform"]["memory_mib"] = NODE_MIB
        settings.setdefault("rollout", {})["track_changes"] = True
    administrator.onebaton("bake")
    began = time.monotonic()
    peaks = [
        run_for_memory(administrator, estate.command("rehearse")),
        run_for_memory(administrator, estate.command("rollout", "--until", "provisioned")),
    ]
    estate.own_address = ""  # the clients move
    with zone.under_writes("cut-over"):
        peaks.append(run_for_memory(administrator, estate.command("rollout")))
    duration_s = time.monotonic() - began
    zone.require_writes(estate.addresses("a"))
    seen = zone.figures[-1]
    return Result(machines, int(size), duration_s, max(peaks), seen.downtime_s, seen.failed_calls)


def upgrade_in_place(zone: Zone, administrator: Administrator) -> float:
    """Return to the old front-end, and upgrade it by the guide; returns the write downtime."""
    administrator.onebaton("rollback", "--yes", "--discard-writes")
    administrator.onebaton("abort", "--yes")
    estate, source = zone.estate, installation((), administrator.packages, LATEST)["SOURCE"]
    address, script = estate.addresses(HAND_BUILT)[0], HERE / "upgrade_in_place.sh"
    variables = {"OLD": FIRST, "NEW": LATEST, "SOURCE": source, "timeout_s": LONG_S}
    estate.run_script(address, script, STEP="download", **variables)
    say("upgrading in place")
    with zone.under_writes("upgrade in place"):
        say(", ".join(estate.run_script(address, script, STEP="upgrade", **variables).splitlines()))
    assert estate.call(estate.vip, "one.system.version") == LATEST
    return zone.figures[-1].downtime_s


def measure(packages: Packages, machines: int, *, size: int, in_place: bool) -> Result:
    logs = LOGS / f"bench-{machines}"
    with built_estate(build_single, packages, logs) as built:
        estate = built.resized(size)
        zone = Zone(estate, Cloud(estate), [])
        zone.cloud.set_up()
        zone.cloud.deploy_vm()
        administrator = Administrator(estate, packages, logs / "commands.log")
        result = cut_over(zone, administrator, machines)
        say(result)
        if in_place:
            result = replace(result, in_place_s=upgrade_in_place(zone, administrator))
            say(result)
    return result


def exceeded_limits(results: list[Result]) -> list[str]:
    first, *larger = sorted(results, key=lambda result: result.machines)
    limits = [
        *((f"downtime with {r.machines} VMs", r.downtime_s, MAX_DOWNTIME_S) for r in results),
        ("ratio to the upgrade in place", first.downtime_s / first.in_place_s, MAX_RATIO),
        *((f"memory with {one.machines} VMs", one.memory_mb, MAX_MEMORY_MB) for one in results),
    ]
    for one in larger:
        linear = one.machines / first.machines
        limits += [
            (f"duration with {one.machines} VMs", one.duration_s, linear * first.duration_s),
            (f"growth to {one.machines} VMs", one.downtime_s / first.downtime_s, MAX_GROWTH),
        ]
    return [f"{name}: {seen:.3g}, limit {most:.3g}" for name, seen, most in limits if seen > most]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, nargs="+", default=[10_000, 100_000])
    parser.add_argument("--size", type=int, choices=(1, 3), default=1, help="Of the new zone.")
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    results = [
        measure(packages, machines, size=options.size, in_place=machines == min(options.machines))
        for machines in options.machines
    ]
    exceeded = exceeded_limits(results)
    for line in exceeded:
        say(f"FAILED: {line}")
    return 1 if exceeded else 0


if __name__ == "__main__":
    sys.exit(main())
