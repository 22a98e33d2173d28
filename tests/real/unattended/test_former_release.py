"""A zone of an earlier onebaton gets today's supervisor by a bake and a roll."""

import os

import pytest
from tests.bench.bench_release import export
from tests.e2e.renames import Renames
from tests.e2e.unattended import require_survival
from tests.faults.outages import cut_off
from tests.real.packages import LATEST
from tests.real.unattended.site import unattended_zone

#: The last release without a supervisor.
FORMER = "3c7e001e"


@pytest.mark.usefixtures("packages")
@pytest.mark.parametrize(("release", "state"), [(FORMER, "missing"), ("040cb993", "running")])
def test_a_bake_and_a_roll_bring_the_supervisor(
    monkeypatch: pytest.MonkeyPatch, release: str, state: str
):
    monkeypatch.setenv("PYTHONPATH", str(export(release) / "cli"), prepend=os.pathsep)
    with unattended_zone(LATEST, "test_former_release") as lab:
        monkeypatch.undo()
        assert [row["supervisor"] for row in lab.status()["members"]] == [state] * 3
        renames = Renames(lab, rows=3000)
        lab.onebaton("bake", timeout_s=1200)
        lab.onebaton("rollout", "--until", "provisioned", timeout_s=1200)
        with renames.writing():
            lab.onebaton("rollout", timeout_s=1200)
        assert [row["supervisor"] for row in lab.status()["members"]] == ["running"] * 3
        require_survival(lab, renames, lambda: cut_off(lab, lab.leader(), 20))
