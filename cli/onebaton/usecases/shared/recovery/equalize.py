"""The part of ``recover`` that makes the servers' databases equal."""

import itertools
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core.config.inventory import covers
from onebaton.core.errors import InterruptedRunError, OnebatonError, StepFailedError, UsageError
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.world import Comparison, Member, World
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.core.util.signals import as_one_step
from onebaton.core.views import StepRow
from onebaton.upgrade.rollout.observed import parked
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import Change
from onebaton.usecases.shared.recovery.recount import recount
from onebaton.zone.divergence.findings import describe_data
from onebaton.zone.divergence.model import LOG, Cause, Difference, Examination, Row, Settled
from onebaton.zone.divergence.repair import Decision, RowWriter, list_replaced
from onebaton.zone.divergence.wording import describe_all

STEP_ID = "rows:repair"
#: In the state, for the versions that were replaced.
SAVED = "replaced-rows"
#: A row is given up if it still differs after so many repairs.
MAX_REPAIRS = 3
#: ``oned`` keeps these tables in memory.
_READ_AT_START = ("acl", "system_attributes", "zone_pool")
#: One answer settles all rows with these causes.
_PROPOSED = (Cause.SKIPPED, Cause.UNEXPLAINED)
_UNREAD = "its database cannot be read"


@dataclass(frozen=True, slots=True)
class Choice:
    """A value of ``--use-row``."""

    rows: str
    source: str


def parse_choices(words: Sequence[str], world: World) -> list[Choice]:
    sources = [*(member.host.name for member in world.members), LOG]
    choices = [Choice(*word.rpartition("@")[::2]) for word in words]
    for word, choice in zip(words, choices, strict=True):
        if not choice.rows or choice.source not in sources:
            raise UsageError(
                f"--use-row: {word!r} is not a row, an @, and the source of its version",
                resolution=f"Write it as in vm_pool:12@{sources[0]}. The sources are "
                f"{', '.join(sources)}.",
            )
    return choices


