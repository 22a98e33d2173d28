"""How long an operator waits for a cut-over, as a ratio to an earlier commit.

It needs real packages (``ONEBATON_REPO``). Both take turns on one zone of three servers with a
hypervisor, each with its own state. The cut-over is ``rollout --until held`` and ``rollout``, with
the checks of the cloud and without the hypervisors' packages. Between the two, a run that includes
the hypervisors is timed until its first step, and killed. Fails if a ratio exceeds its limit.
The rehearsal is only timed: ``bench_workloads`` has its limit.

    python -m tests.bench.bench_duration --machines 10000
"""

import argparse
import shutil
import sys
import time
from pathlib import Path

from tests.bench.bench_release import CURRENT, PlainEstate, export, use
from tests.bench.bench_rollback import add_machines
from tests.bench.bench_single import NODE_MIB, find_packages_or_skip, say
from tests.e2e.conftest import wait_whole
from tests.e2e.lab import ROOT
from tests.e2e.running import running
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import build_zone
from tests.real.lab import LOGS, built_estate
from tests.real.packages import LATEST

SMALL = {"cut-over": 0.5, "resume": 0.33}
LARGE = {"cut-over": 0.7}


def switch_to(administrator: Administrator, source: Path) -> None:
    use(source)
    with administrator.edit() as settings:
        settings["state"] = f"state-{source.name}"


def prepare(administrator: Administrator, sources: list[Path]) -> None:
    Cloud(administrator.estate).set_up()
    use(sources[0])
    administrator.adopt("--version", LATEST)
    administrator.accept_proposals()
    with administrator.edit() as settings:
        settings["platform"]["memory_mib"] = NODE_MIB
        # A hook writes it when the first canary VM runs.
        settings["inventory"]["dropped"].append("/var/lib/one/billing.log")
    for source in sources:
        shutil.rmtree(administrator.estate.folder / f"state-{source.name}", ignore_errors=True)
        switch_to(administrator, source)
        administrator.onebaton("bake")


def time_command(administrator: Administrator, *words: str) -> float:
    began = time.monotonic()
    administrator.onebaton(*words)
    return time.monotonic() - began


def time_resume(administrator: Administrator) -> float:
    config = administrator.config.with_name("with-hosts.yaml")
    config.write_text(f"{administrator.config.read_text()}hypervisors: {{upgrade: true}}\n")
    began = time.monotonic()
    with running(administrator.estate.command("rollout", config=config)) as command:
        command.wait_for_line(r"  \[\d+/\d+\] ")
        return time.monotonic() - began


def take_turn(administrator: Administrator, limits: dict[str, float]) -> dict[str, float]:
    seconds = {"rehearse": time_command(administrator, "rehearse")}
    seconds["until held"] = time_command(administrator, "rollout", "--until", "held")
    if "resume" in limits:
        seconds["resume"] = time_resume(administrator)
    seconds["cut-over"] = seconds["until held"] + time_command(administrator, "rollout")
    say(", ".join(f"{part} {took:.1f} s" for part, took in seconds.items()))
    return seconds


def go_back(administrator: Administrator) -> None:
    administrator.onebaton("rollback", "--yes")
    wait_whole(administrator.estate, HAND_BUILT, timeout_s=300)
    administrator.onebaton("abort", "--yes")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="d819fc9c", help="a commit")
    parser.add_argument("--machines", type=int, default=10_000)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    sources, logs = {options.baseline: export(options.baseline), CURRENT: ROOT}, LOGS / "duration"
    has_missed = False
    with built_estate(build_zone, packages, logs, PlainEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        prepare(administrator, [*sources.values()])
        for machines, limits in ((0, SMALL), (options.machines, LARGE)):
            if machines:
                add_machines(estate, machines)
            turns = []
            for name, source in sources.items():
                say(f"{name}, {machines} further VMs:")
                switch_to(administrator, source)
                turns.append(take_turn(administrator, limits))
                if (limits, source) != (LARGE, ROOT):
                    go_back(administrator)
            for part, limit in limits.items():
                ratio = turns[1][part] / turns[0][part]
                say(f"{part}: {ratio:.2f} × {options.baseline}; the limit is {limit}")
                has_missed |= ratio > limit
    return int(has_missed)


if __name__ == "__main__":
    sys.exit(main())
