"""Turns the outcomes of both releases into effects: one for each cause, with its objects."""

import hashlib
import re
import tomllib
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from onebaton.core.series.catalogue import is_older_series, list_series
from onebaton.core.series.model import Harmless
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.core.views import EffectRow
from onebaton.upgrade.trials.actions import Action, Outcome
from onebaton.upgrade.trials.differences import Difference, list_differences
from onebaton.upgrade.trials.model import POOLS, Sample

#: How many objects and reasons are named, and how much of a value or an error is shown.
NAMED, SHOWN_VALUE, SHOWN_ERROR = 3, 80, 240
#: A value is not shown if its path or its text has one of these: users keep secrets there.
_PRIVATE = re.compile(r"CONTEXT|USER_TEMPLATE|RAW|invalid|PASS|SECRET|TOKEN|KEY", re.IGNORECASE)
_REMEDY = "Set the former value in configuration.directory, or in the objects themselves."
_UPDATE_REMEDY = "Update one of them in a clone (docs/clones.md), and check the attribute's value."
_FAILURE_REMEDY = "Correct these objects or the configuration, so that both releases accept them."


@dataclass(frozen=True, slots=True)
class Known:
    """Words for a difference. It ``explains`` others of the same object, which are left out."""

    id: str
    paths: Sequence[str]
    effect: str
    remedy: str
    explains: Sequence[str] = ()


_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
_HARMLESS = tuple(Harmless(**entry) for entry in _TABLE["harmless"])
KNOWN = tuple(Known(**entry) for entry in _TABLE["known"])


@dataclass(frozen=True, slots=True)
class _Cause:
    """Two are equal if their ids are; the texts are those of the first object that had it."""

    id: str
    effect: str = field(compare=False)
    example: str = field(compare=False)
    remedy: str = field(compare=False, default="")
    is_failure: bool = field(compare=False, default=False)


class Effects:
    """Collects the trials. It keeps no outcome, so its memory does not grow with their size."""

    def __init__(self, harmless: Sequence[Harmless]) -> None:
        self._harmless = harmless
        self._found: dict[_Cause, dict[Sample, None]] = {}
        self._failed_before: dict[_Cause, dict[Sample, None]] = {}

    def add(self, action: Action, sample: Sample, old: Outcome, new: Outcome) -> None:
        if old.error:
            cause = _explain_failure(action, old.error)
            self._failed_before.setdefault(cause, {})[sample] = None
            return
        if new.error:
            causes = [_explain_failure(action, new.error)]
        else:
            every, is_new = list_differences(old.results, new.results), action.creates_objects
            causes = _explain(
                [d for d in every if not is_harmless(self._harmless, d, is_new=is_new)]
            )
        for cause in causes:
            self._found.setdefault(cause, {})[sample] = None

    def list_rows(self) -> tuple[EffectRow, ...]:
        """Failures first, then by the number of objects."""
        rows = [
            EffectRow(
                id=f"workload:{cause.id}",
                what=f"{count_samples(samples)} would {cause.effect}",
                evidence=f"{name_samples(samples)} ({cause.example})",
                remedy=cause.remedy,
                count=sum(sample.count for sample in samples),
                is_failure=cause.is_failure,
            )
            for cause, samples in self._found.items()
        ]
        return tuple(sorted(rows, key=lambda row: (not row.is_failure, -row.count, row.id)))

    def list_not_covered(self) -> tuple[str, ...]:
        return tuple(
            f"{count_samples(samples)} would {cause.effect} on the old release too: "
            f"{name_samples(samples)} ({cause.example})"
            for cause, samples in self._failed_before.items()
        )


def _explain_failure(action: Action, error: str) -> _Cause:
    """Errors that differ only in numbers, times and quoted names have one cause."""
    text = " ".join(re.sub(r"^\w{3} \w{3} [ \d:]+ \d{4}: |\[one\.[\w.]+\]", "", error).split())
    general = re.sub(r"\d+|'[^']*'|\"[^\"]*\"|\b[Rr]ole \S+", "", text)
    digest = hashlib.sha256(general.encode()).hexdigest()[:6]
    example = shorten(text, SHOWN_ERROR).removesuffix(".")
    return _Cause(f"{action.name}-{digest}", action.failure, example, _FAILURE_REMEDY, True)


def list_harmless(old_release: str) -> list[Harmless]:
    """A series' entries must not hide what a later series does to a zone that has it already."""
    later = (series for series in list_series() if is_older_series(old_release, series.name))
    return [*_HARMLESS, *(entry for series in later for entry in series.harmless)]


def is_harmless(
    entries: Iterable[Harmless], difference: Difference, *, is_new: bool, call: str = ""
) -> bool:
    old, new = difference.old or "", difference.new or ""
    return any(
        (is_new or not entry.new_only)
        and fnmatchcase(call, entry.call)
        and _matches(difference.path, entry.paths)
        and fnmatchcase(old, entry.old)
        and fnmatchcase(new, entry.new)
        and re.sub(entry.ignoring, "", old) == re.sub(entry.ignoring, "", new)
        for entry in entries
    )


def _explain(left: Sequence[Difference]) -> list[_Cause]:
    causes = []
    for known in KNOWN:
        if own := [one for one in left if _matches(one.path, known.paths)]:
            causes.append(_Cause(known.id, known.effect, show_difference(own[0]), known.remedy))
            left = [one for one in left if not _matches(one.path, [*known.paths, *known.explains])]
    return [*causes, *map(_explain_unknown, left)]


def _explain_unknown(difference: Difference) -> _Cause:
    path = difference.path.removeprefix("definition/")
    if path.startswith("update/") and difference.old is None:
        effect = f"get another {path.removeprefix('update/')} at the next update"
        return _Cause(path, effect, "also if that update changes nothing", _UPDATE_REMEDY)
    verb = "get" if difference.old is None else "lose" if difference.new is None else "get another"
    return _Cause(path, f"{verb} {path}", show_difference(difference), _REMEDY)


def _matches(path: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(path, pattern) for pattern in patterns)


def show_difference(difference: Difference) -> str:
    if _PRIVATE.search(f"{difference.path} {difference.old} {difference.new}"):
        return "the values are not shown"
    values = (difference.old, difference.new)
    return " → ".join("not set" if one is None else shorten(one, SHOWN_VALUE) for one in values)


def shorten(text: str, length: int) -> str:
    text = " ".join(text.split()) or "empty"
    return text if len(text) <= length else f"{text[: length - 1]}…"


def count_objects(samples: Iterable[Sample]) -> Counter[str]:
    counts = Counter[str]()
    for sample in _sort_by_pool(samples):
        counts[sample.pool.noun] += sample.count
    return counts


def count_samples(samples: Iterable[Sample]) -> str:
    *first, last = (plural(count, noun) for noun, count in count_objects(samples).items())
    return f"{', '.join(first)} and {last}" if first else last


def name_samples(samples: Iterable[Sample]) -> str:
    """One object of each sample comes before the second of any."""
    samples = _sort_by_pool(samples)
    names = [s.names[place] for place in range(NAMED) for s in samples if place < len(s.names)]
    return name_some(names, NAMED, total=sum(sample.count for sample in samples))


def _sort_by_pool(samples: Iterable[Sample]) -> list[Sample]:
    """Existing VMs matter most, so they come first in whichever order the trials ran."""
    return sorted(samples, key=lambda sample: POOLS.index(sample.pool))
