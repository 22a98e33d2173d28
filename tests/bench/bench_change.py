"""A change of oned.conf: its duration against ``bake`` and ``rollout`` at an earlier commit.

It needs real packages (``ONEBATON_REPO``). The earlier commit moves the cloud on file storage to
its nodes, and changes a setting by a script in the image. The present one must then find nothing to
do, and changes another setting. Fails if a write is lost, or the ratio exceeds the limit.

    python -m tests.bench.bench_change --baseline 24fd45b2
"""

import argparse
import sys

from tests.bench.bench_release import export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.across.adoption import move_to_nodes
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ONED, WRITES_HZ, Repository
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, FileSite, build_file_site
from tests.real.zone import Zone

MAX_RATIO = 0.5
SCRIPT = "#!/bin/sh\nsed -i 's/^DEFAULT_UMASK.*/DEFAULT_UMASK = 137/' /etc/one/oned.conf\n"


def measure(repository: Repository, *commands: str) -> float:
    zone = repository.zone
    with zone.under_writes("change", vip_hz=WRITES_HZ):
        for command in commands:
            repository.administrator.onebaton(command)
    assert len(zone.leaderships) == 2, zone.leaderships
    zone.require_writes([zone.estate.leader()])
    return zone.figures[-1].duration_s


def change_by_image(repository: Repository) -> float:
    (script := repository.zone.estate.folder / "umask.sh").write_text(SCRIPT)
    with repository.administrator.edit() as settings:
        settings["image"]["scripts"].append(str(script))
    return measure(repository, "bake", "rollout")


def change_by_file(repository: Repository) -> float:
    assert "nothing to do" in repository.administrator.onebaton("plan").out
    with repository.administrator.edit() as settings:
        settings["configuration"] = {}
    repository.append(ONED, "MANAGER_TIMER = 14\n")
    return measure(repository, "rollout")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="24fd45b2", help="a commit")
    baseline, logs = parser.parse_args().baseline, LOGS / "bench_change"
    if (packages := find_packages_or_skip()) is None:
        return 0
    with open_estate(build_file_site, packages, logs, FileEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        repository = Repository(administrator, FileSite(estate), Zone(estate, None, []))
        use(export(baseline))
        move_to_nodes(administrator)
        administrator.onebaton("finalize", "--yes")
        before_s = change_by_image(repository)
        use(ROOT)
        now_s = change_by_file(repository)
        assert [*map(repository.read_setting, ("DEFAULT_UMASK", "MANAGER_TIMER"))] == ["137", "14"]
    say(f"{now_s:.0f} s and {before_s:.0f} s: {now_s / before_s:.2f} × {baseline}")
    return 1 if now_s / before_s > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())
