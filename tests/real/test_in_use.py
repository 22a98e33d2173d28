"""A cloud with Ceph, LDAP, backups and OneFlow is upgraded while its users work in it.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.real.administrator import REFUSED, Administrator
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT
from tests.real.hosts import ON, Hosts
from tests.real.in_use.interruptions import KINDS, SCALE_DOWN, Interruptions
from tests.real.in_use.recovering import recover_with_gates, require_answered
from tests.real.in_use.site import CephEstate, Site, build_site
from tests.real.in_use.using import in_use, require_consistent
from tests.real.lab import LOGS, built_estate
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

#: Prints the four things that ``change_front_ends.sh`` changes.
CHANGED = """grep -h '^# edited' /var/lib/one/remotes/hooks/billing.sh /etc/ceph/*.keyring
grep '^VNC_PORTS=' /var/lib/one/config; cat /var/lib/one/.ssh/id_rsa.pub"""


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[CephEstate]:
    with built_estate(build_site, packages, LOGS / "test_in_use", CephEstate) as made:
        yield made


@pytest.fixture(scope="module")
def zone(site: Site, pytestconfig: pytest.Config) -> Zone:
    return Zone(site.estate, None, pytestconfig.stash.setdefault(FIGURES, []))


def change_front_ends(site: Site, generation: str, mark: int) -> str:
    """Edit a hook, oned.conf and Ceph's keyring, and rotate oneadmin's ssh key; returns that."""
    estate = site.estate
    leader = estate.leader()
    key = estate.run_script(leader, "rotate_key.sh").strip()
    for address in estate.addresses(generation):
        estate.run_script(address, "change_front_end.sh", MARK=mark)
        if address != leader:
            estate.copy(leader, address, "/var/lib/one/.ssh/id_rsa", "/var/lib/one/.ssh/id_rsa.pub")
    for address in (*estate.hypervisors, estate.storage, *estate.addresses(generation)):
        estate.sh(address, f"echo '{key}' >> /var/lib/one/.ssh/authorized_keys")
    for address in estate.addresses(generation):
        estate.sh(address, "systemctl reload opennebula-ssh-agent")
    # The old key stops working.
    for address in (*estate.hypervisors, estate.storage):
        estate.copy(leader, address, "/var/lib/one/.ssh/id_rsa", "/var/lib/one/.ssh/id_rsa.pub")
        estate.sh(address, f"echo '{key}' > /var/lib/one/.ssh/authorized_keys")
    return key


def require_changed(site: Site, generation: str, mark: int, key: str) -> None:
    """``oned`` writes the settings that it has read to /var/lib/one/config."""
    for address in site.estate.addresses(generation):
        found = site.estate.sh(address, CHANGED)
        assert found.count(f"# edited {mark}\n") == 2, f"{address}: {found}"
        assert (f"START={mark}" in found, key in found) == (True, True), f"{address}: {found}"


def test_adopt(site: Site, administrator: Administrator):
    require_consistent(site)
    administrator.adopt()
    administrator.accept_proposals()
    # This operator edits the hook on the front-ends, which would conflict with the repository.
    (site.estate.folder / "opennebula/var/lib/one/remotes/hooks/billing.sh").unlink()
    with administrator.edit() as settings:
        # Beside Ceph, six servers and the users, oned's drivers would not start within their 10 s.
        settings["rollout"] = {"probe": {"enabled": False}}
    administrator.onebaton("bake")


def test_roll(site: Site, zone: Zone, administrator: Administrator):
    administrator.onebaton("rollout", "--until", "joined")
    key = change_front_ends(site, HAND_BUILT, 6100)
    with in_use(site, zone, "roll", seed=1):
        administrator.onebaton("rollout")
    zone.verify("a", FIRST, led_by=[HAND_BUILT, "a"])
    require_changed(site, "a", 6100, key)


def test_a_file_that_is_added_in_the_hold_stops_the_cut(site: Site, administrator: Administrator):
    estate = site.estate
    administrator.choose_release(LATEST)
    with administrator.edit() as settings:
        settings["hypervisors"] = {"upgrade": True}
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")
    administrator.onebaton("rollout", "--until", "held")
    estate.sh(estate.leader(), "install /dev/null /usr/local/bin/added-in-the-hold")
    assert "added-in-the-hold" in administrator.onebaton("rollout", status=REFUSED).err
    assert Hosts(estate).packages() == [FIRST] * 2
    estate.sh(estate.leader(), "rm /usr/local/bin/added-in-the-hold")


def test_the_hosts_canary_runs_on_ceph(site: Site, administrator: Administrator):
    """The system datastore 0 is enabled too."""
    hosts = Hosts(site.estate)
    outcome = administrator.onebaton("hypervisors", "upgrade", "--verbose")
    assert (hosts.states(), hosts.packages()) == ([ON] * 2, [LATEST] * 2)
    assert "of the canary VM" in outcome.err
    assert "untested" not in outcome.err


def test_cut_over(site: Site, zone: Zone, administrator: Administrator):
    key = change_front_ends(site, "a", 6200)
    with administrator.edit() as settings:
        # Beside the users, each canary VM takes minutes.
        del settings["verify"]
    with in_use(site, zone, f"cut-over to {LATEST}", seed=3):
        administrator.onebaton("rollout")
    zone.verify("b", LATEST, led_by=["a", "b"])
    require_changed(site, "b", 6200, key)


@pytest.fixture(scope="module")
def interrupted_late(site: Site, administrator: Administrator) -> Interruptions:
    return recover_with_gates(site, administrator, takes_effect=True)


@pytest.mark.parametrize("kind", [*KINDS, "scale", SCALE_DOWN])
def test_interrupted_after_its_effect(site: Site, interrupted_late: Interruptions, kind: str):
    require_answered(site, interrupted_late, kind, takes_effect=True)
