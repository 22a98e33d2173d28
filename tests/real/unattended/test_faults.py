"""Seeded faults in a zone on podman hosts, under writes, while onebaton does not run.

``FAULTS`` is their number, ``SEED`` the seed, and ``RELEASE`` that of OpenNebula. The pauses are
written to ``faults.log``.
"""

import os
import random
import statistics
import time
from collections.abc import Iterator
from typing import NamedTuple

import pytest
from tests.e2e.renames import Renames
from tests.e2e.running import wait_until
from tests.e2e.unattended import require_survival
from tests.faults.faults import LeadersSeen
from tests.faults.outages import OUTAGES
from tests.real.lab import LOGS
from tests.real.packages import LATEST
from tests.real.unattended.site import (
    UnattendedLab,
    asking_services,
    find_longest_pause,
    unattended_zone,
)

pytestmark = pytest.mark.timeout(3600)

FAULTS, SEED = int(os.environ.get("FAULTS", "52")), int(os.environ.get("SEED", "1"))
RELEASE = os.environ.get("RELEASE", LATEST)
#: All servers and services are back so soon after the end of a fault.
BACK_S = 60.0
#: The share of the faults that another one follows, and the longest time between them.
FOLLOWED, BETWEEN_S = 0.3, 4.0
ROWS = 1500


class Fault(NamedTuple):
    kind: str
    role: str
    seconds: float
    after_s: float

    def __str__(self) -> str:
        return f"{self.kind} on the {self.role}" + f" for {self.seconds:.0f} s" * bool(self.seconds)


def deal(dice: random.Random, count: int) -> Iterator[list[Fault]]:
    """Rounds of up to three faults. Each kind meets each role before any does so again."""
    cards = [(kind, role) for kind in OUTAGES for role in ("leader", "follower")]
    deck = [card for _ in range(count // len(cards) + 1) for card in dice.sample(cards, len(cards))]
    faults: list[Fault] = []
    for number, (kind, role) in enumerate(deck[:count], start=1):
        after_s = dice.uniform(0, BETWEEN_S) if faults else 0.0
        faults.append(Fault(kind, role, dice.uniform(*OUTAGES[kind][1:]), after_s))
        if number == count or len(faults) == 3 or dice.random() > FOLLOWED:
            yield faults
            faults = []


def cause(lab: UnattendedLab, faults: list[Fault], dice: random.Random) -> None:
    """During an election, the former leader counts as the leader."""
    leader, servers = lab.leader(), lab.running()
    for fault in faults:
        time.sleep(fault.after_s)
        leader = lab.leader() or leader
        followers = [address for address in servers if address != leader]
        address = leader if fault.role == "leader" else dice.choice(followers)
        wait_until(f"the boot of {address}", lambda at=address: has_booted(lab, at))
        note(f"  {fault}: {address}")
        OUTAGES[fault.kind][0](lab, address, fault.seconds)


def has_booted(lab: UnattendedLab, address: str) -> bool:
    return (
        address in lab.running()
        and "active" in lab.sh(address, "systemctl is-active ssh || true").split()
    )


def note(text: str) -> None:
    (LOGS / "test_faults").mkdir(parents=True, exist_ok=True)
    with (LOGS / "test_faults/faults.log").open("a") as log:
        log.write(f"{time.strftime('%T')} {text}\n")


def describe(seconds: list[float]) -> str:
    ordered = sorted(seconds)
    median, ninth = statistics.median(ordered), ordered[len(ordered) * 9 // 10]
    return f"median {median:.1f} s, 90 % {ninth:.1f} s, longest {ordered[-1]:.1f} s"


def run_faults(lab: UnattendedLab, rounds: list[list[Fault]], dice: random.Random) -> None:
    renames, measured = Renames(lab, ROWS), {}
    with LeadersSeen(lab) as leaders:
        for faults in rounds:
            with asking_services(lab) as answers:
                back_s = require_survival(
                    lab, renames, lambda faults=faults: cause(lab, faults, dice), within_s=BACK_S
                )
            pauses = {"API": renames.times, **answers}
            figures = {name: find_longest_pause(times) for name, times in pauses.items()}
            figures["all back"] = back_s
            note(", ".join(f"{name} {seconds:.1f} s" for name, seconds in figures.items()))
            group = "several faults" if len(faults) > 1 else f"one fault, {faults[0].role}"
            for name, seconds in figures.items():
                measured.setdefault((group, name), []).append(seconds)
    assert leaders.rivals == {}
    for (group, name), seconds in sorted(measured.items()):
        note(f"{group} ({len(seconds)} rounds), {name}: {describe(seconds)}")


@pytest.mark.usefixtures("packages")
def test_the_zone_comes_back_with_every_write():
    dice = random.Random(SEED)  # noqa: S311 - dice that can be thrown again
    with unattended_zone(RELEASE, "test_faults") as lab:
        run_faults(lab, [*deal(dice, FAULTS)], dice)
        # It clears the marks of records that were received twice, and fails on any other.
        lab.onebaton("verify")
        assert {row["health"] for row in lab.status()["members"]} == {"healthy"}
