"""The time until a large clone runs a new VM, as a ratio to an earlier commit's time to create it.

It needs real packages (``ONEBATON_REPO``). Both take turns on one zone with many undeployed VMs,
and use one image of its release. Fails if the ratio of medians exceeds the limit.

    python -m tests.bench.bench_staging --machines 10000 --rounds 3
"""

import argparse
import statistics
import sys
import time
from xml.etree import ElementTree as ET

from tests.bench.bench_release import CURRENT, PlainEstate, export, use
from tests.bench.bench_rollback import fill
from tests.bench.bench_single import NODE_MIB, find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.e2e.running import wait_until
from tests.real.administrator import Administrator
from tests.real.estate import CloneEstate
from tests.real.hand_built import build_zone
from tests.real.in_use.operations import RUNNING, state_of
from tests.real.lab import LOGS, built_estate

MAX_RATIO = 1.5
NET = "10.201.89"


def run_vm(clone: CloneEstate) -> None:
    """The scheduler places it."""
    vm = clone.call(clone.vip, "one.template.instantiate", 0, "", False, "", False)

    def is_running() -> bool:
        return state_of(ET.fromstring(clone.call(clone.vip, "one.vm.info", vm))) == RUNNING

    wait_until("a running VM", is_running, timeout_s=300, interval_s=0.3)


def take_turn(administrator: Administrator, name: str) -> float:
    began = time.monotonic()
    try:
        administrator.onebaton("clone", "large")
        created_s = time.monotonic() - began
        if name == CURRENT:
            run_vm(CloneEstate.of(administrator.estate, "large", NET))
        seconds = time.monotonic() - began
    finally:
        administrator.run("clone", "destroy", "large", "--yes")
    say(f"{name}: {seconds:.1f} s, of which {created_s:.1f} s for the command")
    return seconds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="d819fc9c", help="a commit")
    parser.add_argument("--machines", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    sources, logs = {options.baseline: export(options.baseline), CURRENT: ROOT}, LOGS / "staging"
    results = {name: [] for name in sources}
    with built_estate(build_zone, packages, logs, PlainEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        fill(estate, options.machines)
        administrator.adopt()
        with administrator.edit() as settings:
            settings["platform"]["memory_mib"] = NODE_MIB
            settings["clones"] = {"subnets": [f"{NET}.0/28"]}
        administrator.onebaton("bake")
        for name in [*sources] * options.rounds:
            use(sources[name])
            results[name].append(take_turn(administrator, name))
    before_s, now_s = map(statistics.median, results.values())
    say(f"medians {now_s:.1f} s and {before_s:.1f} s: {now_s / before_s:.2f} × {options.baseline}")
    return 1 if now_s > MAX_RATIO * before_s else 0


if __name__ == "__main__":
    sys.exit(main())
