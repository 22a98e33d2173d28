"""The faults that a seed chooses. The model and the real zone both take them from here."""

import itertools
import random
from enum import StrEnum
from typing import NamedTuple


class Kind(StrEnum):
    LINKS = "failed links"
    LOCKED_DATABASE = "locked database"
    SLOW_DATABASE = "slow database"
    FROZEN_DATABASE = "frozen database"
    KILLED_DATABASE = "killed database"
    WRONG_LOGIN = "wrong one_auth"
    KILLED_ONED = "killed oned"
    FROZEN_ONED = "frozen oned"
    RESTARTED_ONED = "restarted oned"
    POWER_CUT = "power cut"
    FROZEN_NODE = "frozen node"
    KILLED_SUPERVISOR = "killed supervisor"
    FROZEN_SUPERVISOR = "frozen supervisor"
    FILTERED_SUPERVISOR = "filtered supervisor"


INSTANT = (Kind.KILLED_DATABASE, Kind.KILLED_ONED, Kind.RESTARTED_ONED, Kind.KILLED_SUPERVISOR)
LONGEST_S = 25.0


class Fault(NamedTuple):
    """Server 0 leads before the first fault.

    :param links: the first server of each pair cannot call the second.
    """

    kind: Kind
    at_s: float
    seconds: float = 0.0
    servers: tuple[int, ...] = ()
    links: tuple[tuple[int, int], ...] = ()

    def __str__(self) -> str:
        where = [*map(str, self.servers), *(f"{source}→{target}" for source, target in self.links)]
        lasting = f" for {self.seconds:.1f} s" if self.seconds else ""
        return f"{self.kind} ({', '.join(where)}) at {self.at_s:.1f} s{lasting}"


def link_groups(first: tuple[int, ...], second: tuple[int, ...]) -> tuple[tuple[int, int], ...]:
    """All links between two groups of servers, in both directions."""
    pairs = {*itertools.product(first, second), *itertools.product(second, first)}
    return tuple(sorted((source, target) for source, target in pairs if source != target))


def deal(dice: random.Random, size: int) -> list[Fault]:
    """Up to four faults. Most overlap, or follow each other closely."""
    faults, at_s = [], 0.0
    for _ in range(dice.choice((1, 1, 2, 2, 3, 4))):
        at_s += dice.uniform(0, dice.choice((1, 6, 12)))
        kind = dice.choice([*Kind, *[Kind.LINKS] * 5])
        seconds = 0.0 if kind in INSTANT else dice.uniform(0.5, dice.choice((8, LONGEST_S)))
        if kind is Kind.LINKS:
            faults.append(Fault(kind, at_s, seconds, links=_choose_links(dice, size)))
        else:
            faults.append(Fault(kind, at_s, seconds, _choose_servers(dice, size)))
    return faults


def _choose_servers(dice: random.Random, size: int) -> tuple[int, ...]:
    count = dice.choice((1, 1, 1, dice.randint(1, size), size))
    return tuple(sorted(dice.sample(range(size), count)))


def _choose_links(dice: random.Random, size: int) -> tuple[tuple[int, int], ...]:
    everyone = tuple(range(size))
    if dice.random() < 0.5:
        group = tuple(dice.sample(everyone, dice.randint(1, size // 2)))
        links = link_groups(group, tuple(one for one in everyone if one not in group))
        return (
            links
            if dice.random() < 0.7
            else tuple(one for one in links if (one[0] in group) == (group[0] % 2 == 0))
        )
    links = link_groups(everyone, everyone)
    chosen = dice.sample(links, dice.randint(1, dice.choice((2, len(links)))))
    if dice.random() < 0.5:
        chosen += [(target, source) for source, target in chosen]
    return tuple(sorted(set(chosen)))
