"""Which files count as edited since the cut, and when an old server has the edit."""

import pytest

from onebaton.machines.node.files import File
from onebaton.machines.node_files.changes import BASIS, Edited
from onebaton.machines.node_files.inherited import RECORD, plan_update
from onebaton.upgrade.rollback.edits.compare import HOSTS, Edit, is_lacking, list_edits

CONF, RC = "etc/one/oned.conf", "var/lib/one/remotes/etc/kvmrc"


def files(name, text):
    return {} if text is None else {name: File(text.replace(" ", "\n").encode())}


def find(name, image, inherited, now, old):
    """Each text has blanks for its line ends."""
    written, originals = files(BASIS.get(name, name), inherited), files(name, image)
    record = plan_update("", written, (), {}).files[RECORD].text
    edited = Edited(files(name, now), originals, dict.fromkeys(originals, "digest"))
    bases = written if name in BASIS else {}
    edits = list_edits(Edited({}, {}, {}) if now == image else edited, record, bases)
    return [edit.name for edit in edits if is_lacking(edit, files(name, old).get(name))]


@pytest.mark.parametrize(
    ("name", "image", "inherited", "now", "old", "is_named"),
    [
        (RC, None, None, "added", None, True),
        (RC, None, None, "added", "added", False),
        (RC, "v7", None, None, "v6", True),
        (RC, "v7", None, None, None, False),
        (RC, "v7 A=1", None, "v7 A=2", "v6 A=1", True),
        (RC, "v7 A=1", None, "v7 A=2", "v6 A=2", False),
        (RC, "v7", "v7 migrated", "v7 migrated", "v6 own", False),
        (RC, "v7", "v7 a b", "v7 a", "v6 a b", True),
        (RC, "v7", "v7 a", "v7", "v6 a", True),
        (CONF, "A=1", None, "A=1 PORT=1 HOSTNAME=b1 FEDERATION=[SERVER_ID=4]", "A=0", False),
        (CONF, "A=1", "A=vip", "A=vip HOSTNAME=b1", "A=own", False),
        (CONF, "A=1", "A=2", "A=1 HOSTNAME=b1", "A=2", True),
        (CONF, "A=1 V=7", None, "A=2 V=7", "A=1 V=6", True),
        (CONF, "L=[A=1,V=7]", None, "L=[A=2,V=7]", "L=[A=2,V=6]", False),
        (CONF, "A=1", None, "A=[", "A=1", True),
    ],
)
def test_an_edit_is_named_until_the_old_server_has_it(
    name, image, inherited, now, old, *, is_named
):
    assert find(name, image, inherited, now, old) == [name] * is_named


def test_only_the_names_of_other_machines_count_in_the_hosts_file():
    own = b"127.0.1.1 b1\n192.0.2.1 b1\n\n192.0.2.254 host.containers.internal\n192.0.2.5 kvm1\n"
    old = File(b"192.0.2.5\tkvm1 # rack 2\n")
    assert not is_lacking(Edit(HOSTS, None, File(own)), old, ["192.0.2.1"])
    assert is_lacking(Edit(HOSTS, None, File(own + b"192.0.2.6 kvm2")), old, ["192.0.2.1"])
