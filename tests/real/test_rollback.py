"""A cloud in use is cut over, worked in, and rolled back: three servers, and one with SQLite.

Each test starts from the result of the previous one.
"""

import json
import re
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.running import running
from tests.real.administrator import REFUSED, Administrator
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT
from tests.real.in_use import operations
from tests.real.in_use.belongings import Belongings
from tests.real.in_use.features import KINDS, create_features
from tests.real.in_use.site import BLANK, IMAGES, CephEstate, Site, build_single_site, build_site
from tests.real.in_use.using import in_use, require_consistent
from tests.real.in_use.workload import STARTING_S
from tests.real.lab import LOGS, built_estate
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

WORK_S = 300
#: Lines of a rollback: in the proof, twice in the downtime, and after the release.
KILLED_AT = (
    "with the old oned",
    "rolling back: new servers stopped",
    "new servers stopped and masked: ",
    "old leader released: ",
)
DISCARD = ("rollback", "--yes", "--discard-writes")


@pytest.fixture(scope="module", params=["three", "single"])
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[CephEstate]:
    build, size = (build_site, 3) if request.param == "three" else (build_single_site, 1)
    with built_estate(build, packages, LOGS / "test_rollback", CephEstate) as made:
        yield made.resized(size)


@pytest.fixture(scope="module")
def zone(site: Site, pytestconfig: pytest.Config) -> Zone:
    return Zone(site.estate, None, pytestconfig.stash.setdefault(FIGURES, []))


def old_servers(zone: Zone) -> list[str]:
    return zone.estate.addresses(HAND_BUILT)[: zone.estate.size]


def require_old_serving(zone: Zone) -> None:
    """Only the old generation runs, and each of its servers has every acknowledged write."""
    estate = zone.estate
    if estate.size > 1:
        wait_whole(estate, HAND_BUILT, timeout_s=300)
    assert [address for address in estate.running() if estate.raft(address)] == old_servers(zone)
    assert estate.vip_holders() == [estate.leader()]
    assert estate.call(estate.vip, "one.system.version") == FIRST
    zone.require_writes(old_servers(zone))


def cut_over(zone: Zone, administrator: Administrator) -> None:
    with zone.under_writes(f"cut-over to {LATEST}"):
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_cut_over(site: Site, zone: Zone, administrator: Administrator):
    require_consistent(site)
    administrator.adopt("--version", LATEST, upgrades_hosts=True)
    administrator.accept_proposals()
    with administrator.edit() as settings:
        settings["zone"]["size"] = site.estate.size
        # Beside the users, each canary VM takes minutes.
        del settings["verify"]
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")
    cut_over(zone, administrator)


def test_each_new_feature_is_refused_by_name(site: Site, zone: Zone, administrator: Administrator):
    estate = site.estate

    def read_production() -> list:
        dump = "cat /var/lib/one/one.db* || mariadb-dump --skip-dump-date --all-databases"
        old = [
            estate.sh(address, f"({dump}) 2>/dev/null | md5sum") for address in old_servers(zone)
        ]
        return [*old, estate.leader(), estate.raft(estate.leader())["TERM"]]

    before = read_production()
    with ExitStack() as removals:
        named = create_features(site, removals)
        checked = administrator.onebaton("rollback", "--check", "--json", status=REFUSED)
        refusal = " ".join(administrator.onebaton("rollback", "--yes", status=REFUSED).err.split())
        doctor = json.loads(administrator.run("doctor", "--json").out)["rows"]
        notes = json.loads(administrator.onebaton("status", "--json").out)["notes"]
    obstacles = json.loads(checked.out)["obstacles"]
    for kind, name in KINDS.items():
        assert any(o["id"] == name and o["what"].startswith(named[kind]) for o in obstacles), kind
    assert all(obstacle["what"] in refusal for obstacle in obstacles)
    assert len([row for row in doctor if row["check"] == "rollback"]) == len(obstacles)
    assert any(obstacles[0]["what"] in note for note in notes)
    assert read_production() == before
    administrator.onebaton("rollback", "--check")


def test_killed_four_times(site: Site, zone: Zone, administrator: Administrator):
    belongings = Belongings.create(site)
    with in_use(site, zone, f"work on {LATEST}", seed=4):
        time.sleep(WORK_S)
    with zone.under_writes("rollback, killed four times"):
        for line in KILLED_AT:
            with running(argv := zone.estate.command("rollback", "--yes", "--verbose")) as command:
                command.wait_for_line(line, timeout_s=900)
                command.signal(signal.SIGKILL)
                administrator.record(argv, command.finish(), status=-signal.SIGKILL)
        administrator.onebaton("rollback", "--yes")
    require_old_serving(zone)
    belongings.use()
    require_consistent(site)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_discarded_writes_are_safe(
    site: Site, zone: Zone, administrator: Administrator, is_damaged
):
    """With ``is_damaged``, only the hypervisors can tell what is in use."""
    estate, blank = site.estate, f"{BLANK}\nNAME = discard-{is_damaged}"
    holder, other, gone = (operations.deploy_directly(site).require_completed(site) for _ in "123")
    disk = site.create_image(f"PERSISTENT = YES\n{blank}-disk", IMAGES)
    cut_over(zone, administrator)
    site.call("vm.attach", holder, attachment := f"DISK = [ IMAGE_ID = {disk} ]")
    image = site.create_image(f"{blank}-lost", IMAGES)
    unknown = operations.deploy_directly(site).require_completed(site)
    address = site.read("vm", unknown).findtext("TEMPLATE/NIC/IP")
    operations.terminate(site, gone).require_completed(site)
    time.sleep(STARTING_S)

    # Without --yes and a terminal, it lists the losses and stops.
    refusal = " ".join(administrator.onebaton("rollback", "--discard-writes", status=2).err.split())
    names = (
        *(f"VM {vm} (" for vm in (holder, gone, unknown)),
        f"image {disk} (",
        f"image {image} (",
    )
    assert [name for name in (*names, address) if name not in refusal] == []
    for node in estate.addresses("a") if is_damaged else ():
        estate.sh(node, "mariadb opennebula -e 'RENAME TABLE pool_control TO damaged'")
    notes = "\n".join(json.loads(administrator.onebaton(*DISCARD, "--json").out)["notes"])
    zone.writes.clear()
    require_old_serving(zone)

    with pytest.raises(AssertionError, match=r"(?i)lock"):
        site.call("vm.attach", other, attachment)
    assert site.create_image(f"{blank}-next", IMAGES) > image
    assert operations.deploy_directly(site).require_completed(site) > unknown
    leases = site.read("vn", site.find("vn", "public"))
    assert leases.findtext(f".//LEASE[IP='{address}']/VM") == "-1"
    assert [site.read("vm", vm).findtext("LOCK/LOCKED") for vm in (holder, gone, other)] == [
        "1",
        "1",
        None,
    ]
    assert [vm for vm in (holder, other, unknown) if f"one-{vm} runs on" in notes] == [unknown]
    dump = re.search(r"/\S+\.sql\.gz", notes)[0]
    for server in old_servers(zone):
        assert int(estate.sh(server, f"zgrep -c discard-{is_damaged}-lost {dump}")) > 0


def test_finalize_removes_the_dumps(zone: Zone, administrator: Administrator):
    def count_dumps() -> list[int]:
        listing = "ls /var/lib/onebaton/rolled-back 2>/dev/null | wc -l"
        return [int(zone.estate.sh(address, listing)) for address in zone.estate.running()]

    cut_over(zone, administrator)
    assert count_dumps() == [3] * 2 * zone.estate.size
    administrator.onebaton("finalize", "--yes")
    assert not any(count_dumps())
