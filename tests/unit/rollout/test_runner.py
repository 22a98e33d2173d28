"""The runner: step after step, and never past a world it did not expect."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from types import MappingProxyType

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import (
    InterruptedRunError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.zone import Quorum
from onebaton.core.state import journal
from onebaton.core.state.store import DirectoryStore
from onebaton.upgrade.rollout.events import EventStream, Observed, StepEnded
from onebaton.upgrade.rollout.interim import InterimStep, NextAction
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.steps.step import Step

QUORUM = Quorum(3, 3)


@dataclass(frozen=True)
class Remove(Step):
    """A step that removes its letter."""

    letter: str
    world: "Letters" = field(compare=False)

    @property
    def id(self) -> str:
        return f"destroy:{self.letter}"

    def __str__(self) -> str:
        return f"destroy {self.letter}"

    def world_after(self, situation):
        raise NotImplementedError

    def check(self, *_: object) -> bool:
        self.world.log.append(f"check {self.letter}")
        return self.world.check(self.letter)

    def apply(self, *_: object) -> None:
        self.world.log.append(f"apply {self.letter}")
        if self.letter in self.world.failing:
            raise self.world.failing[self.letter]
        self.world.letters.remove(self.letter)

    def verify(self, *_: object) -> None:
        self.world.log.append(f"verify {self.letter}")


class Seen(tuple[str, ...]):
    """The letters that are left; it is no zone."""

    __slots__ = ()
    members, leader, unseen = (), None, MappingProxyType({})


@dataclass
class Letters:
    """A world of letters: a plan removes them one by one, in order.

    :ivar check: what the check of a letter's step answers.
    """

    letters: list[str]
    log: list[str] = field(default_factory=list)
    check: Callable[[str], bool] = lambda _letter: True
    failing: dict[str, BaseException] = field(default_factory=dict)

    def decide(self, world: tuple[str, ...]) -> Plan:
        steps = (Remove(letter, self) for letter in world)
        return Plan(tuple(Transition(step, "", QUORUM, QUORUM, QUORUM) for step in steps))

    def observe(self) -> tuple[str, ...]:
        return Seen(self.letters)


class Heard(list):
    on = list.append


@dataclass(frozen=True)
class BareContext:
    clock: VirtualClock
    reporter: object = None
    emit: object = None
    observe: object = None
    require_no_stop: object = None

    def require_lock(self) -> None:
        """It is always held."""


class Asking(InterimStep):
    def __init__(self, answer) -> None:
        self.answer = answer

    def run(self, world, plan):
        return self.answer(world, plan)


def runner(tmp_path, world, stop=None):
    clock = VirtualClock()
    kept = journal.Journal(DirectoryStore(tmp_path), clock, "run")
    stream = EventStream([Heard()], kept, ListReporter())
    stop = stop or threading.Event()
    return Runner(BareContext(clock), stream, world.observe, world.decide, stop, "onebaton rollout")


def heard(one: Runner, kind: type) -> list:
    """The subject of each event of this kind."""
    return [event[0] for event in one.events.listeners[0] if isinstance(event, kind)]


def events(tmp_path):
    return [(e.event, e.step) for e in journal.read(DirectoryStore(tmp_path), "run")]


def test_every_step_is_checked_applied_verified_and_journalled(tmp_path):
    world = Letters(["a", "b"])
    one = runner(tmp_path, world)
    one.run()
    taken = heard(one, StepEnded)
    assert [t.step_id for t in taken] == ["destroy:a", "destroy:b"]
    assert world.log == [f"{verb} {x}" for x in "ab" for verb in ("check", "apply", "verify")]
    assert events(tmp_path) == [
        ("begun", ""),
        ("started", "destroy:a"),
        ("done", "destroy:a"),
        ("started", "destroy:b"),
        ("done", "destroy:b"),
        ("finished", ""),
    ]


def test_a_step_found_done_is_verified(tmp_path):
    world = Letters(["a"])
    world.check = lambda letter: bool(world.letters.remove(letter))
    one = runner(tmp_path, world)
    one.run()
    taken = heard(one, StepEnded)
    assert world.log == ["check a", "verify a"]
    assert taken[0].outcome == "skipped"


def test_a_blocked_step_changes_nothing(tmp_path):

    def refuse(_letter):
        raise RefusedError("no quorum")

    world = Letters(["a"], check=refuse)
    with pytest.raises(RefusedError, match="must not be taken now: no quorum"):
        runner(tmp_path, world).run()
    assert world.log == ["check a"]
    assert events(tmp_path)[-1] == ("failed", "destroy:a")


def test_a_world_that_went_another_way_stops_the_run(tmp_path):
    world = Letters(["a", "b"])

    def check(letter):
        if letter == "a":
            world.letters.append("x")
        return True

    world.check = check
    with pytest.raises(RefusedError) as refused:
        runner(tmp_path, world).run()
    assert refused.value.details == (
        "expected next: destroy b",
        "needed now: destroy b; destroy x",
    )
    assert "apply b" not in world.log


def test_a_failed_step_can_be_resumed(tmp_path):
    world = Letters(["a", "b"], failing={"a": StepFailedError("the machine burnt down")})
    with pytest.raises(StepFailedError):
        runner(tmp_path, world).run()
    assert world.letters == ["a", "b"]
    world.failing = {}
    runner(tmp_path, world).run()
    assert world.letters == []


def test_a_stop_request_is_honoured_between_two_steps(tmp_path):
    world = Letters(["a", "b"])
    stop = threading.Event()

    def check(_letter):
        stop.set()
        return True

    world.check = check
    with pytest.raises(InterruptedRunError) as stopped:
        runner(tmp_path, world, stop).run()
    assert world.letters == ["b"]
    assert stopped.value.resolution == "To resume: onebaton rollout"
    assert events(tmp_path)[-1] == ("interrupted", "destroy:b")


def test_a_steps_error_is_shown_although_the_journal_fails_too(tmp_path, monkeypatch):
    world = Letters(["a"], failing={"a": StepFailedError("the session has expired")})
    one, write = runner(tmp_path, world), journal.Journal.write

    def fail_at_the_end(self, event, **more):
        if event == "failed":
            raise UnavailableError("S3 refuses the credentials")
        write(self, event, **more)

    monkeypatch.setattr(journal.Journal, "write", fail_at_the_end)
    with pytest.raises(StepFailedError, match="the session has expired"):
        one.run()


def test_a_second_interrupt_stops_within_a_step(tmp_path):
    world = Letters(["a"], failing={"a": KeyboardInterrupt()})
    with pytest.raises(InterruptedRunError, match=r"in the middle of a step, .* destroy a"):
        runner(tmp_path, world).run()
    assert events(tmp_path)[-1] == ("interrupted", "destroy:a")


def test_what_is_asked_before_a_step_decides_and_the_world_is_observed_again(tmp_path):
    world = Letters(["a", "b"])
    asked = iter(
        [NextAction.OBSERVE_AGAIN, NextAction.GO, NextAction.OBSERVE_AGAIN, NextAction.STOP]
    )
    one = runner(tmp_path, world)
    one.run([Asking(lambda _world, _plan: next(asked))])
    assert [t.step_id for t in heard(one, StepEnded)] == ["destroy:a"]
    assert heard(one, Observed) == [("a", "b"), ("a", "b"), ("b",), ("b",)]
    assert events(tmp_path)[-1] == ("stopped", "destroy:b")


def test_a_world_that_changed_while_it_was_waited_stops_the_run(tmp_path):
    world = Letters(["a", "b"])

    def wait(_world, plan):
        if len(plan) == 1 and "x" not in world.letters:
            world.letters.append("x")
            return NextAction.OBSERVE_AGAIN
        return NextAction.GO

    with pytest.raises(RefusedError, match="not as the last step should have left it"):
        runner(tmp_path, world).run([Asking(wait)])


def test_a_stop_request_is_not_kept_waiting(tmp_path):
    world, stop = Letters(["a"]), threading.Event()
    stop.set()
    one = runner(tmp_path, world, stop)
    with pytest.raises(InterruptedRunError):
        one.run([Asking(lambda _world, _plan: pytest.fail("it was asked"))])


def test_each_step_that_was_tried_is_reported(tmp_path):
    world = Letters(["a", "b"], failing={"b": StepFailedError("it burnt")})
    one = runner(tmp_path, world)
    with pytest.raises(StepFailedError):
        one.run()
    assert [(t.step_id, t.outcome) for t in heard(one, StepEnded)] == [
        ("destroy:a", "done"),
        ("destroy:b", "failed"),
    ]
