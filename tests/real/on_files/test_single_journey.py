"""A single front-end with SQLite becomes one node on its own machine, goes back, and there again.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.real.across.changing import change_leader
from tests.real.across.holding import holding
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ABSENT, ONED, WRITES_HZ, Repository, read_procedure
from tests.real.estate import HAND_BUILT
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileEstate, FileSite, build_single_file_site
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_as_hosts, working
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

HELD = ("live-migrate", "undeploy-transfer", "resize", "cbt-backup", "prolog")


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[FileEstate]:
    logs = LOGS / "test_single_journey"
    with open_estate(build_single_file_site, packages, logs, FileEstate) as made:
        yield made.resized(1)


def test_stand_by(repository: Repository, administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)
    assert 'MAC_PREFIX = "02:4e"' in repository.locate(ONED).read_text()
    repository.append(ONED, "MAX_BACKUPS = 7\n")
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    administrator.estate.own_address = ""  # the clients move


def test_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, *HELD) as held:
        change_leader(zone, administrator, held, "rollout")
    require_intact(site)
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_roll_back(site: FileSite, zone: Zone, administrator: Administrator):
    # These leave the only copies of their disks on the node.
    work(site, "undeploy", "stop")
    with holding(site, "live-migrate", "undeploy-transfer") as held:
        change_leader(zone, administrator, held, "rollback", "--yes")
    require_intact(site)
    zone.verify_single(led_by=["a", HAND_BUILT])


def test_cut_over_again_and_finalize(site: FileSite, zone: Zone, administrator: Administrator):
    with zone.under_writes("second cut-over", vip_hz=WRITES_HZ), working(site, absent=ABSENT):
        assert f"sent {LATEST}" not in administrator.onebaton("rollout").err
        assert "apt-get remove" in " ".join(administrator.onebaton("finalize", "--yes").out.split())
    with administrator.edit() as settings:
        del settings["zone"]["single_server"]
    require_intact(site)
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_the_settings_of_6_10_are_in_effect(repository: Repository, administrator: Administrator):
    assert [*map(repository.read_setting, ("MAC_PREFIX", "MAX_BACKUPS"))] == ["02:4e", "7"]
    administrator.onebaton("drift")


def test_fetch_moves_settings_to_their_new_files(
    repository: Repository, administrator: Administrator
):
    administrator.onebaton("inventory", "--fetch")
    assert not repository.locate("etc/one/sched.conf").exists()
    assert 'POLICY = "0"' in repository.locate("etc/one/schedulers/rank.conf").read_text()


def test_a_setting_a_hook_and_a_volume_for_the_datastores(
    estate: FileEstate, repository: Repository, administrator: Administrator
):
    for heading in ("Changing a setting of OpenNebula", "Adding a hook"):
        repository.sh(read_procedure(heading))
    # On the host, the images outlast the node.
    estate.sh(estate.addresses(HAND_BUILT)[0], "install -d -o oneadmin -g oneadmin /srv/datastores")
    with administrator.edit() as settings:
        settings["platform"]["volumes"].append("/srv/datastores:/var/lib/one/datastores")
    administrator.onebaton("rehearse")
    repository.roll_out("a setting, a hook and a volume")
    administrator.onebaton("finalize", "--yes")
    assert repository.read_setting("SESSION_EXPIRATION_TIME") == "600"
    assert repository.read_setting("MAC_PREFIX") == "02:4e"
    repository.require_hook_runs()
    require_intact(repository.site)


def test_restore(estate: FileEstate, site: FileSite, zone: Zone, administrator: Administrator):
    administrator.onebaton("backup")
    work(site, "undeploy")
    administrator.onebaton("backup", "--log")
    estate.sh(estate.addresses(HAND_BUILT)[0], f"podman rm --force --time 0 {estate.name}-b1")
    with zone.under_writes("restore on the host", is_down=True, vip_hz=WRITES_HZ):
        administrator.onebaton("restore", "--yes")
    with site.recording() as ledger:
        # A backup has no logs of VMs.
        ledger.logs.update(dict.fromkeys(ledger.logs, ""))
    require_intact(site)
    zone.verify("a", LATEST, led_by=["a"])
