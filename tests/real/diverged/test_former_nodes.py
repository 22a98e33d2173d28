"""Nodes of onebaton's last release without a supervisor differ, are repaired, and are cut over.

Each test starts from the result of the previous one.
"""

import os
from collections.abc import Iterator

import pytest
from tests.bench.bench_release import export
from tests.e2e.conftest import lab_of, wait_whole
from tests.e2e.renames import Renames
from tests.faults.faults import container_at
from tests.real.diverged.partitions import ROWS, DivergingZone
from tests.real.images import PODMAN
from tests.real.packages import FIRST, LATEST
from tests.real.unattended.site import NET
from tests.real.unattended.test_former_release import FORMER

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]
NAME = "diverged"


@pytest.fixture(scope="module")
def diverging() -> Iterator[DivergingZone]:
    with lab_of(NAME, NAME, NET, version=FIRST, bakes=()) as lab:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PYTHONPATH", str(export(FORMER) / "cli"), prepend=os.pathsep)
            lab.onebaton("bake", timeout_s=1200)
            lab.onebaton("bootstrap", timeout_s=1200)
        wait_whole(lab)
        yield DivergingZone(lab, "a", Renames(lab, ROWS))


def test_partitions(diverging: DivergingZone):
    diverging.check_partitions()


def test_an_edit_on_the_leader(diverging: DivergingZone):
    diverging.check_edit()


def test_a_lost_machine(diverging: DivergingZone):
    lab = diverging.lab
    lost = diverging.check_lost_machine(lambda address: PODMAN.remove(container_at(lab, address)))
    diverging.onebaton("replace", lab.name_of(lost), "--yes")
    assert len(diverging.servers) == lab.size
    diverging.require_equal()


def test_the_cut_over(diverging: DivergingZone):
    for command in ("bake", "rehearse", "rollout"):
        diverging.onebaton(command, "--version", LATEST)
    DivergingZone(diverging.lab, "b", diverging.renames).require_equal()
