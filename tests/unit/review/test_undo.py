"""What the comment promises of a revert. tests/simulation/test_comments.py has the usual cases."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, next_release
from tests.fakes.planned.zone import zone

from onebaton.core.model.image import Schema
from onebaton.output.review.undo import Change, describe_revert
from onebaton.upgrade.rollout.situation import Situation

PATCH, SAME = Change("6.10.0"), Change("6.10.5")
CUT = next_release(3)
UNCONVERTIBLE = replace(CUT, image=replace(CUT.image, schema=Schema("99.0.0", "99.0.0")))


def describe(goal, change: Change) -> tuple[str, ...]:
    return describe_revert(Situation(goal, zone(goal).observe()), change)


@pytest.mark.parametrize(
    ("goal", "change", "verdict", "words"),
    [
        (desired(3), replace(PATCH, channel="prod"), "No.", "images promote"),
        (replace(desired(3), role="slave"), PATCH, "Yes.", "ordinary rollout"),
        (desired(1), PATCH, "Yes, until `onebaton finalize`.", "another cut-over"),
        (desired(1), SAME, "Not by itself.", "`onebaton rollback`"),
        (desired(1), replace(SAME, is_rebake=True), "Not by itself.", "does not undo it"),
        (CUT, PATCH, "Yes, until `onebaton finalize`.", "restore of a backup"),
        (replace(CUT, role="master"), PATCH, "No.", "once a slave has a record"),
        (replace(CUT, role="slave"), PATCH, "No,", "--discard-writes"),
        (UNCONVERTIBLE, PATCH, "No,", "--discard-writes"),
    ],
)
def test_the_answer(goal, change, verdict, words):
    answer = describe(goal, change)[0]
    assert answer.startswith(f"**{verdict}**")
    assert words in answer


def test_only_the_exceptions_that_apply_are_named():
    assert describe(desired(3), SAME)[1:] == describe(desired(3), Change("6.10.6"))[1:] == ()
    _, feature, packages = describe(desired(3), replace(PATCH, upgrades_hosts=True))
    assert "a feature that 6.10.0 lacks" in feature
    assert "hypervisors keep their new packages" in packages
