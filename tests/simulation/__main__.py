"""``python -m tests.simulation --seeds 0:20000``: plays schedules and prints those that fail.

``--seed N`` plays one, with its schedule and how the tool ended each time. With ``--sequences``,
each seed is one of the random sequences of commands among users' disks. With ``--remedies``,
an operator follows the printed advice in a zone with random troubles.
"""

import argparse
import multiprocessing
import os
import signal
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial

from tests.fakes.simulated.tool import AtOnce
from tests.simulation.playing import Outcome, play
from tests.simulation.playing_federation import play_federated
from tests.simulation.playing_hosts import EVERY, play_hosts
from tests.simulation.playing_remedies import play_remedies
from tests.simulation.playing_rollback import play_rollback
from tests.simulation.playing_sequences import play_sequence
from tests.simulation.schedules import drawn

from onebaton.core.concurrency import parallel

#: Seeds a worker takes at a time.
CHUNK = 5
#: How often standard error is told how far it is.
REPORT_EVERY_S = 10.0
INTERRUPTED = 130
#: From Python 3.14 on, the default start method cannot find the functions of a ``__main__.py``.
Pool = multiprocessing.get_context("fork").Pool


@dataclass
class Tally:
    """What became of the schedules played so far.

    :ivar failed: seeds of those that failed, each with why.
    :ivar ends: how they ended.
    :ivar refusals: what runs of the tool ended with.
    :ivar fallen: faults by their kind.
    """

    played: int = 0
    failed: list[tuple[int, str]] = field(default_factory=list)
    ends: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    fallen: Counter[str] = field(default_factory=Counter)

    def add(self, other: "Tally") -> None:
        """Count those of another one as well."""
        self.played += other.played
        self.failed += other.failed
        self.ends += other.ends
        self.refusals += other.refusals
        self.fallen += other.fallen


def play_seed(seed: int, *tell: Callable[[str], None], kind: str) -> list[Outcome]:
    if kind == "sequences":
        done = play_sequence(seed, *tell)
        return [Outcome(end="ended early" if done["ended early"] else "complete", fallen=done)]
    if kind == "remedies":
        return [Outcome(end="healthy", fallen=play_remedies(seed, *tell))]
    if kind == "federated":
        return [play_federated(seed, *tell)]
    front_ends = play(drawn(seed), *tell)
    if seed % EVERY == 2:
        play_sequence(seed // EVERY, *tell)
    if seed % EVERY == 1:
        return [front_ends, play_rollback(drawn(seed), *tell)]
    return [front_ends] if seed % EVERY else [front_ends, play_hosts(seed, *tell)]


def play_seeds(seeds: Iterable[int], *, kind: str = "") -> Tally:
    """Play some schedules, one after the other."""
    parallel.ThreadPoolExecutor = AtOnce
    tally = Tally()
    for seed in seeds:
        tally.played += 1
        try:
            outcomes = play_seed(seed, kind=kind)
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told with its seed
            tally.failed.append((seed, f"{type(error).__name__}: {error}"))
        else:
            for outcome in outcomes:
                tally.ends[outcome.end] += 1
                tally.refusals += outcome.refusals
                tally.fallen += outcome.fallen
    return tally


def one(seed: int, *, kind: str) -> int:
    parallel.ThreadPoolExecutor = AtOnce
    print(drawn(seed))
    try:
        outcomes = play_seed(seed, print, kind=kind)
    except Exception:  # noqa: BLE001 - told as it is
        traceback.print_exc()
        return 1
    print(*outcomes, sep="\n")
    return 0


def many(seeds: range, jobs: int, *, stop_after: int, kind: str) -> int:
    """Play them all, in several processes; the exit status.

    ^C and SIGTERM end it early, with what was found until then.
    """
    begin = reported_at = time.monotonic()
    chunks = [seeds[i : i + CHUNK] for i in range(0, len(seeds), CHUNK)]
    total, interrupted = Tally(), False
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with Pool(jobs, initializer=leave_signals_to_the_parent) as pool:
            for tally in pool.imap(partial(play_seeds, kind=kind), chunks):
                total.add(tally)
                for seed, why in tally.failed:
                    print(f"seed {seed}: {why[:300]}", flush=True)
                if time.monotonic() - reported_at >= REPORT_EVERY_S:
                    reported_at = time.monotonic()
                    print(progress(total, len(seeds), reported_at - begin), file=sys.stderr)
                if len(total.failed) >= stop_after:
                    break
    except KeyboardInterrupt:
        interrupted = True
    seconds = time.monotonic() - begin
    reached = f"interrupted: {total.played} of {len(seeds)}" if interrupted else f"{total.played}"
    print(f"{reached} schedules in {seconds:.0f} s, {len(total.failed)} violations")
    print("in the end:", ", ".join(f"{end} {n}" for end, n in total.ends.most_common()))
    print("what fell:", ", ".join(f"{kind} {n}" for kind, n in total.fallen.most_common()))
    print("the tool ended with:")
    for words, count in total.refusals.most_common(25):
        print(f"  {count:6} {words[:150]}")
    for seed, _ in total.failed[:3]:
        print(drawn(seed))
    if interrupted:
        return INTERRUPTED
    return 1 if total.failed else 0


def leave_signals_to_the_parent() -> None:
    """A terminal sends ^C to the workers too; the parent ends them with SIGTERM."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def progress(total: Tally, desired: int, seconds: float) -> str:
    """How far it is, and when it will be through."""
    left_s = seconds / total.played * (desired - total.played)
    end = time.strftime("%H:%M:%S", time.localtime(time.time() + left_s))
    return (
        f"{total.played} of {desired} schedules in {seconds:.0f} s, "
        f"{len(total.failed)} violations; the end is expected at {end}"
    )


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("--seed", type=int)
    parser.add_argument("--seeds", default="0:20000", help="first:last+1")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--stop-after", type=int, default=20)
    for kind, text in (
        ("federated", "as a master or a slave"),
        ("sequences", "of commands"),
        ("remedies", "as an operator who follows them"),
    ):
        parser.add_argument(f"--{kind}", dest="kind", action="store_const", const=kind, help=text)
    given = parser.parse_args()
    if given.seed is not None:
        return one(given.seed, kind=given.kind)
    first, last = map(int, given.seeds.split(":"))
    return many(range(first, last), given.jobs, stop_after=given.stop_after, kind=given.kind)


if __name__ == "__main__":
    sys.exit(main())
