"""What is left of edits after ``onecfg``, whose results are written down as 7.4.0 gives them."""

from unittest.mock import Mock

import pytest
from tests.cases import read_case

from onebaton.core import process, shell
from onebaton.core.errors import RefusedError
from onebaton.machines.node.files import File, pack_files
from onebaton.machines.node_files import inherit as inherit_module
from onebaton.machines.node_files import onecfg
from onebaton.machines.node_files.changes import Edited, inherit
from onebaton.machines.node_files.onecfg_review import Review, refuse_invalid, refuse_losses, review

ONED, SCHED, RANK = "etc/one/oned.conf", onecfg.SCHEDULER, onecfg.RANK
WEB, SHELL, RULES = "etc/one/web.conf", "etc/one/driverrc", "etc/one/prometheus/rules.yml"
VIEWS, PLAIN = "etc/one/sunstone-views.yaml", "etc/one/driver.default"
CLASSES = {
    **dict.fromkeys((ONED, SCHED, RANK), "Augeas::ONE"),
    **dict.fromkeys((WEB, RULES, VIEWS), "Yaml"),
    SHELL: "Augeas::Shell",
    PLAIN: "Simple",
}
LIST = "".join(f"- name: /{name}\n  class: {kind}\n" for name, kind in CLASSES.items())
#: Of each file: the old package's text, the server's, the new package's, and onecfg's result.
Texts = dict[str, tuple[str | None, str | None, str | None, str | None]]


def prepare(texts: Texts) -> tuple[Edited, dict[str, File], dict[str, File]]:
    original, present, new, own = (
        {name: File(row[column].encode()) for name, row in texts.items() if row[column] is not None}
        for column in range(4)
    )
    results = {f"stock/{name}": file for name, file in new.items()}
    results |= {f"edited/{name}": file for name, file in own.items()}
    image = new | {
        onecfg.FILE_LIST: File(LIST.encode()),
        "var/lib/one/remotes/VERSION": File(b"7.4.0\n"),
    }
    edited = Edited(present, original, dict.fromkeys(present, "digest"), version="6.10.0")
    return edited, results, image


def migrate(texts: Texts) -> Review:
    edited, results, image = prepare(texts)
    return review(edited, onecfg.list_migrated(edited, image), results, image)


def list_lost(texts: Texts) -> list[str]:
    return [loss.setting for loss in migrate(texts).losses]


POLICY = "DEFAULT_SCHED = [ POLICY = 1 ]\n"
CASE: Texts = {
    SCHED: (POLICY, read_case("edit-vanishes-in-onecfg/sched.conf"), None, None),
    RANK: (None, None, POLICY, POLICY),
    WEB: ("stay_in: true\n", "stay_in: false\n", "stay: true\n", "stay: true\n"),
}
ITEMS = (f"setting:/{SCHED}:EXTERNAL_SCHEDULER", f"setting:/{WEB}:stay_in")


def test_lost_edits_are_refused_by_name_until_each_is_accepted():
    found = migrate(CASE)
    with pytest.raises(RefusedError) as caught:
        refuse_losses(found, "fe1", "7.4.0", ())
    assert caught.value.losses == ITEMS
    assert "192.0.2.40" not in repr(vars(caught.value))
    with pytest.raises(RefusedError) as caught:
        refuse_losses(found, "fe1", "7.4.0", [f"setting:/{SCHED}:*"])
    assert caught.value.losses == ITEMS[1:]
    refuse_losses(found, "fe1", "7.4.0", ITEMS)


