"""Changes that cross releases. The results of ``onecfg`` are written down as 7.4.0 gives them."""

import pytest

from onebaton.core.errors import RefusedError
from onebaton.machines.node.files import File
from onebaton.machines.node_files import onecfg
from onebaton.machines.node_files.changes import Edited, inherit

GATE, SCHED, ONED = "etc/one/onegate-server.conf", "etc/one/sched.conf", "etc/one/oned.conf"
RANK, HOOK = "etc/one/schedulers/rank.conf", "var/lib/one/remotes/hooks/raft/vip.sh"
LABELS = "etc/one/sunstone-views.yaml"


def files(**texts: str) -> dict[str, File]:
    return {globals()[name.upper()]: File(text.encode()) for name, text in texts.items()}


STOCK = files(
    gate=":host: 127.0.0.1\n",
    sched="MAX_DISPATCH = 30\nDEFAULT_SCHED = [ POLICY = 1 ]\n",
    hook="a\n",
    labels="labels: []\n",
)
EDITED = Edited(
    present=files(
        gate=":host: 0.0.0.0\n",
        sched="MAX_DISPATCH = 60\nDEFAULT_SCHED = [ POLICY = 0 ]\n",
        hook="a\nb\n",
        labels="labels: [production]\n",
    ),
    originals=STOCK,
    digests=dict.fromkeys(STOCK, "digest"),
    version="6.10.0",
)
LIST = "".join(f"- name: /{name}\n  class: Yaml\n" for name in (GATE, SCHED, ONED, LABELS))
IMAGE = files(
    gate="# A comment\n:server:\n  :bind: 127.0.0.1\n",
    oned="MAX_ACTIONS_PER_CLUSTER = 30\nOF_A_SCRIPT = 1\n",
    rank="DEFAULT_SCHED = [ POLICY = 1 ]\n",
    hook="a\n",
) | {
    "var/lib/one/remotes/VERSION": File(b"# A comment\n7.4.0\n"),
    onecfg.FILE_LIST: File(f"{LIST}- name: '/etc/one/**/**'\n  unknown: true\n".encode()),
}


def results(side: str, bind: str, actions: int) -> dict[str, File]:
    made = files(
        gate=f"---\n:server:\n  :bind: {bind}\n",
        oned=f"MAX_ACTIONS_PER_CLUSTER = {actions}\n",
        rank="DEFAULT_SCHED = [ POLICY = 1 ]\n",
    ) | {"etc/one/fireedge/labels.yaml": File(side.encode())}
    return {f"{side}/{name}": file for name, file in made.items()}


RESULTS = results("stock", "127.0.0.1", 30) | results("edited", "0.0.0.0", 60)  # noqa: S104 - a text


def test_it_takes_the_changed_files_of_its_list_in_an_upgrade():
    assert onecfg.list_migrated(EDITED, IMAGE) == {GATE, SCHED, LABELS}
    assert onecfg.list_migrated(EDITED, IMAGE, [f"/{GATE}"]) == {SCHED, LABELS}
    same = IMAGE | {"var/lib/one/remotes/VERSION": File(b"6.10.0\n")}
    without = {name: file for name, file in IMAGE.items() if name != onecfg.FILE_LIST}
    assert not onecfg.list_migrated(EDITED, same) | onecfg.list_migrated(EDITED, without)


def test_a_plan_is_not_blocked_by_what_it_will_migrate():
    changes = inherit(EDITED, IMAGE).changes
    assert {one.path for one in changes if one.conflict} == {f"/{GATE}"}
    migrated = onecfg.list_migrated(EDITED, IMAGE)
    assert not any(onecfg.preview(one, migrated).conflict for one in changes)


@pytest.mark.parametrize("has_originals", [True, False])
def test_renamed_and_moved_settings_arrive_beside_those_of_the_image(*, has_originals):
    originals = STOCK if has_originals else files(hook="a\n", sched=STOCK[SCHED].text)
    edited = Edited(EDITED.present, originals, EDITED.digests)
    rebased, notes = onecfg.rebase(edited, {GATE, SCHED, LABELS}, RESULTS, IMAGE)
    found = inherit(rebased, IMAGE)
    assert [one.conflict for one in found.changes if one.conflict] == []
    texts = {name: file.text for name, file in found.files.items()}
    assert ":bind: 0.0.0.0" in texts.pop(GATE)
    assert texts == {
        f"{ONED}.onebaton-dist": "MAX_ACTIONS_PER_CLUSTER = 60\nOF_A_SCRIPT = 1\n",
        RANK: "DEFAULT_SCHED = [ POLICY = 0 ]\n",
        HOOK: "a\nb\n",
        LABELS: "labels: [production]\n",  # for the migrator of the database
    }
    assert notes == ()


def test_a_failure_names_the_file_and_quotes_no_setting():
    log = (
        f"ERROR : Error updating file '/{GATE}'\n"
        "FATAL : Can't process files due to a fatal error (PatchValueNotFound, desc. 'made-up')\n"
    )
    with pytest.raises(RefusedError) as caught:
        onecfg.rebase(EDITED, {GATE}, {"failed": File(log.encode())}, IMAGE)
    assert caught.value.details[:2] == (f"/{GATE} failed", "error: PatchValueNotFound")
    assert "made-up" not in repr(caught.value.details)


def test_a_class_is_found_behind_the_other_keys_of_its_own_entry():
    listed = (
        "- name: /etc/one/other.conf\n  unknown: true\n"
        "- name: /etc/one/oned.conf\n  packages: [opennebula]\n  class: Augeas::ONE\n"
    )
    image = {onecfg.FILE_LIST: File(listed.encode())}
    found = [onecfg.find_class(f"etc/one/{name}.conf", image) for name in ("oned", "other")]
    assert found == ["Augeas::ONE", ""]
