"""The statements that end an image's operation, run on a real database."""

import sqlite3
from dataclasses import replace

import pytest

from onebaton.upgrade.operations import rules
from onebaton.upgrade.operations.actions import Call, Program
from onebaton.upgrade.operations.model import CloneSource, ImageOperation, Inspection, Volume

BODY = (
    "<STATE>{}</STATE><PREV_STATE>2</PREV_STATE><RUNNING_VMS>{}</RUNNING_VMS>"
    "<CLONING_OPS>{}</CLONING_OPS><CLONES>{}</CLONES>"
)
VOLUME = Volume("one/one-9")
NEW = ImageOperation(id=9, name="copy", state="LOCKED", is_new=True, driver="ceph")


def decide(seen: Inspection | None = None, **fields):
    image = replace(NEW, **fields)
    found = dict.fromkeys(rules.list_places(image), seen or Inspection())
    return rules.decide(image, found, waited_s=0.0, now=0.0)


def apply(call: Call, oid: int, body: str) -> str:
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE image_pool (oid, body)")
    database.execute("INSERT INTO image_pool VALUES (?, ?)", (oid, body))
    database.execute(call.arguments[0])
    return database.execute("SELECT body FROM image_pool").fetchone()[0]


@pytest.mark.parametrize(("running", "state"), [(0, 1), (3, 2)])
def test_the_source_of_a_clone_is_released_first(running, state):
    (release,) = decide(source=CloneSource(4, 2, running, 1, (9,))).actions
    before = BODY.format(2, running, 1, "<ID>9</ID>")
    assert apply(release, 4, before) == BODY.format(state, running, 0, "")


def test_a_source_that_has_changed_meanwhile_is_left_as_it_is():
    (release,) = decide(source=CloneSource(4, 2, 0, 1, (9,))).actions
    changed = BODY.format(2, 1, 1, "<ID>9</ID>")
    assert apply(release, 4, changed) == changed


def test_a_new_image_loses_its_partial_volume_and_gets_an_error():
    verdict = decide(Inspection(volumes={VOLUME.name: {}}), volume=VOLUME, bridge="kvm1")
    removal, error, _, failure = verdict.actions
    assert removal == Program("kvm1", ("rbd", "rm", "one/one-9"), removes_data=True)
    assert (error.method, rules.trusts_database(verdict)) == ("image.update", True)
    assert apply(failure, 9, BODY.format(4, 0, 0, "")) == BODY.format(5, 0, 0, "")
    assert apply(failure, 9, BODY.format(1, 0, 0, "")) == BODY.format(1, 0, 0, "")


def test_a_failed_clone_no_longer_names_its_source():
    body = BODY + "<CLONING_ID>{}</CLONING_ID>"
    failure = decide(cloned_from=0).actions[-1]
    assert apply(failure, 9, body.format(4, 0, 0, "", 0)) == body.format(5, 0, 0, "", -1)


@pytest.mark.parametrize(
    ("fields", "may_be_deleted"),
    [
        ({"is_new": False}, False),
        ({"saved_from": 3}, False),
        ({"driver": "fs"}, True),
        ({"driver": "fs", "state": "DELETE", "is_new": False}, True),
        ({"state": "DELETE", "is_new": False}, True),
        ({"has_path": True}, True),
    ],
)
def test_other_images_are_waited_for_and_never_touched(fields, may_be_deleted):
    verdict = decide(**fields)
    assert (verdict.outcome, verdict.actions) == ("undecided", ())
    assert ("oneimage delete" in verdict.command) is may_be_deleted