@pytest.mark.parametrize(
    ("name", "texts", "lost"),
    [
        (WEB, ("a: 1", "a: 2", "a: 1", "a: 2"), []),
        (WEB, ("a: 1", "a: 2", "a: 3", "a: 3"), ["a"]),
        (WEB, ("a: 1", "a: 2", "a: 2", "a: 2"), []),  # the new default
        (WEB, ("a: true", "a: No", "a: false", "a: false"), []),
        (WEB, ("a: 1", "a: 1_000", "a: 1", "a: 1000"), []),
        (WEB, ("a: 1", "# why\na: '1'", "b: 1", "b: 1"), []),
        (WEB, (":a: 1", ":a: 2", ":s:\n :b: 1", ":s:\n :b: 2"), []),  # renamed
        (WEB, ("a: 1\nb: 1", "a:\t2\t# why\nb: 1\n---\n", "b: 1", "b: 1"), ["a"]),
        (WEB, ("a: 1", "a: 1\nb: {:c: 1}", "a: 1", "a: 1\nb:\n :c: 1"), []),  # compared as a whole
        (WEB, ("a: 1", "a: 2", "b: 2", "b: 2"), ["a"]),  # another setting has this default
        (WEB, ("a: 1\nb: 1", "a: 2\nb: 2", "b: 1", "b: 2"), ["a"]),
        (WEB, ("a: 1\nb: 1", "a: 2\nb: 2", "s: {b: 1}", "s: {b: 2}"), ["a"]),
        (WEB, ("a: 1\nb: 1", "a: 2\nb: 2", "c: 1", "c: 2"), ["a", "b"]),  # only one has moved
        (WEB, ("a: 1\nb: 1", "b: 1", "a: 2\nb: 1", "a: 2\nb: 1"), ["a"]),  # it has come back
        (WEB, ("a: 1", "a: 2", "b: 1", "a: 2\nb: 1"), ["a"]),  # kept, but no longer read
        (WEB, ("a: 1", "a: 2", "#a: 1\nb: 1", "a: 2\nb: 1"), []),
        (WEB, ("a: [x]", "a: [x, secret]", "a: [x, y]", "a: [x, y]"), ["a"]),
        (WEB, ("a: [x]", "a: [x, z]", "a: [x, y]", "a: [x, z, y]"), []),
        (
            WEB,
            ("a: &a {b: 1}", "a: &a {b: 1}\nc: {<<: *a}", "a: {b: 1}", "a: {b: 1}\nc: {b: 1}"),
            [],
        ),
        (WEB, ("s: {a: 1}", "s: {a: 2}", None, None), ["s/a"]),
        (SHELL, ("A=1\nB=1\n", "A=2\nexport B='x y'\n", "B=1\n", 'export B="x y"\n'), ["A"]),
        (ONED, ("", 'VM_ATTR = "secret"', "A = 1", "A = 1"), ["VM_ATTR"]),
        (ONED, ("DB = [ USER = a ]", "DB = [ USER = b ]", "A = 1", "A = 1"), []),  # onebaton's
        (
            ONED,
            ("M = [NAME=a, X=1]", "M = [NAME=a, X=2]", "M = [NAME=a]", "M = [NAME=a]"),
            ["M/a/X"],
        ),
        (ONED, ('M = [L="a,b"]', 'M = [L="a,b,x"]', 'M = [L="a,c"]', 'M = [L="a,b,x"]'), []),
        (ONED, ('M = [L="a,b"]', 'M = [L="a,b,c"]', 'M = [L="a,c,d"]', 'M = [L="a,b,c"]'), []),
        (ONED, ('M = [L="a,b"]', 'M = [L="a,b,x"]', 'M = [L="a,c"]', 'M = [L="a,c"]'), ["M/L"]),
        (VIEWS, ("logo: a", "logo: b\nlabels_groups: {default: [x]}", None, None), ["logo"]),
        (PLAIN, ("a", "b", None, None), ["content"]),
    ],
)
def test_an_edit_is_lost_unless_the_result_shows_it(name, texts, lost):
    assert list_lost({name: texts}) == lost


def scheduler(edits: str, oned: str = "LIMIT = 30\n") -> Texts:
    return {
        SCHED: (f"{POLICY}DISPATCH = 30\nSCHED_INTERVAL = 15\nMAX_VM = 30\n", edits, None, None),
        RANK: (None, None, POLICY, POLICY),
        ONED: (None, None, "LIMIT = 30\n", oned),
    }


def test_an_ordinary_scheduler_is_not_refused():
    edits = "DEFAULT_SCHED = [ POLICY = 0 ]\nDISPATCH = 60\nSCHED_INTERVAL = 5\nMAX_VM = 30\n"
    found = migrate(scheduler(edits, "LIMIT = 60\n"))
    assert found.losses == ()
    assert any("SCHED_INTERVAL" in note.what for note in found.notes)


@pytest.mark.parametrize("default", [60, 90])
def test_a_moved_edit_is_no_loss_if_the_image_has_its_value_or_conflicts(default):
    edited, results, image = prepare(scheduler(f"{POLICY}DISPATCH = 60\n", "LIMIT = 60\n"))
    image[ONED] = File(f"LIMIT = {default}\n".encode())
    assert review(edited, {SCHED}, results, image).losses == ()


