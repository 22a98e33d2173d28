"""Calls every method of the API that changes an object, on both releases, and compares them."""

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.ports import Reporter
from onebaton.core.series.model import Harmless
from onebaton.core.util.lists import grouped, name_some
from onebaton.core.views import EffectRow
from onebaton.upgrade.trials.calls import (
    Call,
    Caller,
    NoResultError,
    Result,
    changes_objects,
    list_calls,
)
from onebaton.upgrade.trials.changes import compare_changes
from onebaton.upgrade.trials.differences import Difference
from onebaton.upgrade.trials.effects import (
    NAMED,
    SHOWN_ERROR,
    is_harmless,
    shorten,
    show_difference,
)
from onebaton.upgrade.trials.model import POOLS, Cloud, RowKey, Sample, TrialError

#: The ids that each call may give out, and the samples of a kind among which one is chosen.
IDS_PER_CALL, CANDIDATES = 100, 20
#: A difference counts only if it shows again when both releases are given more time.
QUIET_S, PATIENT_S = 0.02, 0.5
#: A timer of ``oned``, such as a scheduled action, can disturb one attempt in each release.
REPETITIONS = 2
#: Many methods refuse these: oneadmin and its group, files and backups, routers' templates, and
#: VMs with incremental backups.
_SPECIAL = {
    "user": ("ID", "0"),
    "group": ("ID", "0"),
    "image": ("TYPE", "[3-6]"),
    "template": ("TEMPLATE/VROUTER", "(?i)yes"),
    "vm": ("BACKUPS/BACKUP_CONFIG/MODE", "INCREMENT"),
}
_REMEDY = (
    "Check the scripts and tools that call this method. If a new default in oned.conf causes the "
    "difference, set the former value in configuration.directory."
)


@dataclass(frozen=True, slots=True)
class _Deviation:
    """``effect`` follows "the call would".

    :param is_warning: only a client could notice it, and the cloud cannot show whether one does.
    """

    effect: str
    example: str
    is_failure: bool = False
    is_warning: bool = False


@dataclass
class MethodTrials:
    """``samples`` are those that both releases have accepted. Their VMs are running.

    :ivar removed: the methods that only the old release has.
    :ivar not_covered: why methods could not be compared.
    """

    old: Cloud
    new: Cloud
    samples: Sequence[Sample]
    reporter: Reporter
    harmless: Sequence[Harmless]
    count: int = 0
    effects: list[EffectRow] = field(default_factory=list)
    removed: list[str] = field(default_factory=list)
    not_covered: list[str] = field(default_factory=list)

    def run(self, first_id: int) -> None:
        chosen = _choose_samples(self.old, self.samples)
        subjects = {kind: sample.id for kind, sample in chosen.items()} | _find_others(self.old)
        absent = {pool.kind for pool in POOLS} - subjects.keys()
        calls = [
            call
            for call in self._list_calls()
            if call.kind not in absent and call.needed_kinds <= subjects.keys()
        ]
        for cloud in (self.old, self.new):
            cloud.journal.keep()
        ids = itertools.count(first_id, IDS_PER_CALL)
        for number, call in enumerate(calls, start=1):
            self.reporter.progress(
                f"call {number} of {len(calls)} on both releases: one.{call.name}"
            )
            self._try(call, subjects, chosen.get(call.kind), ids)
        self.count = len(calls)

    def _list_calls(self) -> Iterator[Call]:
        remaining = self.new.list_methods()
        for method in sorted(self.old.list_methods()):
            if method not in remaining:
                self.removed.append(method)
            elif changes_objects(method):
                yield from (calls := list_calls(method))
                if not calls:
                    self.not_covered.append(f"onebaton cannot call one.{method}")

    def _try(
        self, call: Call, subjects: Mapping[str, int], sample: Sample | None, ids: Iterator[int]
    ) -> None:
        """The object's owner calls. If the old release refuses that, oneadmin does."""

        def call_both(user: str, quiet_s: float) -> tuple[Result, Result]:
            caller = partial(Caller, subjects=subjects, user=user, first_id=next(ids))
            with in_background(partial(caller(self.old, quiet_s=quiet_s).run, call)) as before:
                after = caller(self.new, quiet_s=quiet_s).run(call)
            return before.result(), after

        user = sample.owner if sample is not None else ""
        old, new = call_both(user, QUIET_S)
        if old.refusal is not None and user:
            old, new = call_both(user := "", QUIET_S)
        for _ in range(REPETITIONS):
            if self._explain(call, old, new) is None:
                break
            old, new = call_both(user, PATIENT_S)
        if isinstance(old.refusal, NoResultError):
            self.not_covered.append(f"one.{call.name} on the old release: {old.refusal}")
        elif (found := self._explain(call, old, new)) is not None:
            self.effects.append(_make_row(call, sample, user, found))

    def _explain(self, call: Call, old: Result, new: Result) -> _Deviation | None:
        """A table that only the new release has holds nothing that a client knows."""
        if old.refusal is not None or new.refusal is not None:
            return _compare_refusals(old.refusal, new.refusal)
        if type(old.answer) is not type(new.answer):
            types = (type(one.answer).__name__ for one in (old, new))
            return _Deviation("answer with another type", " → ".join(types), is_warning=True)
        found = [
            (row, difference)
            for row, difference in compare_changes(old.changes, new.changes)
            if row[0] in self.old.journal.table_names
            if not is_harmless(self.harmless, difference, is_new=True, call=call.name)
        ]
        if strays := [(row, difference) for row, difference in found if row not in old.changes]:
            return _Deviation("change another object", _list_examples(strays))
        if found:
            return _Deviation("have another effect", _list_examples(found), is_warning=True)
        return None


