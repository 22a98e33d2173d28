"""Lists and scripts that both the operator and the release have changed."""

import pytest
from tests.cases import read_case

from onebaton.machines.node import oned_conf
from onebaton.machines.node.files import File
from onebaton.machines.node_files import onecfg
from onebaton.machines.node_files.changes import BASIS, Edited, inherit
from onebaton.machines.node_files.settings.arguments import merge_arguments

ONED = "etc/one/oned.conf"
OWN = read_case("own-driver-hides-new-ones/tm_mad.conf")
OLD, NEW = OWN.replace(",acme", ""), OWN.replace("vcenter,acme", "local")


@pytest.mark.parametrize(
    ("original", "edited", "new", "merged"),
    [
        ("ssh,x509", "default,ssh", "ssh,x509,saml", "ssh,saml,default"),
        (
            "-t 15 -d a,b -s c",
            "-t 30 -d a,b,x -s c,x",
            "-t 15 -d a -s c,d",
            "-t 30 -d a,x -s c,d,x",
        ),
        ("-r 0 kvm", "-r 0 kvm -l deploy=own", "-r 0 kvm -p", "-r 0 kvm -p -l deploy=own"),
        ("stop, hold", "stop,\n hold, own", "stop, hold, resize", "stop,hold,resize,own"),
        ("-t 15", "-t 30", "-t 20", None),
        ("-l a,b", "-l a,b,deploy=own", "-l a,b,deploy=new", None),
        ("-d a", "-d a -d x", "-d a,b", None),
    ],
)
def test_two_changes_are_merged_or_conflict(original, edited, new, merged):
    assert merge_arguments(original, edited, new) == merged


def migrate(own: str, new: str, *, has_original: bool = True):
    """``onecfg`` keeps an edited value."""
    present, image = File(own.encode()), {ONED: File(new.encode())}
    originals = {ONED: File(OLD.encode())} if has_original else {}
    results = {f"stock/{ONED}": image[ONED] if has_original else present, f"edited/{ONED}": present}
    edited = Edited({ONED: present}, originals, {ONED: "digest"})
    return inherit(onecfg.rebase(edited, {ONED}, results, image)[0], image)


@pytest.mark.parametrize(
    ("has_original", "ending"), [(True, "local,acme"), (False, "local,vcenter,acme")]
)
def test_an_own_driver_does_not_hide_the_new_ones(has_original, ending):
    own = OWN.replace("[", "[ THREADS = 4,")
    text = migrate(own, NEW, has_original=has_original).files[BASIS[ONED]].text
    assert oned_conf.settings(text, file=ONED) == {
        "TM_MAD/THREADS": "4",
        "TM_MAD/EXECUTABLE": "one_tm",
        "TM_MAD/ARGUMENTS": f"-t 15 -d shared,ssh,ceph,{ending}",
    }


def test_a_conflict_that_onecfg_hides_is_named():
    (change,) = migrate(OWN.replace("15", "30"), NEW.replace("15", "20")).changes
    assert "TM_MAD" in change.conflict


def test_an_edited_file_that_the_release_lacks_is_carried_unless_its_loss_is_accepted():
    name = "var/lib/one/remotes/hooks/ft/fence_host.sh"
    script = File(read_case("fence-script-to-7-4-1/fence_host.sh").encode(), 0o750)
    edited, image = Edited({name: script}, {}, {name: "digest"}), {f"{name}.example": File(b"")}
    found = inherit(edited, image)
    assert (found.files, found.changes[0].conflict) == ({name: script}, "")
    assert inherit(edited, image, [f"/{name}"]).files == {}


def test_an_own_fence_script_replaces_the_stub_of_an_older_release():
    name = "var/lib/one/remotes/hooks/ft/fence_host.sh"
    script = File(read_case("fence-script-to-7-4-1/fence_host.sh").encode(), 0o750)
    found = inherit(Edited({name: script}, {}, {}), {name: File(b"exit 1")})
    assert (found.files, found.changes[0].conflict) == ({name: script}, "")
