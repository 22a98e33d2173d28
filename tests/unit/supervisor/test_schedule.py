"""When the supervisor takes an action that its rules ask for."""

from onebaton.supervisor.actions import Action, Kill, Start, Wait
from onebaton.supervisor.schedule import Schedule


def taken_at(action: Action, seconds: int, schedule: Schedule | None = None) -> list[int]:
    schedule = schedule or Schedule()
    return [now for now in range(seconds) if schedule.choose([action], now)]


def test_an_action_waits_until_it_was_asked_for_without_a_break():
    schedule, kill = Schedule(), Kill(reason="x", after_s=3)
    asked = [[kill], [kill], [], [kill], [kill], [kill], [kill]]
    assert [now for now, one in enumerate(asked) if schedule.choose(one, now)] == [6]


def test_time_in_which_the_supervisor_stood_still_does_not_count():
    schedule, kill = Schedule(), Kill(reason="x", after_s=3)
    schedule.choose([kill], 0)
    schedule.restart_waits()
    assert (schedule.choose([kill], 30), schedule.choose([kill], 33)) == ([], [kill])


def test_a_server_that_keeps_failing_is_started_with_a_back_off():
    assert taken_at(Start(reason="x"), 140) == [0, 5, 10, 20, 40, 70, 100, 130]


def test_the_back_off_ends_after_a_quiet_minute():
    schedule, start = Schedule(), Start(reason="x")
    taken_at(start, 101, schedule)
    assert [now for now in range(170, 180) if schedule.choose([start], now)] == [170, 175]


def test_a_wait_is_logged_once():
    assert taken_at(Wait(reason="x"), 100) == [0]
