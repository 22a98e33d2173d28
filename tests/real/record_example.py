"""Runs the commands of docs/example.md on real OpenNebula, and writes their output into that page.

It needs real packages (``ONEBATON_REPO``). Only the lab's paths and package source are replaced.

    python -m tests.real.record_example
"""

import re
import subprocess
import sys
from functools import partial

from tests.bench.bench_hosts import HostingEstate
from tests.bench.bench_single import find_packages_or_skip
from tests.e2e.lab import ROOT
from tests.real.administrator import CHANGES, COMMAND_TIMEOUT_S, Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import build_zone
from tests.real.lab import LOGS, Place, built_estate
from tests.real.packages import LATEST

PAGE = ROOT / "docs/example.md"
PLACE = Place("real-example", "cloud", "10.201.73")
BLOCK = re.compile(r"```console\n\$ onebaton (.*)\n(?s:.*?)```")


def run_command(administrator: Administrator, words: list[str]) -> str:
    estate = administrator.estate
    if words[0] == "adopt":
        outcome = administrator.adopt("--version", LATEST, upgrades_hosts=True)
        administrator.accept_proposals()
        return outcome.err + outcome.out
    done = subprocess.run(
        ["env", "COLUMNS=100", estate.command()[0], *words],
        cwd=estate.folder,
        input="",
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    assert done.returncode == (CHANGES if words[0] == "plan" else 0), done.stdout
    return done.stdout


def record_block(administrator: Administrator, block: re.Match[str]) -> str:
    output = run_command(administrator, block[1].split())
    for own, shown in {
        f" --config {administrator.config}": "",
        f"{administrator.estate.folder}/": "",
        administrator.packages.location: "/srv/packages",
    }.items():
        output = output.replace(own, shown)
    lines = (line.rstrip() for line in output.splitlines())
    return "\n".join(("```console", f"$ onebaton {block[1]}", *lines, "```"))


def main() -> int:
    if (packages := find_packages_or_skip()) is None:
        return 1
    with built_estate(build_zone, packages, LOGS / "example", HostingEstate, PLACE) as estate:
        administrator = Administrator(estate, packages, LOGS / "example" / "commands.log")
        Cloud(estate).set_up()
        # The hook writes its log, which then is in the inventory.
        Cloud(estate).create_terminated_vm("CPU = 0.1\nMEMORY = 32")
        administrator.install_podman(*estate.addresses(HAND_BUILT))
        PAGE.write_text(BLOCK.sub(partial(record_block, administrator), PAGE.read_text()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
