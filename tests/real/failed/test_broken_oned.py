"""The new release's ``oned`` no longer starts on any node. The way back stays open."""

import pytest
from tests.real.administrator import Administrator
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileSite
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(2400)


def test_an_oned_that_no_longer_starts(site: FileSite, zone: Zone, administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)
    with zone.under_writes("rollout", vip_hz=2.0):
        administrator.onebaton("rollout")
    work(site, "undeploy")
    written, servers = site.call("cluster.allocate", "last-write"), site.list_servers()
    for address in servers:
        site.estate.sh(address, "ln -sf /bin/false /usr/bin/oned")
    for address in servers:
        site.estate.sh(address, "pkill -KILL -x oned || true")
    assert administrator.run("verify").status != 0
    administrator.onebaton("rollback", "--check")
    administrator.onebaton("rollback", "--yes")
    assert site.read("cluster", written).findtext("NAME") == "last-write"
    require_intact(site)
    zone.require_writes(site.list_servers())
    administrator.onebaton("verify")
