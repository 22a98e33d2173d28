"""Plays a rollback under writes. The tool is killed, and old machines become unreachable."""

import itertools
import random
from collections.abc import Callable

from tests.fakes.danger import DiedError, insist
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.cutover import METHODS, assert_served_by_the_old, goal_of, zone
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import Tool
from tests.simulation.playing import AGAIN_AFTER_S, Outcome
from tests.simulation.schedules import PAUSES_S, Schedule, draw_start_s

from onebaton.core.errors import OnebatonError

#: Among how many points, counted over all runs, something goes wrong; a rollback has about 50.
POINTS, MAX_RUNS = 120, 14


def play_rollback(schedule: Schedule, tell: Callable[[str], None] | None = None) -> Outcome:
    """Ends on the old generation, with every acknowledged write on each of its servers."""
    dice, tell = random.Random(schedule.seed + 7), tell or nobody_looks
    if dice.random() < 0.3:
        case = Single(
            dice.random() < 0.7, dice.choice((1, 3)), dice.choice(METHODS), dice.random() < 0.7
        )
        cluster, goal, assert_rolled_back = case.build(), case.goal, case.assert_served_by_the_old
    else:
        goal, assert_rolled_back = goal_of(dice.choice(METHODS)), assert_served_by_the_old
        cluster = zone(goal, own=schedule.own, leader=schedule.leader % 3)
    Tool(cluster, goal).roll()
    cluster.clock.sleep(dice.uniform(0.0, 5.0))
    outcome, points = Outcome(), itertools.count()
    kills = dice.sample(range(POINTS), dice.choice((2, 4, 8)))
    losses = dice.sample(range(POINTS), dice.choice((0, 0, 2)))
    cluster.start_s = lambda: min(draw_start_s(dice), 12.0)

    def point(what: str) -> None:
        number = next(points)
        tell(f"{number} {what}")
        # Not later: a server that misses its start is left to the operator, with a warning.
        if number in losses and what.split()[1] in ("convert", "prove", "freeze", "put"):
            outcome.fallen["machine unreachable"] += 1
            cluster.machines[dice.choice(old)].reachable = False
        if number in kills:
            raise DiedError

    old = [server.name for server in cluster.cutover_note.record.zone.servers]
    cluster.at_point = point
    while cluster.cutover_note.record is not None:
        outcome.runs += 1
        insist(outcome.runs <= MAX_RUNS, f"stuck: {outcome.refusals}")
        try:
            Tool(cluster, goal).rollback()
        except DiedError:
            outcome.fallen["tool killed"] += 1
            cluster.clock.sleep(dice.choice(PAUSES_S))
        except OnebatonError as error:
            tell(f"ended: {error.message} {error.details}")
            outcome.refusals[error.message] += 1
            cluster.clock.sleep(AGAIN_AFTER_S)
        for machine in cluster.machines.values():
            machine.reachable = True
    cluster.clock.sleep(AGAIN_AFTER_S)
    assert_rolled_back(cluster)
    insist(cluster.reversal.dumps.keys() == {*old}, "an old server lacks the dump")
    outcome.end = "rolled back"
    return outcome
