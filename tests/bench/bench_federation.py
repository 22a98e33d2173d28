"""The write downtime of a slave and of a master, as a ratio to that of an unfederated zone.

It needs real packages (``ONEBATON_REPO``). Each round builds three zones of three servers, those of
``tests/real/test_federation.py``. Each zone is rolled, then each is cut over. All three run the
whole time, and the clients are the same, so that each operation has the same share of this machine.
Fails if a write is lost, a call in the other zone fails, or a ratio of medians exceeds the limit.

    python -m tests.bench.bench_federation --rounds 3
"""

import argparse
import statistics
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

from tests.bench.bench_single import find_packages_or_skip, say
from tests.real.estate import HAND_BUILT
from tests.real.federated import EAST, WEST, MasterEstate, SlaveEstate, build_master, build_slave
from tests.real.federation import Federation, Site, built_site
from tests.real.lab import LOGS, Place
from tests.real.packages import LATEST, Packages

from onebaton.core.util.lists import grouped

MAX_RATIO = 1.2
APART = Place("real-apart", "apart", "10.201.70")
UNFEDERATED = "unfederated"


@dataclass(frozen=True)
class Subject:
    """A zone to measure.

    :param federation: creates users meanwhile. An unfederated zone is both of its zones.
    :param other: a zone that is written to meanwhile.
    """

    role: str
    site: Site
    federation: Federation
    other: Site


@dataclass(frozen=True)
class Result:
    """:param failed_elsewhere: calls in the other zone."""

    operation: str
    role: str
    downtime_s: float
    failed_calls: int
    failed_elsewhere: int

    def __str__(self) -> str:
        return (
            f"{self.operation}, {self.role}: write downtime {self.downtime_s:.2f} s, "
            f"{self.failed_calls} failed calls, {self.failed_elsewhere} in the other zone"
        )


def build_subjects(packages: Packages, number: int, zones: ExitStack) -> list[Subject]:
    """In the order of their upgrade."""

    def build(**how) -> Site:
        logs = LOGS / "bench_federation" / f"round-{number}"
        return zones.enter_context(built_site(packages, logs, [], **how))

    master = build(build=build_master, kind=MasterEstate, place=EAST)
    slave = build(build=partial(build_slave, master.estate), kind=SlaveEstate, place=WEST)
    apart = build(build=partial(build_master, mode="STANDALONE"), kind=MasterEstate, place=APART)
    federation, alone = Federation(master, slave), Federation(apart, apart)
    federation.add_labels()
    alone.add_labels()
    return [
        Subject("slave", slave, federation, master),
        Subject(UNFEDERATED, apart, alone, master),
        Subject("master", master, federation, slave),
    ]


def measure(subject: Subject, operation: str, version: str, old: str, new: str) -> Result:
    """Run a whole rollout from generation ``old`` to ``new`` under writes."""
    site, other = subject.site, subject.other
    say(f"{operation}, {subject.role}: measuring")
    with other.looking_on(), site.zone.under_writes(operation), subject.federation.creating_users():
        site.onebaton("rollout")
    own, others = site.zone.figures[-1], other.zone.figures[-1]
    result = Result(operation, subject.role, own.downtime_s, own.failed_calls, others.failed_calls)
    say(str(result))
    site.zone.verify(new, version, led_by=[old, new])
    subject.federation.require_in_sync()
    return result


def run_round(packages: Packages, number: int) -> Iterator[Result]:
    say(f"round {number}: building three zones")
    with ExitStack() as zones:
        subjects = build_subjects(packages, number, zones)
        for subject in subjects:
            subject.site.adopt()
            subject.site.administrator.choose_release(packages.roll_target)
            subject.site.bake()
        for subject in subjects:
            yield measure(subject, "roll", packages.roll_target, HAND_BUILT, "a")
        for subject in subjects:
            subject.site.administrator.choose_release(LATEST)
            subject.site.bake()
            subject.site.onebaton("rehearse")
            yield measure(subject, "cut-over", LATEST, "a", "b")
            subject.site.onebaton("finalize", "--yes")


def compare(results: list[Result]) -> dict[tuple[str, str], tuple[float, float]]:
    """By operation and role: the median downtime, and its ratio to the unfederated zone's."""
    downtimes = grouped(((one.operation, one.role), one.downtime_s) for one in results)
    medians = {key: statistics.median(values) for key, values in downtimes.items()}
    return {key: (median, median / medians[key[0], UNFEDERATED]) for key, median in medians.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    if (packages := find_packages_or_skip()) is None:
        return 0
    results = [result for number in range(rounds) for result in run_round(packages, number + 1)]
    failures = [str(one) for one in results if one.failed_elsewhere and one.role != UNFEDERATED]
    for (operation, role), (median, ratio) in compare(results).items():
        say(line := f"{operation}, {role}: median {median:.2f} s, {ratio:.2f} × {UNFEDERATED}")
        if ratio > MAX_RATIO:
            failures.append(f"{line}, over {MAX_RATIO} ×")
    for line in failures:
        say(f"FAILED: {line}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