def test_without_the_original_the_settings_that_are_gone_are_a_warning():
    found = migrate(
        {
            SCHED: (None, "DEFAULT_SCHED = [ POLICY = 0 ]\nMAX_VM = 9\n", None, None),
            RANK: (None, None, POLICY, POLICY),
        }
    )
    assert found.losses == ()
    assert any("MAX_VM" in note.what for note in found.notes)
    assert "POLICY = 0" in found.files[RANK].text


OWN_RULES = read_case("alert-rules-doubled/rules.yml")
OLD_RULES = OWN_RULES.replace("< 20", "< 10")


def with_doubled_group(new: str) -> Texts:
    group = new.removeprefix("groups:\n").partition("- name: Services")[0]
    return {RULES: (OLD_RULES, OWN_RULES, new, OWN_RULES + group)}


def test_a_group_that_both_sides_changed_is_there_once_with_both_changes():
    def change(text: str) -> str:
        return text.replace("AllInstances\n", "AllInstances\n  interval: 1m\n")

    found = migrate(with_doubled_group(change(OLD_RULES)))
    assert found.files[RULES].text == change(OWN_RULES)
    assert (found.losses, found.defects) == ((), {})


@pytest.mark.parametrize(
    "texts",
    [
        with_doubled_group(OLD_RULES.replace("free_", "available_")),
        {WEB: ("l:\n- a: 1\n", "l:\n- a: 2\n", "l:\n- a: 3\n", "l:\n- a: 2\n- a: 3\n")},
        {WEB: ("a: 1\n", "a: 2\n", "a: 3\n", "a: 2\na: 3\n")},
        {WEB: ("a: 1\n", "a: 2\n", "a: 3\n", "a: [2\n")},
    ],
)
def test_a_damaged_file_that_cannot_be_merged_by_lines_is_a_conflict(texts):
    found = migrate(texts)
    changes = inherit(found.edited, prepare(texts)[2]).changes
    assert [change.path for change in changes if change.conflict] == [f"/{name}" for name in texts]
    assert found.losses == ()


def test_a_key_that_the_merge_repeats_is_refused():
    old = "a: 1\nb: 1\nc: 1\n"
    found = migrate({WEB: (old, f"x: 1\n{old}", f"{old}x: 2\n", f"x: 1\n{old}x: 2\n")})
    with pytest.raises(RefusedError) as caught:
        refuse_invalid(found, "")
    assert caught.value.details == (f"/{WEB}: it repeats x",)


#: Stands for a promtool that quotes what it rejects.
PROMTOOL = 'promtool() { ! grep wrong "${@: -1}"; }\n'


@pytest.mark.parametrize(
    ("program", "text", "output"),
    [
        (PROMTOOL, "right", ""),
        (PROMTOOL, "wrong", f"{RULES}\tpromtool check rules\n"),
        ('command() { [ "$2" != promtool ]; }\n', "wrong", ""),
    ],
)
def test_a_node_checks_files_with_the_programs_that_it_has(tmp_path, program, text, output):
    archive = tmp_path / "files.tar"
    archive.write_bytes(pack_files(dict.fromkeys((RULES, WEB), File(text.encode()))))
    script = f"exec < {archive}\n{program}{shell.script('machines/node_files/check_migrated.sh')}"
    done = process.run(["bash", "-euo", "pipefail", "-c", script], timeout_s=60)
    assert (done.stdout, done.stderr) == (output, "")


@pytest.mark.parametrize(
    ("accepted", "rejected", "named"),
    [((), "", SCHED), (ITEMS, f"{RULES}\tpromtool check rules\n", RULES)],
)
def test_a_node_is_refused_during_its_migration(monkeypatch, accepted, rejected, named):
    edited, results, image = prepare(CASE)
    answers = [pack_files(edited.present), pack_files(results), rejected.encode()]
    monkeypatch.setattr(inherit_module, "read_archive", Mock(side_effect=answers))
    changes = inherit_module.NodeChanges(Mock(), Mock(), Mock(), Mock())
    with pytest.raises(RefusedError) as caught:
        changes._migrate(edited, image, Mock(), Mock(), accepted)
    assert caught.value.details[0].startswith(f"/{named}: ")
