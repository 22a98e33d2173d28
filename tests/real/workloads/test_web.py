"""Users keep their views through a cut-over and its rollback, or are named. It needs FireEdge.

Each test starts from the result of the previous one.
"""

import json
from collections.abc import Iterator
from xml.etree.ElementTree import fromstring

import pytest
from tests.cases import read_case
from tests.e2e.running import wait_until
from tests.real.administrator import REFUSED, Administrator
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, build_single_file_site
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import LATEST, Packages
from tests.real.web import read_views
from tests.real.workloads.site import GuestSite

pytestmark = pytest.mark.timeout(2400)

PASSWORD = "made-up-password"
#: Ann administers acme, whose views are the Ruby Sunstone's. Cat has an own view of FireEdge's.
USERS = {"ann": "acme", "bob": "acme", "cat": "desk", "keyholder": "acme"}
GROUPS = {
    "acme": "SUNSTONE = [ VIEWS = cloud, GROUP_ADMIN_VIEWS = groupadmin ]",
    "desk": 'SUNSTONE = [ VIEWS = cloud ]\nFIREEDGE = [ VIEWS = "helpdesk,cloud" ]',
}
KEY = "SUNSTONE = [ WEBAUTHN_CREDENTIALS = \"{'cs':[{'id':'made-up'}]}\" ]"
OWN_VIEW = "/etc/one/fireedge/sunstone/helpdesk"


class WebEstate(FileEstate):
    has_fireedge = True


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[WebEstate]:
    with open_estate(build_single_file_site, packages, LOGS / "test_web", WebEstate) as made:
        yield made.resized(1)


@pytest.fixture(scope="module")
def before() -> dict[str, dict]:
    """What each user has had in the Ruby Sunstone and in FireEdge."""
    return {}


def find_account(site: GuestSite, kind: str, name: str) -> int:
    return int(fromstring(site.call(f"{kind}pool.info")).findtext(f"*[NAME='{name}']/ID"))


def read_all_views(site: GuestSite) -> dict[str, dict]:
    address = site.estate.own_address or site.estate.vips[0]
    return {
        user: wait_until("a login", lambda user=user: read_views(address, f"{user}:{PASSWORD}"))
        for user in ("ann", "bob", "cat")
    }


def test_users_have_views(site: GuestSite, before: dict):
    estate, leader = site.estate, site.estate.leader()
    view = read_case("own-view-loses-attach/vm-tab.yaml")
    estate.sh(leader, f"mkdir {OWN_VIEW}; cat > {OWN_VIEW}/vm-tab.yaml <<'E'\n{view}E")
    groups = {name: site.call("group.allocate", name) for name in GROUPS}
    for name, template in GROUPS.items():
        site.call("group.update", groups[name], template, 1)
    users = {
        user: site.call("user.allocate", user, PASSWORD, "core", [groups[group]])
        for user, group in USERS.items()
    }
    site.call("group.addadmin", groups["acme"], users["ann"])
    site.call("user.update", users["keyholder"], KEY, 1)
    before["fireedge"] = read_all_views(site)
    before["sunstone"] = {
        user: estate.run_script(
            leader, "list_sunstone_views.sh", SESSION=f"{user}:{PASSWORD}", GROUP=USERS[user]
        ).split()
        for user in before["fireedge"]
    }
    assert before["sunstone"] == {
        "ann": ["cloud", "groupadmin"],
        "bob": ["cloud"],
        "cat": ["cloud"],
    }


def test_the_rehearsal_names_what_changes(administrator: Administrator):
    adopt_and_bake(administrator, LATEST)
    report = json.loads(administrator.onebaton("rehearse", "--json").out)
    assert any("will be refused" in note and "keyholder" in note for note in report["notes"])
    rows = {row["id"]: row["evidence"] for row in report["workloads"]["effects"]}
    assert "disk-attach-image" in rows.pop("workload:web-view-helpdesk")
    assert rows.pop("workload:web-view-support")  # every cloud of the lab with FireEdge has it
    # FireEdge of the old release has given them this view, although their group does not.
    assert {*rows} == {"workload:web-lose-user"}
    assert all(name in rows["workload:web-lose-user"] for name in ("ann", "bob"))


def test_a_security_key_blocks_the_rollout(site: GuestSite, administrator: Administrator):
    refusal = administrator.onebaton("rollout", status=REFUSED).err
    assert "fault:security-keys-ignored" in refusal
    assert "keyholder" in refusal
    site.call("user.delete", find_account(site, "user", "keyholder"))


def test_the_cut_over_keeps_the_views(site: GuestSite, administrator: Administrator, before: dict):
    site.estate.own_address = ""  # the clients move
    administrator.onebaton("rollout")
    views = read_all_views(site)
    for user in ("ann", "bob"):
        assert sorted(views[user]) == before["sunstone"][user]
    assert views["cat"]["helpdesk"] == before["fireedge"]["cat"]["helpdesk"]
    assert views["cat"].keys() == before["fireedge"]["cat"].keys()


def test_the_rollback_keeps_them_too(site: GuestSite, administrator: Administrator, before: dict):
    group = find_account(site, "group", "acme")
    site.call("user.allocate", "dan", PASSWORD, "core", [group])
    administrator.onebaton("rollback", "--yes")
    assert read_all_views(site) == before["fireedge"]
    assert len(site.read("group", group).findall("USERS/ID")) == 3
