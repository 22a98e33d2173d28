"""A single front-end with SQLite hands its running operations over to the node on its machine.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.real.across.changing import change_leader
from tests.real.across.holding import holding
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileEstate, FileSite, build_single_file_site
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

HELD = ("live-migrate", "undeploy-transfer", "resize", "cbt-backup", "prolog")


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[FileEstate]:
    logs = LOGS / "test_held_single"
    with open_estate(build_single_file_site, packages, logs, FileEstate) as made:
        yield made.resized(1)


def test_stand_by(administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    administrator.estate.own_address = ""  # the clients move


def test_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, *HELD) as held:
        change_leader(zone, administrator, held, "rollout")
    require_intact(site)
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