def _compare_refusals(old: TrialError | None, new: TrialError | None) -> _Deviation | None:
    if new is None or (old is not None and old.code == new.code):
        return None
    if old is None:
        return _Deviation("fail", shorten(str(new), SHOWN_ERROR), is_failure=True)
    return _Deviation("be refused with another code", f"{old.code} → {new.code}", is_warning=True)


def _list_examples(found: Sequence[tuple[RowKey, Difference]]) -> str:
    examples = [f"{' '.join(row)}, {one.path}: {show_difference(one)}" for row, one in found]
    return name_some(examples, NAMED)


def _choose_samples(cloud: Cloud, samples: Sequence[Sample]) -> dict[str, Sample]:
    """Choose an object of each kind: if possible an ordinary user's, with many parts."""
    administrator = cloud.read("user", 0).findtext("NAME")

    def rank(sample: Sample) -> tuple[bool, bool, int]:
        element = cloud.read(sample.pool.kind, sample.id)
        path, pattern = _SPECIAL.get(sample.pool.kind, ("ID", ""))
        is_special = re.fullmatch(pattern, element.findtext(path, "-")) is not None
        return not is_special, sample.owner != administrator, len([*element.iter()])

    kinds = grouped((one.pool.kind, one) for one in samples if not one.pool.is_flow)
    return {
        kind: max(sorted(own, key=lambda one: -one.count)[:CANDIDATES], key=rank)
        for kind, own in kinds.items()
    }


def _find_others(cloud: Cloud) -> dict[str, int]:
    """The ids of the objects that calls need, and that are no samples."""
    found = {}
    for name, table, condition in (
        ("zone", "zone_pool", "TRUE"),
        ("marketapp", "marketplaceapp_pool", "TRUE"),
        ("backups", "datastore_pool", "body LIKE '%<TYPE>3</TYPE>%'"),
        ("backup", "image_pool", "body LIKE '%<TYPE>6</TYPE>%'"),
    ):
        if (number := cloud.journal.find_first(table, condition)) is not None:
            found[name] = number
    return found


def _make_row(call: Call, sample: Sample | None, user: str, found: _Deviation) -> EffectRow:
    subject = f" for the {sample.pool.noun} {sample.names[0]}" if sample is not None else ""
    return EffectRow(
        id=f"workload:one.{call.name.replace(' ', '-')}",
        what=f"the call one.{call.name} would {found.effect}",
        evidence=f"called by {user or 'oneadmin'}{subject} ({found.example})",
        remedy=_REMEDY,
        count=1,
        is_failure=found.is_failure,
        is_warning=found.is_warning,
    )
