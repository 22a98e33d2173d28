"""An ``onebaton`` whose ``rollout`` cuts a simulated zone over, and lingers in the downtime.

Its entry point, signals and output are real. The file ``leader`` gets the name of the last leader.
"""

import sys
import time
from pathlib import Path

from tests.fakes.simulated.cutover import goal_of, zone
from tests.fakes.simulated.tool import Tool

from onebaton import main, usecases
from onebaton.output.report.console import PlainReporter

FROZEN = "the old servers are frozen"


def cut_over(argv: list[str]) -> int:
    if argv[0] != "rollout":
        return 1
    goal, reporter = goal_of(), PlainReporter(sys.stderr)
    cluster = zone(goal)

    def linger(what: str) -> None:
        if what.startswith("after freeze") and not reporter.has_printed(FROZEN):
            reporter.note(FROZEN)
            for _ in range(20):
                time.sleep(0.1)
                # Together, more than a pipe holds.
                reporter.note("x" * 10_000)

    cluster.at_point = linger
    try:
        usecases.rollout.roll_out(Tool(cluster, goal, reporter=reporter)._context())
    finally:
        Path("leader").write_text(cluster.leader.machine if cluster.leader else "none")
    return 0


if __name__ == "__main__":
    main._carry_out = cut_over
    main.run()
