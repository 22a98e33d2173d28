"""The duration of a rehearsal with many different objects, as a ratio to that of an earlier commit.

It needs real packages (``ONEBATON_REPO``), and uses the cloud on file storage; with ``KEEP_LAB=1``,
the one that is running. The earlier commit runs no trials, and works on a copy of the state. Fails
if an object was not tried, or the ratio or onebaton's memory exceeds its limit.

    python -m tests.bench.bench_workloads --vms 10000 --kinds 200 --templates 500
"""

import argparse
import contextlib
import json
import re
import shlex
import shutil
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.bench_files import add_vms
from tests.bench.bench_release import export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import DISK_AND_NIC, MACHINE, FileEstate, FileSite, build_file_site
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST

MAX_RATIO, MAX_MEMORY_MB = 2.0, 300
#: Gives each VM an attribute with one of so many values.
VARY = """UPDATE vm_pool SET body = REGEXP_REPLACE(body, '<USER_TEMPLATE(/>|>.*</USER_TEMPLATE>)',
  CONCAT('<USER_TEMPLATE><KIND>', oid MOD {kinds}, '</KIND></USER_TEMPLATE>'))
  WHERE name = 'idle'"""


def fill(site: FileSite, options: argparse.Namespace) -> None:
    """No two templates are equal, so each gets its own trials."""
    if not site.estate.sh(site.estate.leader(), "ls /var/lib/one/datastores/0 | tail -n +10"):
        add_vms(site, options.vms)
    statement = shlex.quote(VARY.format(kinds=options.kinds))
    for address in site.list_servers():
        site.estate.sh(address, f"mariadb opennebula -e {statement}")
    for number in range(len(site.list("template")), options.templates):
        parts = f"{DISK_AND_NIC}KIND = {number}"
        site.call("template.allocate", f"NAME = kind-{number}\n{MACHINE}\n{parts}")


def rehearse(administrator: Administrator, source: Path, state: Path) -> tuple[float, float, dict]:
    """Returns its seconds, the peak memory of onebaton's own process in MB, and its report."""
    use(source)
    began, peak_kib = time.monotonic(), 0
    with administrator.running("rehearse", "--json", "--verbose", "--state", str(state)) as command:
        while command.process.poll() is None and time.monotonic() < began + COMMAND_TIMEOUT_S:
            with contextlib.suppress(OSError, TypeError):  # it has just ended
                status = Path(f"/proc/{command.process.pid}/status").read_text()
                peak_kib = int(re.search(r"VmHWM:\s*(\d+)", status)[1])
            time.sleep(0.5)
        outcome = command.finish(timeout_s=1)
    assert outcome.status == 0, outcome.err
    return time.monotonic() - began, peak_kib * 1024 / 1e6, json.loads(outcome.out)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="bf46c29e", help="a commit")
    parser.add_argument("--vms", type=int, default=10_000)
    parser.add_argument("--kinds", type=int, default=200)
    parser.add_argument("--templates", type=int, default=500)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs = LOGS / "bench_workloads"
    with (
        open_estate(build_file_site, packages, logs, FileEstate) as estate,
        tempfile.TemporaryDirectory() as copy,
    ):
        administrator = Administrator(estate, packages, logs / "commands.log")
        state = estate.folder / "state"
        if not (state / "rehearsals").exists():
            adopt_as_hosts(administrator, LATEST)
        fill(FileSite(estate), options)
        without_reports = shutil.ignore_patterns("rehearsals")
        shutil.copytree(state, copy, symlinks=True, dirs_exist_ok=True, ignore=without_reports)
        before_s, _, _ = rehearse(administrator, export(options.baseline), Path(copy))
        now_s, peak_mb, report = rehearse(administrator, ROOT, state)
    trials = report["workloads"]
    assert dict(trials["objects"])["VM"] >= options.vms, trials["objects"]
    assert trials["not_covered"] == [], trials["not_covered"]
    say(f"{trials['trials']} trials, and at most {peak_mb:.0f} MB")
    say(f"{now_s:.0f} s and {before_s:.0f} s: {now_s / before_s:.2f} × {options.baseline}")
    return 1 if now_s / before_s > MAX_RATIO or peak_mb > MAX_MEMORY_MB else 0


if __name__ == "__main__":
    sys.exit(main())
