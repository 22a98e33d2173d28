"""Schedules of a federated zone: the usual faults, and the link to the other zone cut at random."""

import itertools
import random
from collections.abc import Callable

from tests.fakes.danger import DiedError, insist
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.federation import OTHER_ZONES, OtherZone
from tests.fakes.simulated.tool import Tool
from tests.simulation.playing import AGAIN_AFTER_S, RUNS, RUNS_HEALED, Outcome, Play
from tests.simulation.schedules import POINTS, Schedule, drawn

from onebaton.core.errors import OnebatonError

CUTS = (
    *({"to master"}, {"to slave"}, {"from tool"}),
    *({"to master", "to slave"}, {"to master", "to slave", "from tool"}),
)
CUT_OVER_SHARE = 0.25


class LinkFaults:
    """Cuts the link at some of the tool's changes, each time for up to two minutes."""

    def __init__(
        self, other: OtherZone, dice: random.Random, points: int, outcome: Outcome
    ) -> None:
        self._other, self._dice, self._outcome = other, dice, outcome
        self._at = {dice.randrange(points * 3 // 2) for _ in range(dice.randint(1, 4))}
        self._points = itertools.count()

    def point(self, tell: Callable[[str], None]) -> None:
        if next(self._points) in self._at:
            other, lasts_s = self._other, 120 ** self._dice.random()
            other.cut = {*self._dice.choice(CUTS)}
            other.mended_at = other.cluster.clock.now() + lasts_s
            self._outcome.fallen["link between the zones cut"] += 1
            tell(f"fault: link cut {sorted(other.cut)} for {lasts_s:.0f} s")


class FederatedPlay(Play):
    def __init__(self, schedule: Schedule, role: str, dice: random.Random, tell) -> None:
        super().__init__(schedule, tell)
        other = OTHER_ZONES[role](self.cluster)
        self._link = LinkFaults(other, dice, POINTS[schedule.size], self.outcome)

    def _point(self, what: str) -> None:
        self._link.point(self._tell)
        super()._point(what)

    def to_its_end(self) -> Outcome:
        if super().to_its_end().end == "rolled":
            self.cluster.other_zone.assert_in_sync()
        return self.outcome


def play_federated(seed: int, tell: Callable[[str], None] | None = None) -> Outcome:
    schedule, dice = drawn(seed), random.Random(seed + 5)
    role = dice.choice(sorted(OTHER_ZONES))
    (tell or nobody_looks)(f"the zone is a {role}")
    if schedule.size == 1 or dice.random() < CUT_OVER_SHARE:
        outcome = _cut_over(schedule, role, dice, tell or nobody_looks)
    else:
        outcome = FederatedPlay(schedule, role, dice, tell).to_its_end()
    outcome.end = f"{role} {outcome.end}"
    return outcome


def _cut_over(schedule: Schedule, role: str, dice: random.Random, tell) -> Outcome:
    """Only crashes and cuts of the link fall. Half of the slaves are rolled back afterwards."""
    goal, outcome = cutover.goal_of(dice.choice(cutover.METHODS)), Outcome(end="cut over")
    cluster = cutover.zone(goal)
    other = OTHER_ZONES[role](cluster)

    def complete(command: Callable[[Tool], object], points: int) -> None:
        link, numbers = LinkFaults(other, dice, points, outcome), itertools.count()
        pauses = {dice.randrange(points): crash.pause_s for crash in schedule.crashes}

        def point(what: str) -> None:
            tell(f"{cluster.clock.now():.1f} {what}")
            link.point(tell)
            if (number := next(numbers)) in pauses:
                raise DiedError(pauses[number])

        cluster.at_point = point
        for _ in range(2 * (RUNS + RUNS_HEALED)):
            try:
                command(Tool(cluster, goal))
            except DiedError as death:
                tell("the tool died")
                outcome.fallen["tool killed"] += 1
                cluster.clock.sleep(*death.args)
            except OnebatonError as error:
                tell(f"ended: {error.message} {error.details}")
                outcome.refusals[error.message] += 1
                cluster.clock.sleep(3 * AGAIN_AFTER_S)
            else:
                cluster.at_point, other.cut = nobody_looks, set()
                return
        insist(False, f"stuck: {outcome.refusals}")

    complete(Tool.roll, 140)
    cutover.assert_served_by_the_new(cluster, goal)
    other.assert_in_sync()
    if role == "slave" and dice.random() < 0.5:
        cutover.accept_loss(cluster)
        # A rollback that fails in its last check names this other command.
        complete(
            lambda tool: (
                tool.rollback(discard=True) if cluster.cutover_note.record else tool.verify()
            ),
            30,
        )
        cutover.assert_served_by_the_old(cluster)
        other.assert_in_sync()
        outcome.end = "cut over and rolled back"
    return outcome
