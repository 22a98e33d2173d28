"""The duration of a second backup with many disks on the leader, as a ratio to one without them.

It needs real packages (``ONEBATON_REPO``). The cloud on file storage gets undeployed VMs, which are
copies of one. Before each second backup, some of their disks change. Fails if the ratio of the
medians or onebaton's memory exceeds its limit, or if the backup lacks a disk.

    python -m tests.bench.bench_disk_backup --vms 10000 --changed 10
"""

import argparse
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path

from tests.bench.bench_files import SYSTEM, add_vms
from tests.bench.bench_single import find_packages_or_skip, say
from tests.real.administrator import Administrator
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, FileSite, build_file_site

from onebaton.core.model.secret import Secret
from onebaton.maintenance.backup.backup import read_backups
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.maintenance.backup.restic import Restic
from onebaton.output.report.console import PlainReporter

MAX_RATIO, MAX_MB, ROUNDS = 2.0, 300, 3


def back_up(administrator: Administrator, repository: str, *, disks: bool) -> tuple[float, float]:
    """Its seconds, and the most megabytes that onebaton's own process has had."""
    with administrator.edit() as settings:
        settings["backup"] |= {"repository": f"backups/{repository}", "disks": disks}
    began, peak_kb = time.monotonic(), 0
    with subprocess.Popen(administrator.estate.command("backup"), stdout=subprocess.DEVNULL) as run:
        while run.poll() is None:
            for kb in re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{run.pid}/status").read_text()):
                peak_kb = int(kb)
            time.sleep(0.05)
    assert run.returncode == 0
    return time.monotonic() - began, peak_kb * 1.024 / 1000


def count_by_archive(estate: FileEstate) -> list[int]:
    password = Secret((estate.folder / "backup_password").read_text())
    place, cache = str(estate.folder / "backups/with"), estate.folder / "backups/cache"
    restic = Restic(place, password, estate.name, cache, PlainReporter(sys.stderr))
    stored = restic.snapshots()
    catalogue = DiskStore.of(restic, stored).read_catalogue(read_backups(stored)[-1].catalogue)
    return sorted(map(len, catalogue.by_archive().values()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--vms", type=int, default=10_000)
    parser.add_argument("--changed", type=int, default=10)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs, runs = LOGS / "bench_disk_backup", {"with": [], "without": []}
    with open_estate(build_file_site, packages, logs, FileEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        administrator.adopt()
        administrator.accept_proposals()
        add_vms(FileSite(estate), options.vms)
        change = (
            f"cd {SYSTEM}; for vm in $(ls | tail -n {options.changed}); do date >> $vm/disk.0; done"
        )
        for _ in range(1 + ROUNDS):
            for name, own in runs.items():
                own.append(back_up(administrator, name, disks=name == "with"))
                say(f"{name} disks: {own[-1][0]:.1f} s, {own[-1][1]:.0f} MB")
            estate.sh(estate.leader(), change)
        counts = count_by_archive(estate)
    with_s, without_s = (statistics.median(s for s, _ in own[1:]) for own in runs.values())
    peak_mb = max(mb for _, mb in runs["with"])
    say(f"{with_s:.1f} s and {without_s:.1f} s: {with_s / without_s:.2f} ×; {peak_mb:.0f} MB")
    say(f"entries in each archive: {counts}")
    is_whole = sum(counts) == options.vms and options.changed in counts
    return 0 if is_whole and with_s <= MAX_RATIO * without_s and peak_mb <= MAX_MB else 1


if __name__ == "__main__":
    sys.exit(main())
