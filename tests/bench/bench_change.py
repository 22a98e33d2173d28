"""The rollout of one changed setting of oned.conf: its duration against an earlier commit.

It needs real packages (``ONEBATON_REPO``). The earlier commit moves the cloud on file storage to
its nodes, with a running VM on each hypervisor. Then the commits take turns in changing a setting.
Fails if a write is lost, or the ratio exceeds the limit.

    python -m tests.bench.bench_change --baseline bf46c29e --rounds 2
"""

import argparse
import sys
from statistics import mean

from tests.bench.bench_release import CURRENT, export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.across.adoption import move_to_nodes
from tests.real.administrator import Administrator
from tests.real.day_two.repository import WRITES_HZ, Repository
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, FileSite, build_file_site
from tests.real.packages import Packages
from tests.real.services.site import run_idle_vms
from tests.real.zone import Zone

MAX_RATIO = 0.5


def build(estate: FileEstate, packages: Packages) -> None:
    build_file_site(estate, packages)
    run_idle_vms(FileSite(estate))


def measure(repository: Repository) -> float:
    zone = repository.zone
    with repository.changing_setting(), zone.under_writes("change", vip_hz=WRITES_HZ):
        repository.administrator.onebaton("rollout", "--verbose")
    assert len(zone.leaderships) == 2, zone.leaderships
    zone.require_writes([zone.estate.leader()])
    return zone.figures[-1].duration_s


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="bf46c29e", help="a commit")
    parser.add_argument("--rounds", type=int, default=2)
    options, logs = parser.parse_args(), LOGS / "bench_change"
    if (packages := find_packages_or_skip()) is None:
        return 0
    sources = {options.baseline: export(options.baseline), CURRENT: ROOT}
    durations: dict[str, list[float]] = {commit: [] for commit in sources}
    with open_estate(build, packages, logs, FileEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        repository = Repository(administrator, FileSite(estate), Zone(estate, None, []))
        use(sources[options.baseline])
        move_to_nodes(administrator)
        administrator.onebaton("finalize", "--yes")
        for _ in range(options.rounds):
            for commit, source in sources.items():
                use(source)
                durations[commit].append(measure(repository))
                say(f"{commit}: {durations[commit][-1]:.0f} s")
    ratio = mean(durations[CURRENT]) / mean(durations[options.baseline])
    say(f"{ratio:.2f} × {options.baseline}")
    return 1 if ratio > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())
