"""A zone of an earlier onebaton gets today's supervisor by a bake and a roll.

The pauses of the planned leader changes before and after it are printed.
"""

import os
import shutil

import pytest
from tests.bench.bench_release import export
from tests.e2e.lab import ROOT
from tests.e2e.renames import Renames
from tests.e2e.unattended import list_differences, require_survival, wait_for_none
from tests.faults.outages import cut_off
from tests.real.packages import LATEST
from tests.real.unattended.site import (
    NAME,
    UnattendedLab,
    asking_services,
    find_longest_pauses,
    unattended_zone,
)

#: The last release without a supervisor.
FORMER = "3c7e001e"

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]


def run_under_writes(lab: UnattendedLab, renames: Renames, command: str) -> None:
    with renames.writing(), asking_services(lab) as answers:
        lab.onebaton(command, timeout_s=1200)
    pauses = find_longest_pauses(API=renames.times, **answers)
    print(command, *(f"{name} {one:.1f} s" for name, one in pauses.items()), sep=", ")  # noqa: T201 - the figure
    wait_for_none(lambda: list_differences(lab, lab.running(), renames))


@pytest.mark.parametrize(("release", "state"), [(FORMER, "missing"), ("040cb993", "running")])
def test_a_bake_and_a_roll_bring_the_supervisor(
    monkeypatch: pytest.MonkeyPatch, release: str, state: str
):
    # The earlier onebaton cannot read the image catalogue that another test has left.
    shutil.rmtree(ROOT / ".cache" / NAME, ignore_errors=True)
    monkeypatch.setenv("PYTHONPATH", str(export(release) / "cli"), prepend=os.pathsep)
    with unattended_zone(LATEST, "test_former_release") as lab:
        renames = Renames(lab, rows=3000)
        run_under_writes(lab, renames, "switchover")
        monkeypatch.undo()
        assert [row["supervisor"] for row in lab.status()["members"]] == [state] * 3
        lab.onebaton("bake", timeout_s=1200)
        lab.onebaton("rollout", "--until", "provisioned", timeout_s=1200)
        run_under_writes(lab, renames, "rollout")
        assert lab.running() == lab.addresses("b")
        assert [row["supervisor"] for row in lab.status()["members"]] == ["running"] * 3
        run_under_writes(lab, renames, "switchover")
        require_survival(lab, renames, lambda: cut_off(lab, lab.leader(), 20))
