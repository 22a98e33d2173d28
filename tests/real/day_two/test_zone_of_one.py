"""A setting and a hook reach a zone of one server, by a cut-over within its image."""

from collections.abc import Iterator

import pytest
from tests.real.administrator import Administrator
from tests.real.day_two.repository import Repository, read_procedure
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


def test_move_to_a_node(estate: FileEstate, administrator: Administrator):
    """A kept lab may have done that."""
    if estate.own_address:
        adopt_as_hosts(administrator, LATEST)
        administrator.onebaton("rollout")
        estate.own_address = ""
    administrator.onebaton("finalize", "--yes")
    with administrator.edit() as settings:
        settings["zone"].pop("single_server", None)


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
