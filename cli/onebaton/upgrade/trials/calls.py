"""Calls one method of the API in a sandbox, as ``calls.toml`` describes it, and undoes the call."""

import re
import time
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path

from onebaton.upgrade.trials.changes import parse_body
from onebaton.upgrade.trials.machines import name_state
from onebaton.upgrade.trials.model import Change, Cloud, RowKey, TrialError

#: For the simulated drivers.
SETTLE_S = 5.0
#: A method may answer before its work has begun. If it has changed nothing by then, it never will.
BEGIN_S = 0.3
#: ``$KIND`` or ``$KIND:PATH``
_PLACEHOLDER = re.compile(r"\$([a-z]+)(?::([A-Z_/]+))?")
_VMS_AT_REST = r"RUNNING|POWEROFF|SUSPENDED|STOPPED|UNDEPLOYED|HOLD|PENDING|DONE|UNKNOWN|\w*FAILURE"
#: By table: the states in which an object waits for its driver.
_BUSY = {"image_pool": ("4", "6", "7", "9", "10"), "network_pool": ("2", "3")}


class NoResultError(TrialError):
    """A call has not ended, or has crashed OpenNebula."""


@dataclass(frozen=True, slots=True)
class Call:
    """``name`` is a method without ``one.``, and perhaps a word for one of its variants."""

    name: str
    arguments: Sequence[object]
    after: Sequence[str] = ()

    @property
    def method(self) -> str:
        return self.name.split()[0]

    @property
    def kind(self) -> str:
        return self.name.partition(".")[0]

    @property
    def preparations(self) -> Iterator["Call"]:
        for name in self.after:
            (call,) = list_calls(name if "." in name else f"{self.kind}.{name}")
            yield from (*call.preparations, call)

    @property
    def needed_kinds(self) -> set[str]:
        """The kinds of objects that a cloud must have for this call."""
        kinds = {
            call.kind if kind == "self" else kind
            for call in (*self.preparations, self)
            for kind, _ in _PLACEHOLDER.findall(str(call.arguments))
        }
        return kinds - {"new", "unique"}


@dataclass(frozen=True, slots=True)
class Result:
    """``refusal`` is that of the call, or of one that prepares it."""

    answer: object = None
    changes: Mapping[RowKey, Change] = field(default_factory=dict)
    refusal: TrialError | None = None


_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
_CALLS = [
    Call(f"{kind}.{name}", **entry) if isinstance(entry, dict) else Call(f"{kind}.{name}", entry)
    for kind, entries in _TABLE["kinds"].items()
    for name, entry in entries.items()
]


def changes_objects(method: str) -> bool:
    return not any(fnmatchcase(method, pattern) for pattern in _TABLE["not_called"])


def list_calls(name: str) -> list[Call]:
    """The calls of a method, or the one with this name. There is none for an unknown method."""
    if own := [call for call in _CALLS if name in (call.name, call.method)]:
        return own
    general = f"any.{name.partition('.')[2]}"
    return [replace(call, name=name) for call in _CALLS if call.name == general]


@dataclass
class Caller:
    """Makes one call with its preparations.

    :param subjects: the id of the cloud's object of each kind.
    :param first_id: new objects get the ids above it.
    :param quiet_s: how long nothing must have changed before a call counts as complete.
    """

    cloud: Cloud
    subjects: Mapping[str, int]
    user: str
    first_id: int
    quiet_s: float
    _answers: list[object] = field(default_factory=list)

    def run(self, call: Call) -> Result:
        counters = f"UPDATE pool_control SET last_oid = {self.first_id}"  # noqa: S608 - a number
        try:
            self.cloud.call("system.sql", counters, False)
            prepared: Mapping[RowKey, Change] = {}
            for preparation in call.preparations:
                prepared = self._make(preparation, prepared)
            changes = _subtract(self._make(call, prepared), prepared)
            result = Result(self._answers[-1], changes)
        except TrialError as refusal:
            result = Result(refusal=refusal)
        self.cloud.journal.undo()
        if not self.cloud.is_running():
            self.cloud.start()
            return Result(refusal=NoResultError("OpenNebula has crashed"))
        return result

    def _make(self, call: Call, before: Mapping[RowKey, Change]) -> Mapping[RowKey, Change]:
        arguments = [self._fill(argument, call.kind) for argument in call.arguments]
        self._answers.append(self.cloud.call(call.method, *arguments, user=self.user))
        began, factor = time.monotonic(), self.cloud.deadline_factor
        changes = self.cloud.journal.read()
        while (waited_s := time.monotonic() - began) < SETTLE_S * factor:
            time.sleep(self.quiet_s)
            earlier, changes = changes, self.cloud.journal.read()
            has_begun = changes != before or waited_s > BEGIN_S * factor
            if has_begun and changes == earlier and not _is_busy(changes):
                return changes
        raise NoResultError(f"one.{call.method} did not end")

    def _fill(self, argument: object, own_kind: str) -> object:
        def look_up(found: re.Match[str]) -> str:
            if found[1] == "new":
                return str(self._answers[0])
            if found[1] == "unique":
                return f"{self.first_id:08d}"
            kind = own_kind if found[1] == "self" else found[1]
            if found[2] is None:
                return str(self.subjects[kind])
            if not (elements := self.cloud.read(kind, self.subjects[kind]).findall(found[2])):
                raise TrialError(f"the {kind} has no {found[2]}")
            return elements[-1].text or ""

        if not isinstance(argument, str):
            return argument
        text = _PLACEHOLDER.sub(look_up, argument)
        return int(text) if _PLACEHOLDER.fullmatch(argument) and text.isdigit() else text


def _is_busy(changes: Mapping[RowKey, Change]) -> bool:
    for (table, _), change in changes.items():
        if table == "vm_pool" and change.after:
            if not re.fullmatch(_VMS_AT_REST, name_state(parse_body(change.after))):
                return True
        elif table in _BUSY and parse_body(change.after).findtext("STATE") in _BUSY[table]:
            return True
    return False


def _subtract(
    changes: Mapping[RowKey, Change], earlier: Mapping[RowKey, Change]
) -> dict[RowKey, Change]:
    """Return what has changed since ``earlier``. Both are relative to the same state."""
    since = {row: Change(change.after, change.before) for row, change in earlier.items()}
    for row, change in changes.items():
        since[row] = Change(since[row].before, change.after) if row in since else change
    return {row: change for row, change in since.items() if change.before != change.after}
