"""A zone of one keeps its settings through the upgrade, and then gets a setting and a hook."""

from collections.abc import Iterator

import pytest
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ONED, Repository, read_procedure
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileEstate, build_single_file_site
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST, Packages


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[FileEstate]:
    logs = LOGS / "test_zone_of_one"
    with open_estate(build_single_file_site, packages, logs, FileEstate) as made:
        yield made.resized(1)


def test_settings_of_6_10_are_in_effect_after_the_cut(
    estate: FileEstate, repository: Repository, administrator: Administrator
):
    adopt_as_hosts(administrator, LATEST)
    assert 'MAC_PREFIX = "02:4e"' in repository.locate(ONED).read_text()
    repository.append(ONED, "DEFAULT_UMASK = 137\n")
    administrator.onebaton("rollout")
    estate.own_address = ""
    administrator.onebaton("finalize", "--yes")
    with administrator.edit() as settings:
        settings["zone"].pop("single_server", None)
    assert [*map(repository.read_setting, ("MAC_PREFIX", "DEFAULT_UMASK"))] == ["02:4e", "137"]
    administrator.onebaton("drift")


def test_fetch_moves_settings_to_their_new_files(
    repository: Repository, administrator: Administrator
):
    administrator.onebaton("inventory", "--fetch")
    assert not repository.locate("etc/one/sched.conf").exists()
    assert 'POLICY = "0"' in repository.locate("etc/one/schedulers/rank.conf").read_text()


def test_a_setting_and_a_hook(repository: Repository, administrator: Administrator):
    for heading in ("Changing a setting of OpenNebula", "Adding a hook"):
        repository.sh(read_procedure(heading))
    administrator.onebaton("rehearse")
    repository.roll_out("a setting and a hook")
    administrator.onebaton("finalize", "--yes")
    assert [*map(repository.read_setting, ("SESSION_EXPIRATION_TIME", "MAC_PREFIX"))] == [
        "600",
        "02:4e",
    ]
    repository.require_hook_runs()
    require_intact(repository.site)
