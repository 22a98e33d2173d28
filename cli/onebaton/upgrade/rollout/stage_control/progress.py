"""The state of a staged rollout that cannot be observed: completed hooks, soaks, approvals."""

from dataclasses import dataclass, replace

from onebaton.core.config.schema import Stage, StagesConfig


@dataclass(frozen=True, slots=True)
class Entered:
    """A stage that was begun, with the ids of all steps that were left then."""

    stage: Stage
    at: float
    steps: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Soak:
    """A period of health checks after a stage, with its start time, leader and term."""

    stage: Stage
    since: float
    leader: str
    term: int


@dataclass(frozen=True, slots=True)
class Waiting:
    """A pending approval of ``steps``, first asked for by ``run``; ``again`` resumes the run."""

    stage: Stage
    run: str
    since: float
    steps: tuple[str, ...]
    again: str


@dataclass(frozen=True, slots=True)
class Approval:
    """The approval of a stage, valid only for exactly these steps."""

    stage: Stage
    by: str
    at: float
    run: str
    steps: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Progress:
    """The progress of the rollout to the build ``digest``; a stage has ``ended`` after its hook."""

    digest: str
    entered: tuple[Entered, ...] = ()
    ended: tuple[Stage, ...] = ()
    soaked: tuple[Stage, ...] = ()
    soak: Soak | None = None
    waiting: Waiting | None = None
    approval: Approval | None = None

    def has_entered(self, stage: Stage) -> bool:
        return any(entry.stage == stage for entry in self.entered)

    def is_resuming(self, stage: Stage, steps: tuple[str, ...]) -> bool:
        """Whether the stage was begun, and all steps left now were already planned then."""
        return any(entry.stage == stage and {*steps} <= {*entry.steps} for entry in self.entered)

    def entering(self, stage: Stage, at: float, steps: tuple[str, ...]) -> "Progress":
        """The progress once this stage is begun, which uses up the approval."""
        others = tuple(other for other in self.entered if other.stage != stage)
        return replace(
            self,
            entered=(*others, Entered(stage, at, steps)),
            ended=tuple(other for other in self.ended if other != stage),
            soaked=tuple(other for other in self.soaked if other != stage),
            soak=None,
            waiting=None,
            approval=None,
        )


def is_unfinished(progress: Progress | None, digest: str, settings: StagesConfig) -> bool:
    """Whether a hook or a soak is still due, even if no step is left."""
    if progress is None or progress.digest != digest or not progress.entered:
        return False
    last = progress.entered[-1].stage
    return any(entry.stage not in progress.ended for entry in progress.entered) or (
        last in settings.soak_s and last not in progress.soaked
    )
