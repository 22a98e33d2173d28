"""Reads the output of ``onedb upgrade`` and ``onedb fsck``."""

import re
from collections.abc import Iterable
from itertools import dropwhile, takewhile

from onebaton.core.model.cutover import OnedbRun

_RAN = re.compile(r"> Running migrator \S*/((?:shared|local)/\S+)")
#: What every upgrade prints.
_ROUTINE = re.compile(
    r"Version read:|(Shared|Local) tables |>>> Running |> Running migrator |> Done in |Total time:"
    r"|Database (migrated from|already uses|schema is up to date)"
)
_TOTAL = re.compile(r"Total errors found: (\d+)")
_COLOUR = re.compile(r"\x1b\[[\d;]*m")


def list_migrators(upgrade: OnedbRun) -> tuple[str, ...]:
    return tuple(found[1] for line in upgrade.lines if (found := _RAN.search(line)))


def list_warnings(upgrade: OnedbRun) -> tuple[str, ...]:
    """All lines that the migrators printed themselves."""
    return tuple(line for line in _clean(upgrade.lines) if not _ROUTINE.match(line))


def count_errors(fsck: OnedbRun) -> int | None:
    """Count the errors of ``onedb fsck``.

    ``None`` if the check did not finish. From 7.2 on, status 1 means that it found errors.
    """
    totals = [int(found[1]) for line in fsck.lines if (found := _TOTAL.search(line))]
    return totals[-1] if totals and fsck.status in (0, 1) else None


def list_findings(fsck: OnedbRun) -> tuple[str, ...]:
    lines = dropwhile(lambda line: not line.startswith("> Running fsck"), _clean(fsck.lines))
    return tuple(takewhile(lambda line: not _TOTAL.match(line), lines))[1:]


def _clean(lines: Iterable[str]) -> Iterable[str]:
    return filter(None, (" ".join(_COLOUR.sub("", line).split()) for line in lines))
