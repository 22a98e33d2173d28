"""What the repair of 100 differing rows costs, as a ratio to one comparison of checksums.

It needs real packages (``ONEBATON_REPO``). One follower of a zone with many VMs has skipped half
of these rows, and has stray writes in the others. Fails if a row stays wrong, or above the limits.

    python -m tests.bench.bench_recover --vms 100000
"""
# ruff: noqa: S608 - statements of the benchmark's own

import argparse
import json
import os
import subprocess
import sys
import time
from pathlib import Path

from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.conftest import lab_of, wait_whole
from tests.e2e.lab import Lab
from tests.fakes.reporter import ListReporter
from tests.real.packages import LATEST
from tests.real.unattended.site import NET

from onebaton.context.context import Context
from onebaton.core.options import Options
from onebaton.usecases.shared.observation import observe_once
from onebaton.usecases.shared.recovery.equalize import STEP_ID

NAME, ROWS = "recover", 100
MAX_RATIO, MAX_MB = 3.0, 300
#: As large as a usual VM with a context.
MACHINE = f'NAME = vm\nCPU = 1\nMEMORY = 64\nDESCRIPTION = "{"some words " * 250}"'
COPY = Path(__file__).with_name("copy_machine.sql").read_text()


def query(lab: Lab, address: str, statements: str) -> str:
    return lab.sh(address, f"mariadb -N opennebula <<'SQL'\n{statements}\nSQL")


def fill(lab: Lab, count: int) -> None:
    """The VMs have ended, so that no scheduler reads them."""
    vm = lab.call(lab.vip, "one.vm.allocate", MACHINE, True)
    lab.call(lab.vip, "one.vm.action", "terminate-hard", vm)
    time.sleep(3)
    for address in lab.running():
        # In parts: one transaction would outlast the lab's deadline.
        for limit in (*range(10_000, count, 10_000), count):
            query(lab, address, f"SET @machines = {limit};\n{COPY}")


def diverge(lab: Lab, count: int) -> None:
    follower = next(address for address in lab.running() if address != lab.leader())
    vms = range(0, count, count // ROWS)[:ROWS]
    skipped, stray = (", ".join(map(str, vms[start::2])) for start in (0, 1))
    first = lab.raft(lab.leader())["LOG_INDEX"] + 1
    for vm in vms[::2]:
        lab.call(lab.vip, "one.vm.rename", vm, "renamed")
    last = lab.raft(lab.leader())["LOG_INDEX"]
    lab.call(lab.vip, "one.secgroup.allocate", 'NAME = "later"')
    time.sleep(2)
    query(
        lab,
        follower,
        f"UPDATE vm_pool SET name = 'vm' WHERE oid IN ({skipped});"
        f"UPDATE vm_pool SET name = 'stray' WHERE oid IN ({stray});"
        f"UPDATE logdb SET applied = 0 WHERE log_index BETWEEN {first} AND {last};",
    )


def time_checksums(lab: Lab) -> float:
    """Of the leader against one follower, as a roll compares them. The first round warms up."""
    with Context(Options(lab.folder / "cluster.yaml"), ListReporter(), lambda *_: None) as context:
        leader, follower, _ = (member.host for member in observe_once(context).leader_first)
        for _ in range(2):
            began = time.monotonic()
            context.frontends.raft.checksums_at_equal_index(leader, follower)
        return time.monotonic() - began


def time_repair(lab: Lab) -> tuple[float, float]:
    """The seconds of the step, and the largest process's megabytes."""
    with subprocess.Popen(
        lab.command("recover", "--yes", "--json"), stdout=subprocess.PIPE
    ) as child:
        report = json.loads(child.stdout.read())
        _, status, usage = os.wait4(child.pid, 0)
    (step,) = (step for step in report["steps"] if step["step_id"] == STEP_ID)
    assert (status, step["proved"]) == (0, f"{ROWS} rows repaired"), report
    return step["duration_s"], usage.ru_maxrss / 1000


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--vms", type=int, default=100_000)
    count = parser.parse_args().vms
    if find_packages_or_skip() is None:
        return 0
    with lab_of(NAME, NAME, NET, version=LATEST, bakes=(LATEST,)) as lab:
        lab.onebaton("bootstrap", timeout_s=1200)
        wait_whole(lab)
        fill(lab, count)
        checksums_s = time_checksums(lab)
        diverge(lab, count)
        repair_s, megabytes = time_repair(lab)
        sums = {query(lab, address, "CHECKSUM TABLE vm_pool") for address in lab.running()}
        assert len(sums) == 1, "the servers still differ"
    ratio = repair_s / checksums_s
    say(
        f"checksums {checksums_s:.1f} s, repair {repair_s:.1f} s: {ratio:.2f} ×; {megabytes:.0f} MB"
    )
    return int(ratio > MAX_RATIO or megabytes > MAX_MB)


if __name__ == "__main__":
    sys.exit(main())
