"""Steps keep the numbers of their plan."""

from onebaton.upgrade.rollout.numbers import StepNumbers

PLAN = ("seed", "hosts:1", "cut", "hosts:1")


def label(*taken):
    return " ".join(map(StepNumbers(PLAN).label, taken))


def test_a_repeated_step_keeps_its_number():
    assert label("seed", "seed", "hosts:1", "cut", "hosts:1") == "[1/4] [1/4] [2/4] [3/4] [4/4]"


def test_skipped_and_unplanned_steps_leave_no_gap():
    assert label("seed", "cut", "hosts:1") == "[1/4] [2/3] [3/3]"
    assert label("seed", "restart", "hosts:1") == "[1/4] [2/5] [3/5]"


def test_a_resumed_run_continues_them():
    assert len(StepNumbers.resume(PLAN, PLAN[1:]).list_left()) == 3
    assert StepNumbers.resume(PLAN, ["cut"]).label("cut") == "[3/4]"
    assert StepNumbers.resume(PLAN, ["hosts:1"]).label("hosts:1") == "[4/4]"


def test_another_plan_is_numbered_anew():
    assert StepNumbers.resume(PLAN, ["provision", "cut"]).label("provision") == "[1/2]"
