"""What users get in the web interface, before and after the Ruby Sunstone ends."""

from xml.etree.ElementTree import fromstring

import pytest
from tests.cases import read_case

from onebaton.core.errors import StepFailedError
from onebaton.core.views import WorkloadsView
from onebaton.machines.node.files import File
from onebaton.upgrade.trials.findings import list_refusals, list_warnings
from onebaton.upgrade.trials.web.files import parse_web_files
from onebaton.upgrade.trials.web.findings import PACKAGED, Accounts, compare_web

ACME = fromstring(read_case("group-views-lost/cloud.xml")).find("GROUP")
CARRIED = fromstring(
    "<GROUP><NAME>acme</NAME><ADMINS><ID>5</ID></ADMINS><TEMPLATE><FIREEDGE><VIEWS>cloud</VIEWS>"
    "<GROUP_ADMIN_VIEWS>groupadmin,cloud</GROUP_ADMIN_VIEWS></FIREEDGE></TEMPLATE></GROUP>"
)
OWN_VIEW = read_case("own-view-loses-attach/vm-tab.yaml")
NEW_VIEW = OWN_VIEW.replace(
    "disk-attach:\n        enabled: true",
    "disk-attach-image: true\n      disk-attach-volatile: true",
)


def sunstone(login: str = "opennebula", *own: str) -> dict[str, str]:
    return {
        "usr/lib/one/sunstone/sunstone-server.rb": "",
        "etc/one/sunstone-server.conf": f":auth: {login}\n:mode: 'kvm'",
        "etc/one/sunstone-views.yaml": "default: [cloud]\ndefault_groupadmin: [groupadmin]",
        **{f"etc/one/sunstone-views/kvm/{view}.yaml": "" for view in (*PACKAGED, *own)},
    }


def fireedge(directory: str, packaged: str, login: str = "opennebula", **own: str):
    views = dict.fromkeys(PACKAGED, packaged) | own
    place = f"etc/one/fireedge/sunstone/{directory}"
    return {
        "etc/one/fireedge-server.conf": f"auth: '{login}'",
        f"{place}sunstone-views.yaml": "groups: {oneadmin: [admin]}\ndefault: [user, cloud]",
        **{f"{place}{name}/vm-tab.yaml": text for name, text in views.items()},
    }


NEW = fireedge("views/", NEW_VIEW)


def accounts(group=ACME, settings: str = "", templates=()) -> Accounts:
    """Ann administers the group, and Bob is a member."""
    users = [
        fromstring(
            f"<USER><ID>{number}</ID><NAME>{name}</NAME><GID>100</GID><GNAME>acme</GNAME>"
            f"<GROUPS><ID>100</ID></GROUPS><TEMPLATE>{settings}</TEMPLATE></USER>"
        )
        for number, name in ((5, "ann"), (6, "bob"))
    ]
    return Accounts(users, {"100": group}, [fromstring(one) for one in templates])


def compare(old_files, new_files=NEW, old=None, new=None):
    files = [
        parse_web_files({name: File(text.encode()) for name, text in texts.items()})
        for texts in (old_files, new_files)
    ]
    rows = compare_web(old or accounts(), new or accounts(CARRIED), *files)
    return {row.id.removeprefix("workload:"): row for row in rows}


def test_views_that_were_not_carried_over_are_named_with_their_users():
    rows = compare(sunstone(), new=accounts())
    assert {name: row.evidence for name, row in rows.items()} == {
        "web-lose-groupadmin": "ann (primary group acme)",
        "web-get-user": "ann, bob (primary group acme)",
    }
    trials = WorkloadsView(effects=(*rows.values(),), is_upgrade=True)
    assert list_refusals(trials, ()) == []
    assert all("`onegroup update`" in warning for warning in list_warnings(trials, ()))


def test_views_that_were_carried_over_are_no_finding():
    assert compare(sunstone()) == {}


def test_a_cloud_that_had_only_fireedge_is_judged_by_that():
    assert compare(fireedge("", NEW_VIEW), new=accounts()) == {}


def test_an_own_view_of_the_ruby_sunstone_has_to_be_written_again():
    group = fromstring(
        "<G><TEMPLATE><SUNSTONE><VIEWS>cloud, desk</VIEWS></SUNSTONE></TEMPLATE></G>"
    )
    rows = compare(sunstone("opennebula", "desk"), old=accounts(group))
    assert rows["web-lose-desk"].remedy.startswith("FireEdge has no such view")


def test_an_own_view_is_named_with_the_switches_that_have_changed():
    old, new = fireedge("", OWN_VIEW, helpdesk=OWN_VIEW), fireedge("views/", NEW_VIEW)
    (row,) = compare(
        old, new | fireedge("views/", NEW_VIEW, helpdesk=OWN_VIEW), new=accounts()
    ).values()
    storage = "VM/info-tabs/storage/actions"
    assert row.evidence == (
        f"no longer read: {storage}/disk-attach/enabled; new, and so turned off: "
        f"{storage}/disk-attach-image, {storage}/disk-attach-volatile"
    )
    assert compare(old, fireedge("views/", NEW_VIEW, helpdesk=NEW_VIEW), new=accounts()) == {}


def test_any_setting_that_fireedge_lacks_is_named():
    settings = "<SUNSTONE><LANG>de</LANG><FUTURE>1</FUTURE></SUNSTONE><FIREEDGE><LANG/></FIREEDGE>"
    template = (
        "<T><NAME>web</NAME><TEMPLATE><SUNSTONE><NETWORK_SELECT>NO</NETWORK_SELECT></SUNSTONE>"
        "</TEMPLATE></T>"
    )
    rows = compare(sunstone(), new=accounts(CARRIED, settings, [template]))
    assert [row.evidence for row in rows.values()] == ["ann, bob (FUTURE)", "web (NETWORK_SELECT)"]


@pytest.mark.parametrize(
    ("old", "new", "refused"),
    [
        ("x509", "opennebula", ["workload:web-login"]),
        ("remote", "remote", ["workload:web-second-factor"]),
        ("sunstone", "opennebula", []),
    ],
)
def test_a_weaker_login_refuses_the_rollout(old, new, refused):
    app = accounts(
        settings="<SUNSTONE><TWO_FACTOR_AUTH_SECRET>x</TWO_FACTOR_AUTH_SECRET></SUNSTONE>"
    )
    rows = compare(sunstone(old), fireedge("views/", NEW_VIEW, new), old=app)
    trials = WorkloadsView(effects=(*rows.values(),), is_upgrade=True)
    assert [finding.loss for finding in list_refusals(trials, ())] == refused
    assert list_refusals(trials, refused) == []


def test_a_login_that_cannot_be_read_is_an_error():
    with pytest.raises(StepFailedError, match=r"sunstone-server\.conf is not valid YAML"):
        compare(sunstone("[x509"))
