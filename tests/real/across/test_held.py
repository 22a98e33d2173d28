"""Operations that are held in their drivers during a cut or a rollback complete, and only once.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.across.changing import change_leader
from tests.real.across.checker import require_all_intact
from tests.real.across.holding import holding
from tests.real.across.tasks import TASKS
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

LONG_BACKUP, RESUMED = "cbt-backup", "resume-undeployed"


def list_holders(site: FileSite, name: str) -> list[str]:
    """The new nodes that have a copy of this VM's directory."""
    search = f"ls -d /var/lib/one/datastores/*/{site.find('vm', name, -1)} || true"
    return [node for node in site.estate.addresses("a") if site.estate.sh(node, search)]


def test_adopt(administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)


def test_stand_by(site: FileSite, administrator: Administrator):
    TASKS[RESUMED](site, RESUMED)
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")


def test_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    assert list_holders(site, RESUMED)
    with holding(site, *TASKS) as held:
        change_leader(zone, administrator, held, "rollout", last=LONG_BACKUP)
    assert not list_holders(site, RESUMED)
    require_all_intact(site)
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_roll_back(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, "live-migrate", "ceph-snapshot", "undeploy-transfer") as held:
        change_leader(zone, administrator, held, "rollback", "--yes")
    require_all_intact(site)
    zone.verify(HAND_BUILT, FIRST, led_by=["a", HAND_BUILT])
