"""What a run records for later runs, because the zone does not show it."""

from dataclasses import dataclass

from onebaton.model import CutoverRecord, SshTarget
from onebaton.options import MACHINES
from onebaton.ports import Store
from onebaton.rollout import progress
from onebaton.rollout.progress import PendingChanges, RolloutRecord, SwitchoverRecord
from onebaton.rollout.situation import Replacement
from onebaton.rollout.stage_progress import Progress, progress_of
from onebaton.state.journal import current_step
from onebaton.state.lock import holder
from onebaton.state.store import Note


@dataclass(slots=True)
class Notes:
    """The notes of one zone.

    :param machines: its machines as they were last seen from this one.
    """

    store: Store
    rollout: Note[RolloutRecord]
    stages: Note[Progress]
    cutover: Note[CutoverRecord]
    replacement: Note[Replacement]
    switchover: Note[SwitchoverRecord]
    machines: Note[tuple[SshTarget, ...]]

    def forget_rollout(self) -> None:
        self.rollout.forget()
        self.stages.forget()

    def forget_changes(self) -> None:
        """Remove the notes of all changes that were begun in a generation that is gone."""
        self.forget_rollout()
        self.replacement.forget()
        self.switchover.forget()
        self.cutover.forget()

    def read_pending(self) -> PendingChanges:
        """The unfinished changes, and the run that holds the lock."""
        owner, run = holder(self.store), ""
        if owner is not None:
            step = current_step(self.store, since=owner.at)
            run = f"{owner}, at the step: {step}" if step else str(owner)
            if not owner.is_here:
                run += "; if it died there, the same command with --break-lock resumes it"
        return PendingChanges(
            self.rollout.load(), self.replacement.load(), run, self.switchover.load()
        )


def open_notes(store: Store, local: Store) -> Notes:
    machines = Note(
        local,
        tuple[SshTarget, ...],
        key=MACHINES,
        about="the list of machines seen last",
        resolution="Remove it: the next command writes it again.",
    )
    rollout, cutover = progress.rollout_note(store), progress.cutover_note(store)
    replacement, switchover = progress.replacement_note(store), progress.switchover_note(store)
    return Notes(store, rollout, progress_of(store), cutover, replacement, switchover, machines)
