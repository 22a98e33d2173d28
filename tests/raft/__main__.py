"""Plays seeded faults on a model of ``oned``'s Raft, under the supervisor's rules.

python -m tests.raft --seeds 0:100000     # the violations, and the distribution of the pauses
python -m tests.raft --seed N             # one schedule, event by event
"""
# ruff: noqa: T201 - a command

import argparse
import statistics
import sys
from collections import Counter
from dataclasses import replace

from tests.raft.oned import ELECTION_S
from tests.raft.schedules import Schedule, judge
from tests.raft.supervisor import ModelSupervisor


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--seed", type=int)
    parser.add_argument("--seeds", default="0:1000", metavar="FIRST:END")
    parser.add_argument("--election-s", type=float, default=ELECTION_S, help="of our zone alone")
    options = parser.parse_args()
    seeds = range(*map(int, options.seeds.split(":"))) if options.seed is None else [options.seed]
    counts, pauses = Counter[str](), []
    for seed in seeds:
        schedule = replace(Schedule.of(seed), election_s=options.election_s)
        outcome = judge(schedule, ModelSupervisor)
        if options.seed is not None:
            print("\n".join(f"{at:7.2f} {text}" for at, text in outcome.zone.events))
        counts.update({one.partition(":")[0] for one in outcome.violations})
        if options.seed is not None or outcome.violations:
            print(schedule, *outcome.violations[:3], sep="\n  ", flush=True)
        pauses += [outcome.pause_s] if 0 < schedule.period_s < 1 else []
    if len(pauses) > 1:
        shares = statistics.quantiles(pauses, n=100)
        print(
            f"pauses: median {shares[49]:.1f} s, 90 % {shares[89]:.1f} s, 99 % {shares[98]:.1f} s"
        )
    print(f"{len(seeds)} schedules; violations: {dict(counts) or 'none'}")
    return 1 if counts else 0


if __name__ == "__main__":
    sys.exit(main())