@dataclass
class Equalizer:
    """Compares and repairs until only questions are left.

    :ivar notes: for the report.
    :ivar failure: what is left to the operator.
    """

    change: Change
    world: World
    choices: Sequence[Choice]
    notes: list[str] = field(default_factory=list)
    failure: OnebatonError | None = None
    _repairs: Counter[Row] = field(default_factory=Counter)
    _settled: set[Row] = field(default_factory=set)
    _recounted: set[Row] = field(default_factory=set)
    _uncompared: dict[str, str] = field(default_factory=dict)
    _unclear: set[Row] = field(default_factory=set)
    _is_declined: bool = False

    def run(self) -> None:
        context, leader = self.change.context, leader_of(self.world).host.name
        started_at, begin = context.clock.now(), context.clock.monotonic()
        found = self._examine(None)
        for number in itertools.count(1):
            if leader not in found.marks:
                problem = found.unsure.get(leader, "its database does not answer")
                unread = [*describe_data(leader, Comparison(problem=problem))]
                refuse_if_any(self.world.zone.name, unread, retry_command=self._command)
            if decisions := [*self._decide(found.differences)]:
                self._write(decisions, found.index, f"{SAVED}/{self.change.run}-{number}.sql")
            elif not self._recount(found.differences):
                break
            found = self._examine(found)
        self.change.lock.require()
        cleared = context.divergence.clear_marks()
        if self._repairs or cleared:
            repaired = self._settled - {difference.row for difference in found.differences}
            proved = f"{plural(len(repaired), 'row')} repaired"
            took_s, what = context.clock.monotonic() - begin, "make the servers' databases equal"
            self.change.recorder.steps.append(
                StepRow(STEP_ID, what, started_at, took_s, "done", proved)
            )
        self._conclude(found)

    def _examine(self, earlier: Examination | None) -> Examination:
        """An unclear row stays so, although the repair of other rows removes the doubt's reason."""
        settled = Settled(frozenset(self._settled), frozenset(self._recounted))
        found = self.change.context.divergence.examine(self.world, settled, earlier)
        self._unclear |= {one.row for one in found.differences if one.cause is Cause.UNCLEAR}
        differences = (
            replace(one, cause=Cause.UNCLEAR) if one.row in self._unclear else one
            for one in found.differences
        )
        return replace(found, differences=(*differences,))

    @property
    def _command(self) -> str:
        return self.change.resume_command

    def require_all_compared(self) -> None:
        members = [m for m in self.world.members if m.host.name in self._uncompared]
        if members:
            raise StepFailedError(
                f"{', '.join(self._uncompared)} could not be compared, and may lack writes",
                details=[f"{name}: {why}" for name, why in self._uncompared.items()],
                resolution=f"Everything else is recovered. {_advise_start(members[0])} Then run: "
                + self._command,
            )

    def _decide(self, differences: Sequence[Difference]) -> Iterator[Decision]:
        """Nothing is replaced unasked: an edit by hand looks like the effect of a skipped write."""
        proposed = []
        for difference in differences:
            if self._repairs[difference.row] >= MAX_REPAIRS or difference.cause is Cause.UNCOUNTED:
                continue
            if (choice := self._find_choice(difference)) is not None:
                yield difference, difference.sources[choice.source]
            elif difference.cause in _PROPOSED:
                proposed.append(difference)
        if proposed and self._is_agreed(proposed):
            yield from ((difference, difference.proposed) for difference in proposed)

    def _recount(self, differences: Sequence[Difference]) -> bool:
        """Check the counts once the servers agree; returns whether that has removed a doubt."""
        if not differences or any(one.cause is not Cause.UNCOUNTED for one in differences):
            return False
        self.change.lock.require()
        try:
            self.notes += recount(self.change.context, self.world, self._command)
        except OnebatonError as error:
            # Only a row's own name accepts that, and no pattern.
            if not {str(one.row) for one in differences} <= {one.rows for one in self.choices}:
                leader = leader_of(self.world).host.name
                rows = (shlex.quote(f"{one.row}@{leader}") for one in differences)
                keep = " ".join(f"--use-row {row}" for row in rows)
                error.resolution = f"{error.resolution}\nTo accept it as it is, add: {keep}"
                self.failure = error
                return False
            self.notes.append(f"accepted as it is: {error.message}")
        self._recounted |= {difference.row for difference in differences}
        return True

    def _find_choice(self, difference: Difference) -> Choice | None:
        usable = (choice for choice in self.choices if choice.source in difference.sources)
        return next((choice for choice in usable if covers(choice.rows, str(difference.row))), None)

    def _is_agreed(self, proposed: Sequence[Difference]) -> bool:
        if self._is_declined:
            return False
        context = self.change.context
        for text in describe_all(proposed):
            context.reporter.note(text)
        try:
            context.confirm(
                f"give all servers the proposed version of {plural(len(proposed), 'row')}", ""
            )
        except (UsageError, InterruptedRunError):
            self._is_declined = True
        return not self._is_declined

    def _write(self, decisions: Sequence[Decision], index: int, key: str) -> None:
        context, leader = self.change.context, leader_of(self.world)
        self.change.lock.require()
        context.store.write(key, list_replaced(decisions).encode())
        self.notes.append(f"the replaced versions are saved in {context.config.state}/{key}")
        self._repairs.update(difference.row for difference, _ in decisions)
        execute = partial(context.execute_sql, leader.server.endpoint)
        with as_one_step(context.reporter.warn), context.databases.open_log(leader.host) as log:
            self._settled |= RowWriter(log, execute, index, context.reporter).write(decisions)
        if cached := {one.row.table for one, _ in decisions}.intersection(_READ_AT_START):
            self.notes.append(
                f"oned keeps {', '.join(sorted(cached))} in memory: restart opennebula.service on "
                "one server after another"
            )

    def _conclude(self, found: Examination) -> None:
        for member in self.world.members:
            name = member.host.name
            if problem := found.unsure.get(
                name, "" if name in found.marks else member.problem or _UNREAD
            ):
                self._uncompared[name] = problem
        left = found.differences
        if self.failure is not None:
            return
        if stuck := [one for one in left if self._repairs[one.row] >= MAX_REPAIRS]:
            self.failure = self._explain_stuck(stuck)
        elif left:
            self.failure = self._explain_questions(left)
        elif found.odd_tables:
            servers = sorted(frozenset[str]().union(*found.odd_tables.values()))
            self.failure = StepFailedError(
                f"tables of {', '.join(servers)} differ from the leader's, and have no common key",
                details=[name_some(sorted(found.odd_tables), 10)],
                resolution="OpenNebula does not create such tables. Save what you need of them, "
                f"and drop them on all servers. Then run: {self._command}",
            )

    def _explain_questions(self, differences: Sequence[Difference]) -> OnebatonError:
        left = [one for one in differences if one.cause is not Cause.UNCOUNTED]
        leader = leader_of(self.world).host.name
        choose = f"{self._command} --use-row {shlex.quote(f'{left[0].row}@{leader}')}"
        resolution = (
            f"Choose a version for each row, by its server or by `{LOG}`; `*` matches several "
            f"rows. For instance: `{choose}`."
        )
        if all(difference.cause in _PROPOSED for difference in left):
            resolution = (
                f"To give all servers the proposed versions: `{self._command} --yes`. To choose "
                "others, see --use-row."
            )
        return StepFailedError(
            f"the servers' data need your decision in {plural(len(left), 'row')}",
            details=describe_all(left),
            resolution=resolution,
        )

    def _explain_stuck(self, stuck: Sequence[Difference]) -> OnebatonError:
        return StepFailedError(
            f"{plural(len(stuck), 'row')} could not be repaired",
            details=describe_all(stuck),
            resolution="If another object has the same name, rename that one. If users change such "
            f"objects all the time, wait for a quieter moment. Then run: {self._command}",
        )


def _advise_start(member: Member) -> str:
    name = member.host.name
    if parked(member):
        return f"Bring {name} back: `onebaton unpark {name}`."
    if_lost = f" If it is lost: `onebaton replace {name}`." if member.node else ""
    return f"Check that {name} and its MariaDB run.{if_lost}"
