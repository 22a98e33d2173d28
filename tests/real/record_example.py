"""Runs the commands of docs/example.md on real OpenNebula, and writes their output into that page.

It needs real packages (``ONEBATON_REPO``). The commands come from the wheel, which is installed
outside the checkout. The lab's paths and package source are replaced in the output, and of the
progress lines only the steps are kept.

    python -m tests.real.record_example
"""

import re
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path

from tests.bench.bench_hosts import HostingEstate
from tests.bench.bench_single import find_packages_or_skip
from tests.e2e.lab import ROOT
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import build_zone
from tests.real.lab import LOGS, Place, built_estate
from tests.real.packages import LATEST

PAGE = ROOT / "docs/example.md"
PLACE = Place("real-example", "cloud", "10.201.73")
BLOCK = re.compile(r"```console\n\$ onebaton (.*)\n(?s:.*?)```")
PROGRESS = re.compile(r"\d\d:\d\d:\d\d  (?!\[\d+/\d+\] (?!done))")
#: Follows a command that does not exit with status 0.
STATUS = "   # exit status "


def install_wheel(directory: Path) -> Path:
    """Build the wheel, and install it in a new environment; returns the path of `onebaton`."""
    run = partial(subprocess.run, check=True, timeout=COMMAND_TIMEOUT_S)
    run(["make", "-C", ROOT, "release", f"DIST={directory}/dist"])
    run([sys.executable, "-m", "venv", directory / "venv"])
    run([directory / "venv/bin/pip", "install", "--quiet", *directory.glob("dist/*.whl")])
    return directory / "venv/bin/onebaton"


def run_command(administrator: Administrator, words: list[str], status: int) -> str:
    estate = administrator.estate
    if words[0] == "assess":
        outcome = administrator.assess(LATEST, status=status)
        return outcome.err + outcome.out
    if words[0] == "adopt":
        outcome = administrator.adopt("--version", LATEST, upgrades_hosts=True)
        administrator.accept_proposals()
        return outcome.err + outcome.out
    done = subprocess.run(
        ["env", "COLUMNS=100", administrator.program, *words],
        cwd=estate.folder,
        input="",
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    assert done.returncode == status, done.stdout
    return done.stdout


def record_block(administrator: Administrator, block: re.Match[str]) -> str:
    command, _, status = block[1].partition(STATUS)
    output = run_command(administrator, command.split(), int(status or 0))
    for own, shown in {
        f" --config {administrator.config}": "",
        f"{administrator.estate.folder}/": "",
        f"{administrator.estate.folder.relative_to(ROOT)}/": "",
        administrator.packages.location: "/srv/packages",
    }.items():
        output = output.replace(own, shown)
    lines = (line.rstrip() for line in output.splitlines() if not PROGRESS.match(line))
    return "\n".join(("```console", f"$ onebaton {block[1]}", *lines, "```"))


def main() -> int:
    if (packages := find_packages_or_skip()) is None:
        return 1
    with (
        tempfile.TemporaryDirectory() as directory,
        built_estate(build_zone, packages, LOGS / "example", HostingEstate, PLACE) as estate,
    ):
        program = install_wheel(Path(directory))
        administrator = Administrator(estate, packages, LOGS / "example/commands.log", program)
        Cloud(estate).set_up()
        # The hook writes its log, which then is in the inventory.
        Cloud(estate).create_terminated_vm("CPU = 0.1\nMEMORY = 32")
        administrator.install_podman(*estate.addresses(HAND_BUILT))
        PAGE.write_text(BLOCK.sub(partial(record_block, administrator), PAGE.read_text()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
