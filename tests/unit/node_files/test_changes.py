"""What an operator changed in configuration files is applied to a new image's files."""

import hashlib

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.cases import read_case

from onebaton.core.errors import UnavailableError
from onebaton.machines.node.files import File, pack_files
from onebaton.machines.node_files.changes import Edited, inherit, move_services, read_edited, unread
from onebaton.machines.node_files.settings.three_way import carry_over, merge_lines

CONF = """\
# Restricted
VM_RESTRICTED_ATTR = "CONTEXT/FILES"
VM_RESTRICTED_ATTR = "NIC/MAC"
DB = [ BACKEND = "sqlite" ]
VM_MAD = [ NAME = "kvm", EXECUTABLE = "one_vmm_exec", ARGUMENTS = "-t 15 -r 0 kvm" ]
VM_MAD = [ NAME = "lxc", EXECUTABLE = "one_vmm_exec", ARGUMENTS = "-t 15 -r 0 lxc" ]
AUTH_MAD = [ EXECUTABLE = "one_auth_mad", AUTHN = "ssh,x509" ]
MAC_PREFIX = "02:00"
"""


def carried(present: str, new: str = CONF):
    return carry_over(CONF, present, new, file="oned.conf")


def test_what_onebaton_sets_is_no_change():
    present = (
        CONF.replace('BACKEND = "sqlite"', 'BACKEND = "mysql"') + "FEDERATION = [ SERVER_ID = 1 ]\n"
    )
    found = carried(present)
    assert (found.text, found.changed, found.conflicts) == (CONF, (), ())


def test_statements_are_changed_added_and_removed_in_a_later_file():
    new = "NEW = 1\n" + CONF.replace("-t 15 -r 0 lxc", "-t 15 -r 1 lxc")
    present = (
        CONF.replace("-t 15 -r 0 kvm", "-t 30 -r 0 kvm")
        .replace('VM_RESTRICTED_ATTR = "NIC/MAC"\n', 'VM_RESTRICTED_ATTR = "MINE"\n')
        .replace('MAC_PREFIX = "02:00"', 'MAC_PREFIX = "02:07"')
    )
    found = carried(present, new)
    assert found.conflicts == ()
    assert set(found.changed) == {"VM_MAD", "VM_RESTRICTED_ATTR", "MAC_PREFIX"}
    assert "-t 30 -r 0 kvm" in found.text
    assert "-t 15 -r 1 lxc" in found.text
    assert '"CONTEXT/FILES"' in found.text
    assert '"MINE"' in found.text
    assert "NIC/MAC" not in found.text
    assert "02:07" in found.text
    # It is a whole file, and nothing is left to carry over.
    assert carry_over(CONF, present, found.text, file="oned.conf").changed == ()


def test_of_one_statement_each_may_change_another_attribute():
    new = CONF.replace('EXECUTABLE = "one_auth_mad"', 'EXECUTABLE = "other"')
    found = carried(CONF.replace("ssh,x509", "ssh,ldap"), new)
    assert 'AUTH_MAD = [ EXECUTABLE = "other", AUTHN = "ssh,ldap" ]' in found.text


def test_two_changes_of_one_value_conflict():
    found = carried(CONF.replace("ssh,x509", "-t 1"), CONF.replace("ssh,x509", "-t 2"))
    assert (found.changed, found.conflicts) == ((), ("AUTH_MAD",))
    assert "-t 2" in found.text


LINES = st.lists(st.sampled_from("abcdef"), max_size=8).map(lambda x: "".join(f"{i}\n" for i in x))


@given(LINES, LINES, LINES)
def test_merged_lines_are_those_of_one_side_where_the_other_changed_nothing(original, one, other):
    assert merge_lines(original, one, original) == one
    assert merge_lines(original, original, other) == other
    assert merge_lines(original, one, one) == one
    assert merge_lines(original, one, other) == merge_lines(original, other, one)


def test_both_sides_changes_are_merged_unless_they_touch():
    original = "a\nb\nc\nd\ne\n"
    assert merge_lines(original, "A\nb\nc\nd\ne\n", "a\nb\nc\nd\nE\nf\n") == "A\nb\nc\nd\nE\nf\n"
    assert merge_lines(original, "a\nB\nc\nd\ne\n", "a\nb\nC\nd\ne\n") is None


def file(text: str) -> File:
    return File(text.encode())


def judged(*, present=None, original=None, new=None, name="var/lib/one/remotes/vmm/kvm/deploy"):
    """What becomes of one file."""
    digest = {name: hashlib.sha256(original.encode()).hexdigest()} if original else {}
    edited = Edited(
        {name: file(present)} if present else {}, {name: file(original)} if original else {}, digest
    )
    return inherit(edited, {name: file(new)} if new else {})


@pytest.mark.parametrize(
    ("files", "what", "conflict"),
    [
        ({"present": "x\n"}, "added", ""),
        ({"present": "x\n", "new": "y\n"}, "added", "another file of this name"),
        ({"present": "x\n", "original": "o\n", "new": "o\n"}, "changed", ""),
        ({"present": "x\n", "original": "o\n", "new": "y\n"}, "changed", "at the same places"),
        ({"present": "x\n", "original": "o\n"}, "changed; the release no longer ships it", ""),
        ({"original": "o\n", "new": "o\n"}, "removed", ""),
        ({"original": "o\n", "new": "y\n"}, "removed", "another version"),
    ],
)
def test_each_change_is_carried_over_or_reported(files, what, conflict):
    found = judged(**files)
    (change,) = found.changes
    assert change.what == what
    assert conflict in change.conflict
    assert bool(conflict) == bool(change.conflict)
    assert bool(found.files or found.removed) == (not conflict)


