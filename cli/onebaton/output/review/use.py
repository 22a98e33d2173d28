"""A plan is used by one run and its resumptions. That is recorded under the plan's digest."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import ClassVar, Generic, Literal

from pydantic import ConfigDict
from pydantic.dataclasses import dataclass as strict_dataclass

from onebaton.core.errors import RefusedError
from onebaton.core.ports import Clock, Store
from onebaton.core.state.store import read_json
from onebaton.core.templates import moment
from onebaton.maintenance.hypervisors.step import hosts_in
from onebaton.output.review.artefact import (
    AnyArtefact,
    HostsArtefact,
    RollbackArtefact,
    WrittenPlan,
)
from onebaton.output.review.plan_file import PlanFile
from onebaton.output.review.settings import changed_settings


@dataclass(frozen=True, slots=True)
class Deviation:
    what: str
    planned: str
    now: str

    def __str__(self) -> str:
        return f"{self.what}: planned {self.planned}; now {self.now}"


def changed_setup(
    artefact: WrittenPlan, onebaton: str, settings: Mapping[str, str]
) -> Iterator[Deviation]:
    if onebaton != artefact.onebaton:
        yield Deviation("onebaton", artefact.onebaton, onebaton)
    if changed := changed_settings(artefact.settings, settings):
        yield Deviation("configuration", "as it was", f"other values of {', '.join(changed)}")


@strict_dataclass(frozen=True, slots=True, config=ConfigDict(strict=True, extra="forbid"))
class Use:
    """The rollout that uses a plan, as it is stored.

    :param run: id of its first run.
    :param ended_at: while it is ``None``, the same plan may resume.
    :param state: lineage and serial of Terraform's state as the rollout left it, to spot changes.
    :param changing: a step that changes Terraform's state was under way.
    """

    format: Literal[1]
    digest: str
    run: str
    began_at: float
    ended_at: float | None
    state: tuple[str, int] | None
    changing: bool


def _to_json(use: Use) -> bytes:
    return json.dumps(asdict(use), indent=1).encode() + b"\n"


@dataclass
class SingleUse(Generic[AnyArtefact]):
    """``_plan_command`` is the command that creates a new plan, for messages."""

    #: What else to do about a plan that has become stale after its first step.
    alternative: ClassVar[str] = ""

    _file: PlanFile[AnyArtefact]
    _store: Store
    _clock: Clock
    _plan_command: str
    _use: Use | None = field(default=None, init=False)

    @property
    def _key(self) -> str:
        return f"plans/{self._file.digest.removeprefix('sha256:')}.json"

    def _load_use(self) -> list[Deviation]:
        """Refuse a plan that was applied; return the deviation of one that has expired."""
        content, use = self._store.read(self._key), None
        if content is not None:
            use = self._use = read_json(
                content,
                Use,
                what=f"the record of a plan's use ({self._key} under `state`)",
                resolution="Restore it from a copy, or create a new plan.",
            )
        if use is not None and use.ended_at is not None:
            raise RefusedError(
                "the plan was already applied",
                details=[f"by the run {use.run}, which ended at {moment(use.ended_at)} UTC"],
                resolution=f"Create a new plan: {self._plan_command}",
            )
        if use is None and self._clock.now() >= self._file.artefact.expires_at:
            until = f"to begin before {moment(self._file.artefact.expires_at)} UTC"
            return [Deviation("time", until, "the plan is expired")]
        return []

    def _read_state(self) -> tuple[str, int] | None:
        """Terraform's, if the plan depends on it."""
        return None

    def take(self, run: str) -> None:
        """Record that this run uses the plan, unless it resumes; refuse if another does."""
        if self._use is not None:
            return
        use = Use(
            1, self._file.digest, run, self._clock.now(), None, self._read_state(), changing=False
        )
        if not self._store.create(self._key, _to_json(use)):
            raise RefusedError(
                "another run has just begun to apply this plan",
                resolution="Wait until it ends; `onebaton status` shows the zone.",
            )
        self._use = use

    def finished(self) -> None:
        if self._use is not None:
            self._save(replace(self._use, changing=False, ended_at=self._clock.now()))

    def _save(self, use: Use) -> None:
        self._use = use
        self._store.write(self._key, _to_json(use))

    def _refuse(self, found: Sequence[Deviation]) -> None:
        if not found:
            return
        inputs = "one input" if len(found) == 1 else f"{len(found)} inputs"
        resolution = (
            f"Nothing was changed. Create a new plan and have it reviewed: {self._plan_command}"
        )
        if self._use is not None:
            resolution = (
                "Every step before this one is complete, and nothing more was done. Check the "
                "zone (`onebaton status`); then plan the rest again and have that reviewed "
                f"({self._plan_command}){self.alternative}."
            )
        raise RefusedError(
            f"the plan is stale: {inputs} changed",
            details=[str(deviation) for deviation in found],
            resolution=resolution,
        )


class HostsGuard(SingleUse[HostsArtefact]):
    """Guards ``hypervisors upgrade``: only the reviewed hosts change, with the same settings."""

    @property
    def hosts(self) -> frozenset[int]:
        return hosts_in(step.step_id for step in self._file.artefact.steps)

    def begin(self, onebaton: str, settings: Mapping[str, str]) -> None:
        self._refuse([*self._load_use(), *changed_setup(self._file.artefact, onebaton, settings)])


class RollbackGuard(SingleUse[RollbackArtefact]):
    """Guards a reviewed rollback: it is of the same cut-over, with the same settings."""

    def begin(self, onebaton: str, settings: Mapping[str, str], cutover: str | None) -> None:
        artefact = self._file.artefact
        found = [*self._load_use(), *changed_setup(artefact, onebaton, settings)]
        # The rollback removes the cut-over's record before it restores the hypervisors' drivers.
        if cutover != artefact.cutover and (cutover is not None or self._use is None):
            found.append(Deviation("cut-over", artefact.cutover, cutover or "none"))
        self._refuse(found)
