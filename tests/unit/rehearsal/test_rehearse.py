"""What a rehearsal concludes from what was seen on a copy."""

from dataclasses import replace

import pytest

from onebaton.core.views import RehearsalView
from onebaton.machines.node.database.digests import Contents
from onebaton.upgrade.cutover.rules import refuse_losses
from onebaton.upgrade.rehearsal import rehearse
from onebaton.upgrade.rollout.desired import CutoverOptions


def contents(**tables: tuple[int, int]) -> Contents:
    """Tables with their number of rows and checksum."""
    return Contents(
        {name: rows for name, (rows, _) in tables.items()},
        {name: checksum for name, (_, checksum) in tables.items()},
        dict.fromkeys(tables, ("oid int(11) NO",)),
    )


def test_tables_are_classified_by_what_the_migration_did_to_them():
    before = contents(
        same=(3, 7), touched=(3, 7), shorter=(40, 1), grown=(1, 1), dropped=(2, 2), empty=(0, 0)
    )
    after = contents(same=(3, 7), touched=(3, 8), shorter=(0, 0), grown=(2, 9), made=(1, 1))

    changes = rehearse.compare(before, after)

    assert {(t.name, t.rows_before, t.rows_after, t.change) for t in changes} == {
        ("same", 3, 3, "left alone"),
        ("touched", 3, 3, "changed"),
        ("shorter", 40, 0, "lost rows"),
        ("grown", 1, 2, "changed"),
        ("dropped", 2, None, "lost rows"),
        ("empty", 0, None, "gone"),
        ("made", None, 1, "new"),
    }
    assert [t.name for t in changes if t.change == "lost rows"] == ["dropped", "shorter"]


def test_a_column_that_is_null_everywhere_is_a_change_too():
    before = contents(vm_pool=(3, 7))
    shape = (*before.shapes["vm_pool"], "resched int(11) YES")
    after = replace(before, shapes={"vm_pool": shape})
    assert [t.change for t in rehearse.compare(before, after)] == ["changed"]


def test_each_loss_is_named_with_its_counts_unless_it_was_accepted():
    before = contents(document_pool=(40, 1), vm_import=(2, 2), user_pool=(2, 2))
    after = contents(document_pool=(0, 0), user_pool=(2, 2))

    view = replace(PROVEN, tables=rehearse.compare(before, after))

    found = [str(finding) for finding in refuse_losses(view, {"vm_import"})]

    assert len(found) == 1
    assert "document_pool: 40 → 0" in found[0]
    assert "--accept-loss document_pool" in found[0]
    assert [*refuse_losses(view, {"vm_import", "document_pool"})] == []


def test_an_unused_acceptance_is_reported():
    before, after = contents(a=(1, 1), b=(2, 2)), contents(a=(1, 1), b=(1, 1))
    assert rehearse.unused_acceptances(rehearse.compare(before, after, {"b"}), {"b"}) == ()
    wrong = {"b", "documents_pool"}
    (note,) = rehearse.unused_acceptances(rehearse.compare(before, after, wrong), wrong)
    assert "documents_pool" in note


def test_a_pool_that_returns_fewer_objects_than_rows_is_reported():
    assert rehearse.unanswered({"vm_pool": 5, "acl": 2, "logdb": 9}, {"vm_pool": 5, "acl": 2}) == ()
    (note,) = rehearse.unanswered({"vm_pool": 5}, {"vm_pool": 4})
    assert "5" in note
    assert "4" in note


def test_files_are_named_and_their_digests_are_not():
    before = {"one_auth": "aaa", "old": "bbb", "sunstone_auth": "ccc"}
    after = {"one_auth": "aaa", "form_auth": "ddd", "sunstone_auth": "eee"}
    assert rehearse.changed_files(before, after) == (
        "form_auth: new",
        "old: removed",
        "sunstone_auth: changed",
    )


def test_the_forecast_adds_what_was_measured_to_what_is_known():
    parts = rehearse.estimate_offline(upgrade_s=12.5, start_s=5.5)
    measured = [part.seconds for part in parts if part.source == "measured in this rehearsal"]
    known = [part.seconds for part in parts if part.source == "typical"]
    assert measured == [12.5, 5.5]
    assert len(known) == 4
    assert sum(part.seconds for part in parts) == pytest.approx(18.0 + sum(known))


def test_the_forecast_with_the_held_stand_by_does_not_know_the_size():
    parts = rehearse.estimate_standby(records_s=0.25, batch_s=1.5, preferred_s=1.0)
    measured = [part.seconds for part in parts if part.source == "measured in this rehearsal"]
    assert measured == [0.25, 1.5]
    # What was seen on a real zone: 2.1 s and 2.7 s, with 0.7 s of records and batch.
    rest = sum(part.seconds for part in parts if part.source == "typical")
    assert rest + 0.7 == pytest.approx(2.7)
    slow = rehearse.estimate_standby(records_s=0.25, batch_s=1.5, preferred_s=4.0)
    assert sum(p.seconds for p in slow) == pytest.approx(sum(p.seconds for p in parts) + 3.0)


def found(
    proven: bool, *doubts: str, ahead_s: float | None = 2.9, plain_s: float | None = 80.0
) -> RehearsalView:
    """What a rehearsal found about both ways of cutting over."""
    return RehearsalView(
        *("title", "cut-over", "7.0.2", "image", "sha256:7", "6.10.0", "7.0.0", 1, 1.0, "a", "b"),
        ahead_proven=proven,
        doubts=doubts,
        forecast_ahead_s=ahead_s,
        forecast_s=plain_s,
    )


PROVEN = found(True)
DOUBTED = found(False, "acl differs")


@pytest.mark.parametrize(
    ("wish", "view", "method", "reason"),
    [
        ("auto", PROVEN, "stand-by", "2.9 s"),
        ("auto", DOUBTED, "offline", "acl differs: 80.0 s"),
        ("stand-by", PROVEN, "stand-by", "equal"),
        ("stand-by", DOUBTED, None, "acl differs"),
        ("offline", PROVEN, "offline", "requested: 80.0 s"),
        ("offline", DOUBTED, "offline", "requested"),
        ("auto", found(False, ahead_s=None, plain_s=None), "offline", "no copy was premigrated"),
    ],
)
def test_the_method_follows_from_the_request_and_the_proof(wish, view, method, reason):
    chosen, why = rehearse.choose_method(CutoverOptions(method=wish), view)
    assert chosen == method
    assert reason in why


@pytest.mark.parametrize(
    ("wish", "view", "allowed_s", "method"),
    [
        ("auto", PROVEN, 3.0, "stand-by"),
        ("auto", PROVEN, 2.5, None),
        ("offline", PROVEN, 3.0, None),
        ("auto", DOUBTED, 3.0, None),
        ("auto", DOUBTED, 90.0, "offline"),
    ],
)
def test_a_method_over_the_downtime_limit_is_not_chosen(wish, view, allowed_s, method):
    chosen, why = rehearse.choose_method(CutoverOptions(method=wish, max_outage_s=allowed_s), view)
    assert chosen == method
    assert (f"the limit is {allowed_s:g} s" in why) == (method is None)
