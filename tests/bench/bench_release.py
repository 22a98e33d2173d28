"""The write downtime of this checkout, as a ratio to that of an earlier commit of onebaton.

It needs real packages (``ONEBATON_REPO``). Both work on one zone of three servers with a
hypervisor. A round is a cut-over and a switchover, and the next one begins with a rollback. The
earlier commit runs all its rounds first, because it cannot read a later one's state. Fails if a
write is lost, or a ratio of medians exceeds the limit.

    python -m tests.bench.bench_release --baseline d819fc9c --rounds 3
"""

import argparse
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.bench.bench_single import NODE_MIB, find_packages_or_skip, say
from tests.e2e.conftest import wait_whole
from tests.e2e.lab import ROOT
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import build_zone
from tests.real.lab import LOGS, built_estate
from tests.real.packages import LATEST
from tests.real.zone import Zone

from onebaton.core.util.lists import grouped

MAX_RATIO = 1.2
CURRENT = "this checkout"


class PlainEstate(Estate):
    has_fireedge = False


def export(commit: str) -> Path:
    directory = ROOT / ".cache" / f"release-{commit}"
    directory.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    return directory


def use(source: Path) -> None:
    """Later commands run this source."""
    paths = [str(source / "cli"), os.environ.get("PYTHONPATH")]
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


def adopt_without_checks(administrator: Administrator) -> None:
    """Everything before a cut-over to the latest release."""
    administrator.adopt("--version", LATEST)
    administrator.accept_proposals()
    with administrator.edit() as settings:
        # These checks come after the downtime, and take minutes.
        settings["inventory"]["dropped"].append("monitoring:*")
        del settings["verify"]
        settings["platform"]["memory_mib"] = NODE_MIB
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")


def measure(zone: Zone, administrator: Administrator, command: str) -> float:
    with zone.under_writes(command):
        administrator.onebaton(command)
    wait_whole(zone.estate, "a", timeout_s=300)
    zone.require_writes(zone.estate.addresses("a"))
    return zone.figures[-1].downtime_s


def take_turns(
    zone: Zone, administrator: Administrator, sources: dict[str, Path], rounds: int
) -> Iterator[tuple[tuple[str, str], float]]:
    for number, name in enumerate(name for name in sources for _ in range(rounds)):
        use(sources[name])
        if number:
            administrator.onebaton("rollback", "--yes")
            wait_whole(zone.estate, HAND_BUILT, timeout_s=300)
            zone.writes.clear()
        administrator.onebaton("rollout", "--until", "held")
        yield ("cut-over", name), measure(zone, administrator, "rollout")
        yield ("switchover", name), measure(zone, administrator, "switchover")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="d819fc9c", help="a commit")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    sources, results = {options.baseline: export(options.baseline), CURRENT: ROOT}, []
    with built_estate(build_zone, packages, LOGS / "bench_release", PlainEstate) as estate:
        administrator = Administrator(estate, packages, LOGS / "bench_release" / "commands.log")
        Cloud(estate).set_up()
        use(sources[options.baseline])
        adopt_without_checks(administrator)
        for key, seconds in take_turns(
            Zone(estate, None, []), administrator, sources, options.rounds
        ):
            say(f"{key[0]}, {key[1]}: write downtime {seconds:.2f} s")
            results.append((key, seconds))
    medians = {key: statistics.median(values) for key, values in grouped(results).items()}
    ratios = {op: medians[op, CURRENT] / medians[op, options.baseline] for op, _ in medians}
    for operation, ratio in ratios.items():
        median = medians[operation, CURRENT]
        say(f"{operation}: median {median:.2f} s, {ratio:.2f} × {options.baseline}")
    return 1 if max(ratios.values()) > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())
