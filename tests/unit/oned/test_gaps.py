"""The longest gap against its definition."""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from onebaton.core.views import GapRow
from onebaton.machines.oned.gaps import KEPT_GAPS, Ledger, gap_of

moments = st.floats(min_value=0, max_value=1000, allow_nan=False)
answers = st.lists(st.tuples(moments, st.booleans()), max_size=40)


def ledger(begin: float, answered: list[tuple[float, bool]], end: float) -> Ledger:
    made = Ledger(begin)
    for at, is_good in sorted(answered):
        made.take(at, is_good=is_good)
    made.close(end)
    return made


def gap(*ledgers: Ledger, now: float = 0.0, epoch: float = 0.0) -> GapRow:
    return gap_of("VIP", "read", list(ledgers), now, epoch)


@given(answers)
def test_the_gap_is_the_longest_distance_of_good_answers(answered):
    begin, end = 0.0, 1000.0
    good = sorted(at for at, is_good in answered if is_good)
    stops = [begin, *good, end]
    found = gap(ledger(begin, answered, end))
    assert found.longest_s == max(b - a for a, b in itertools.pairwise(stops))
    assert found.longest_s == found.ended_at - found.began_at
    assert {found.began_at, found.ended_at} <= set(stops)
    assert found.requests == len(answered)
    assert found.failed == len(answered) - len(good)


@given(answers, answers)
def test_what_fails_never_shortens_a_gap(good, bad):
    good = [(at, True) for at, _ in good]
    bad = [(at, False) for at, _ in bad]
    with_failures = gap(ledger(0, good + bad, 1000))
    assert with_failures.longest_s == gap(ledger(0, good, 1000)).longest_s


@given(answers, answers)
def test_a_target_removed_and_added_again_has_no_gap_in_between(first, second):
    one, two = ledger(0, first, 1000), ledger(5000, [(at + 5000, o) for at, o in second], 6000)
    found = gap(one, two)
    assert found.longest_s == max(gap(one).longest_s, gap(two).longest_s)
    assert found.requests == len(first) + len(second)


def test_by_hand():
    answered = [(1.0, True), (1.1, False), (3.5, True), (4.0, False)]
    found = gap(ledger(0.5, answered, 5.0), epoch=1_000_000.0)
    assert (found.longest_s, found.began_at, found.ended_at) == (2.5, 1_000_001.0, 1_000_003.5)
    assert (found.requests, found.failed) == (4, 2)


def test_never_answered_is_one_gap():
    found = gap(ledger(2.0, [(3.0, False)], 9.0))
    assert (found.began_at, found.ended_at, found.failed) == (2.0, 9.0, 1)


def test_a_gap_that_lasts_ends_now():
    running = Ledger(0.0)
    running.take(1.0, is_good=True)
    assert gap(running, now=4.0).longest_s == 3.0
    running.take(5.0, is_good=True)
    assert gap(running, now=5.5).longest_s == 4.0


def test_after_the_end_nothing_counts():
    made = ledger(0.0, [(1.0, True)], 2.0)
    made.take(9.0, is_good=True)
    made.close(20.0)
    assert (gap(made).longest_s, gap(made).requests) == (1.0, 1)


def test_only_what_was_acknowledged_ends_a_gap():
    assert gap(ledger(0.0, [(5.0, False)], 10.0)).longest_s == 10.0


def test_each_gap_long_enough_is_kept_with_its_times():
    made = Ledger(0.0, worth_s=0.5)
    for at in (0.1, 0.2, 1.0, 1.1, 3.0):
        made.take(at, is_good=True)
    made.take(3.4, is_good=False)
    assert gap(made, now=3.4, epoch=100.0).others == ((100.2, 101.0), (101.1, 103.0))
    # One that still lasts ends now.
    assert gap(made, now=4.0).others[-1] == (3.0, 4.0)
    made.close(5.0)
    assert gap(made, now=9.0).others[-1] == (3.0, 5.0)


def test_of_very_many_gaps_the_longest_are_kept():
    made = Ledger(0.0, worth_s=0.5)
    at = 0.0
    for number in range(KEPT_GAPS + 20):
        at += 1.0 + number / 100
        made.take(at, is_good=True)
    kept = gap(made, now=at).others
    assert len(kept) == KEPT_GAPS
    assert min(end - begin for begin, end in kept) == pytest.approx(1.2)
