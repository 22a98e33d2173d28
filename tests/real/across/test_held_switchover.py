"""Operations that are held in their drivers during a switchover complete, and only once."""

import pytest
from tests.real.across.adoption import move_to_nodes
from tests.real.across.changing import change_leader
from tests.real.across.checker import require_all_intact
from tests.real.across.holding import holding
from tests.real.across.tasks import TASKS
from tests.real.administrator import Administrator
from tests.real.on_files.site import FileSite
from tests.real.packages import LATEST
from tests.real.zone import Zone


@pytest.mark.timeout(3600)
def test_switch_over(site: FileSite, zone: Zone, administrator: Administrator):
    move_to_nodes(administrator)
    with holding(site, *TASKS) as held:
        change_leader(zone, administrator, held, "switchover")
    require_all_intact(site)
    zone.verify("a", LATEST, led_by=["a", "a"])
