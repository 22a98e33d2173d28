"""Only what differs from the last time is written to a node."""

from onebaton.machines.node.files import File
from onebaton.machines.node_files.inherited import RECORD, plan_update

CONF, BASIS, HOOK = "etc/one/oned.conf", "etc/one/oned.conf.onebaton-dist", "var/lib/one/remotes/h"
FRESH = {CONF: File(b"packaged"), "etc/one/unwanted": File(b"x")}
SEEDED = {BASIS: File(b"edited"), HOOK: File(b"one")}


def update(files, removed=("etc/one/unwanted",)):
    record = plan_update("", SEEDED, ["etc/one/unwanted"], FRESH).files[RECORD].text
    return plan_update(record, files, removed, FRESH)


def test_nothing_has_changed():
    assert update(SEEDED).paths == set()


def test_a_hook_needs_no_restart():
    for hook in (File(b"two"), File(b"one", mode=0o755)):
        found = update(SEEDED | {HOOK: hook})
        assert (found.paths, found.needs_restart) == ({f"/{HOOK}"}, False)


def test_changes_that_were_taken_back_give_way_to_the_image():
    found = update({}, removed=())
    assert (found.files[BASIS], found.removed) == (FRESH[CONF], (HOOK,))
    assert (found.files["etc/one/unwanted"], found.needs_restart) == (File(b"x"), True)
    assert found.files[RECORD].text == "{}"
