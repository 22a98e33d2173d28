"""The write downtime of a switchover, as a ratio to that of an earlier commit of onebaton.

It needs real packages (``ONEBATON_REPO``). Both take turns on the idle cloud of
``tests/real/across``; with ``KEEP_LAB=1``, on the one that is running. The earlier commit works on
a copy of the state. Fails if a write is lost, or the ratio of medians exceeds the limit.

    python -m tests.bench.bench_switchover --baseline 24fd45b2 --rounds 6
"""

import argparse
import shutil
import statistics
import sys
import tempfile
from pathlib import Path

from tests.bench.bench_release import CURRENT, export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.across.adoption import move_to_nodes
from tests.real.across.site import FullEstate, build_full_site
from tests.real.administrator import Administrator
from tests.real.lab import LOGS, open_estate
from tests.real.zone import Zone

MAX_RATIO = 1.1


def measure(zone: Zone, administrator: Administrator, source: Path, state: Path) -> float:
    use(source)
    with zone.under_writes("switchover"):
        administrator.onebaton("switchover", "--state", str(state))
    assert len(zone.leaderships) == 2, zone.leaderships
    zone.require_writes([zone.estate.leader()])
    return zone.figures[-1].downtime_s


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="24fd45b2", help="a commit")
    parser.add_argument("--rounds", type=int, default=6)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs, baseline = LOGS / "bench_switchover", options.baseline
    with (
        open_estate(build_full_site, packages, logs, FullEstate) as estate,
        tempfile.TemporaryDirectory() as copy,
    ):
        move_to_nodes(administrator := Administrator(estate, packages, logs / "commands.log"))
        state = estate.folder / "state"
        shutil.copytree(state, copy, symlinks=True, dirs_exist_ok=True)
        sides = {baseline: (export(baseline), Path(copy)), CURRENT: (ROOT, state)}
        zone, results = Zone(estate, None, []), {name: [] for name in sides}
        for number in range(options.rounds):
            # The order changes, because the leadership may alternate between two servers.
            for name in reversed(sides) if number % 2 else sides:
                results[name].append(seconds := measure(zone, administrator, *sides[name]))
                say(f"{name}: write downtime {seconds:.2f} s")
    before_s, now_s = map(statistics.median, results.values())
    say(f"medians {now_s:.2f} s and {before_s:.2f} s: {now_s / before_s:.2f} × {baseline}")
    return 1 if now_s / before_s > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())
