"""Between a cut and its rollback: a roll to a newer image, and the loss of the control machine.

Each test starts from the result of the previous one.
"""

import json
import shutil

import pytest
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ABSENT, WRITES_HZ, Repository
from tests.real.estate import HAND_BUILT
from tests.real.images import PODMAN
from tests.real.on_files.checker import require_intact
from tests.real.on_files.using import working
from tests.real.packages import FIRST, LATEST

pytestmark = [pytest.mark.timeout(2400), pytest.mark.usefixtures("on_nodes")]


def test_roll_to_a_newer_image(repository: Repository, administrator: Administrator):
    repository.site.edit_oned_conf()
    administrator.onebaton("bake", "--force")
    repository.roll_out("a roll before finalize")


def test_the_control_machine_is_lost(administrator: Administrator):
    for image in json.loads(administrator.onebaton("images", "list", "--json").out):
        PODMAN.run(["image", "rm", "--ignore", image["name"]], timeout_s=120)
    shutil.rmtree(administrator.estate.folder / "state")
    shutil.rmtree(administrator.estate.folder / ".onebaton", ignore_errors=True)
    assert "nothing to do" in administrator.onebaton("plan").out


def test_replace(repository: Repository, administrator: Administrator):
    estate, generation = administrator.estate, repository.generation
    number = 2 if estate.leader() == estate.addresses(generation)[2] else 3
    with repository.in_use("replace", failovers=0):
        administrator.onebaton("replace", f"{estate.name}-{generation}{number}", "--yes")


def test_roll_back(repository: Repository, administrator: Administrator):
    zone, generation = repository.zone, repository.generation
    with zone.under_writes("rollback", vip_hz=WRITES_HZ), working(repository.site, absent=ABSENT):
        administrator.onebaton("rollback", "--yes")
    zone.verify(HAND_BUILT, FIRST, led_by=[generation, HAND_BUILT])
    repository.site.leave_edits(LATEST)
    require_intact(repository.site)


def test_abort_keeps_the_inherited_edit(repository: Repository, administrator: Administrator):
    administrator.onebaton("abort", "--yes")
    assert administrator.estate.containers() == []
    require_intact(repository.site)
