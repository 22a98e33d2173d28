"""What the world does not show of a staged rollout: hooks that ran, soaks and approvals."""

from dataclasses import dataclass, replace

from onebaton.config.schema import Stage, StagesConfig
from onebaton.ports import Store
from onebaton.state.store import Note


@dataclass(frozen=True, slots=True)
class Entered:
    """A stage that was begun, with the ids of all steps that were left then."""

    stage: Stage
    at: float
    steps: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Soak:
    """A time after a stage in which the zone is watched.

    :param since: seconds since the epoch.
    :param leader: name of the server that led then.
    """

    stage: Stage
    since: float
    leader: str
    term: int


@dataclass(frozen=True, slots=True)
class Waiting:
    """A rollout that waits for an approval before a stage.

    :param run: id of the first run that stopped there.
    :param steps: ids of all steps that are left.
    :param again: the command that goes on.
    """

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
    """How far the rollout to one image has come.

    :param digest: of the image.
    :param ended: stages that are over, including the hooks after them.
    :param soaked: stages after which the zone was watched for long enough.
    :param approval: of the next stage.
    """

    digest: str
    entered: tuple[Entered, ...] = ()
    ended: tuple[Stage, ...] = ()
    soaked: tuple[Stage, ...] = ()
    soak: Soak | None = None
    waiting: Waiting | None = None
    approval: Approval | None = None

    def has_entered(self, stage: Stage) -> bool:
        return any(one.stage == stage for one in self.entered)

    def goes_on(self, stage: Stage, steps: tuple[str, ...]) -> bool:
        """Whether the stage was begun, and all steps left now were already planned then."""
        return any(one.stage == stage and {*steps} <= {*one.steps} for one in self.entered)

    def entering(self, stage: Stage, at: float, steps: tuple[str, ...]) -> "Progress":
        """The progress once this stage is begun, which uses up the approval."""
        others = tuple(one for one in self.entered if one.stage != stage)
        return replace(
            self,
            entered=(*others, Entered(stage, at, steps)),
            ended=tuple(one for one in self.ended if one != stage),
            soaked=tuple(one for one in self.soaked if one != stage),
            soak=None,
            waiting=None,
            approval=None,
        )


def is_unfinished(progress: Progress | None, digest: str, settings: StagesConfig) -> bool:
    """Whether a hook or a soak is still due, even if no step is left."""
    if progress is None or progress.digest != digest or not progress.entered:
        return False
    last = progress.entered[-1].stage
    return any(one.stage not in progress.ended for one in progress.entered) or (
        last in settings.soak_s and last not in progress.soaked
    )


def progress_of(store: Store) -> Note[Progress]:
    return Note(
        store,
        Progress,
        key="stages.json",
        about="the note of the stages of the rollout that is under way",
        resolution="The file can be removed: what was approved has to be approved again then, and "
        "hooks of the stage under way run again.",
    )
