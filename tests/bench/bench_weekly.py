"""The weekly routine on podman hosts: its durations against an earlier commit of onebaton.

It needs real packages (``ONEBATON_REPO``), with 7.4.1. A duration is that of `make bake && make
rollout` after the commit, while clients write. The earlier commit creates the zone and goes first,
because it cannot read a later one's state. It refuses the revert, so this checkout's revert is
compared with its patch release. Fails if a write is lost, or a ratio exceeds its limit.

    python -m tests.bench.bench_weekly --baseline 040cb993
"""

import argparse
import sys
import time
from statistics import median

from tests.bench.bench_release import export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.administrator import REFUSED
from tests.real.lab import LOGS
from tests.real.packages import LATEST
from tests.real.weekly.team import PATCH, Team, found_zone, weekly_lab

MAX_RATIOS = {"setting": 0.5, "revert": 0.5}


def time_plan(team: Team) -> float:
    began = time.monotonic()
    team.make("plan")
    return time.monotonic() - began


def measure(team: Team, value: int) -> dict[str, float]:
    """Ends with the patch release on the nodes, and its revert in the repository."""
    durations = {"plan": median(time_plan(team) for _ in range(3))}
    team.add_setting(value)
    team.commit("Change a setting")
    durations["setting"] = team.deploy("setting", LATEST).duration_s
    assert team.read_setting() == str(value)
    team.administrator.choose_release(PATCH)
    durations["patch"] = team.deploy("patch release", PATCH).duration_s
    team.commit("Take the patch release")
    team.revert()
    return durations


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="040cb993", help="a commit")
    baseline = parser.parse_args().baseline
    if (packages := find_packages_or_skip()) is None:
        return 0
    with weekly_lab(packages, LOGS / "bench_weekly") as administrator:
        use(export(baseline))
        team = found_zone(administrator, [])
        team.zone.cloud = None
        with administrator.edit() as settings:
            settings["configuration"] = {}
        (team.estate.folder / "opennebula").mkdir()
        before = measure(team, 601)
        say(f"{baseline}: {before}")
        refusal = administrator.onebaton("rollout", status=REFUSED).err
        say(f"{baseline} refuses the revert: {refusal}")
        use(ROOT)
        team.deploy("this checkout's image", LATEST)
        now = measure(team, 602)
        now["revert"], before["revert"] = team.deploy("revert", LATEST).duration_s, before["patch"]
    ratios = {name: now[name] / before[name] for name in now}
    for name, ratio in ratios.items():
        say(f"{name}: {now[name]:.1f} s, {ratio:.2f} × {before[name]:.1f} s of {baseline}")
    for figures in team.zone.figures:
        say(f"{figures.operation}: write downtime {figures.downtime_s:.1f} s")
    return 1 if any(ratios[name] > limit for name, limit in MAX_RATIOS.items()) else 0


if __name__ == "__main__":
    sys.exit(main())
