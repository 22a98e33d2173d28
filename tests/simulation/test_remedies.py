"""Following the printed remedies ends in a healthy zone."""

from collections import Counter

import pytest
from tests.simulation.playing_remedies import GOALS, play_remedies

from onebaton.zone.divergence import rules

#: Each of these once met a remedy that led nowhere.
DEAD_ENDS = (17, 26, 325, 393, 563)


def test_the_remedies_lead_out():
    done = sum(map(play_remedies, (*range(40), *DEAD_ENDS)), Counter())
    troubles = ("skipped write", "overwritten write", "edit by hand", "lost machine", "kill")
    assert done.keys() >= {*GOALS, *troubles, "stopped servers", "advice: replace"}


def test_the_sequences_notice_a_repair_that_trusts_the_leader(monkeypatch):
    monkeypatch.setattr(rules, "_find_right", lambda row, *_, **__: [*row.versions.values()][:1])
    with pytest.raises(AssertionError, match=r"complete copy|a write is lost"):
        sum(map(play_remedies, range(20)), Counter())