def test_what_the_image_has_already_is_no_change():
    assert judged(present="x\n", original="o\n", new="x\n").changes == ()
    assert judged(original="o\n").changes == ()


def test_an_original_that_is_not_found_is_the_images_file_if_the_digests_are_equal():
    name, digest = "etc/one/a", hashlib.md5(b"o\n", usedforsecurity=False).hexdigest()
    edited = Edited({name: file("x\n")}, {}, {name: digest})
    assert inherit(edited, {name: file("o\n")}).files[name].content == b"x\n"
    (change,) = inherit(edited, {name: file("later\n")}).changes
    assert "was not found" in change.conflict


def test_a_file_that_only_migrators_read_is_carried_over_silently():
    found = judged(present="x\n", name="etc/one/sunstone-views.yaml")
    assert found.changes == ()
    assert [*found.files] == ["etc/one/sunstone-views.yaml"]


def test_an_archive_is_read_as_it_was_packed():
    packed = pack_files(
        {
            "etc/one/a": File(b"now", 0o600, "oneadmin", "oneadmin"),
            "original/etc/one/a": file("then"),
            "digests": file("abc  etc/one/a\n"),
        }
    )
    edited = read_edited(packed)
    assert edited.present == {"etc/one/a": File(b"now", 0o600, "oneadmin", "oneadmin")}
    assert edited.originals["etc/one/a"].content == b"then"
    assert edited.digests == {"etc/one/a": "abc"}


def test_changes_that_cannot_be_read_block_until_they_may_be_lost():
    change = unread(UnavailableError("no answer"))
    assert change.blocks(())
    assert change.blocks(("/etc/one/oned.conf",))
    assert not change.blocks(("/etc/one",))


def test_network_file_systems_are_carried_over():
    archive = {
        "digests": File(b""),
        "mounts": File(b"nas:/one /var/lib/one/datastores nfs defaults\n"),
    }
    edited = read_edited(pack_files(archive))
    found = inherit(edited, {})
    assert [str(one) for one in found.changes] == [
        "/etc/fstab: nas:/one at /var/lib/one/datastores"
    ]
    assert edited.mounts == ("nas:/one /var/lib/one/datastores nfs defaults",)


def test_the_time_zone_is_carried_over_unless_the_image_sets_one():
    berlin = File(b"/usr/share/zoneinfo/Europe/Berlin", link=True)
    edited = read_edited(pack_files({"digests": File(b""), "etc/localtime": berlin}))
    found = inherit(edited, {})
    assert [change.what for change in found.changes] == ["time zone Europe/Berlin"]
    assert found.files["etc/localtime"].content == berlin.content
    assert inherit(edited, {"etc/localtime": file("its own")}).files == {}


def test_views_of_fireedge_follow_their_directory():
    old, new = "etc/one/fireedge/sunstone", "etc/one/fireedge/sunstone/views"
    edited = Edited(
        {
            f"{old}/support/vm-tab.yaml": file("own\n"),
            f"{old}/sunstone-views.yaml": file("x\na\nb\n"),
        },
        {f"{old}/sunstone-views.yaml": file("a\nb\n")},
        {f"{old}/sunstone-views.yaml": hashlib.sha256(b"a\nb\n").hexdigest()},
    )
    found = inherit(edited, {f"{new}/sunstone-views.yaml": file("a\nb\nc\n")})
    assert {name: one.text for name, one in found.files.items()} == {
        f"{new}/support/vm-tab.yaml": "own\n",
        f"{new}/sunstone-views.yaml": "x\na\nb\nc\n",
    }


def test_services_move_from_every_own_address_to_the_virtual_ip():
    gate, web = "etc/one/onegate-server.conf", "etc/one/fireedge-server.conf"
    files = {
        gate: file(":host: 172.16.100.1\n:one_xmlrpc: http://192.0.2.50:2633\n:other: 192.0.2.5\n"),
        web: file("host: 192.0.2.5\none_xmlrpc: 'http://192.0.2.5:2633'\n"),
    }
    moved = move_services(files, ("192.0.2.5", "172.16.100.1"), "192.0.2.100")
    assert moved[gate].text == files[gate].text.replace("172.16.100.1", "192.0.2.100")
    assert moved[web].text == "host: 0.0.0.0\none_xmlrpc: 'http://192.0.2.100:2633'\n"


def test_a_logo_is_kept_although_the_release_adds_a_paragraph_below_it():
    own = read_case("logo-refuses-the-plan/sunstone-views.yaml")
    original, added = (
        own.replace("logo: company", "# logo: own"),
        "# An icon:\n# favicon: a\n\n# Who",
    )
    assert merge_lines(original, own, original.replace("# Who", added)) == own.replace(
        "# Who", added
    )


@pytest.mark.parametrize(
    ("text", "driver", "is_carried"),
    [
        (b"exit 0 if hypervisor != 'firecracker'", "kvm", False),
        (b"exit 0 if hypervisor != 'firecracker'", "firecracker", True),
        (b"the operator's own", "kvm", True),
    ],
)
def test_the_hooks_of_firecracker_end_with_their_driver(text, driver, is_carried):
    hook = "var/lib/one/remotes/vnm/fw/pre.d/firecracker"
    image = {f"var/lib/one/remotes/vmm/{driver}/deploy": File(b"")}
    assert (hook in inherit(Edited({hook: File(text)}, {}, {}), image).files) is is_carried
