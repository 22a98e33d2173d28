"""What a run records for later runs, because the zone does not show it."""

from dataclasses import dataclass

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.node import SshTarget
from onebaton.core.options import MACHINES
from onebaton.core.ports import Store
from onebaton.core.state.journal import current_step
from onebaton.core.state.lock import holder
from onebaton.core.state.store import Note
from onebaton.upgrade.operations.handover.model import KeptDrivers
from onebaton.upgrade.operations.record import RecoveryRecord, recovery_note
from onebaton.upgrade.rollout.desired import Replacement
from onebaton.upgrade.rollout.progress import (
    Deletion,
    PendingChanges,
    RolloutRecord,
    SwitchoverRecord,
)
from onebaton.upgrade.rollout.stage_control.progress import Progress


@dataclass(slots=True)
class Notes:
    """The notes of one zone.

    :param cutover: the last one, kept until it is rolled back. Once it has begun, the zone no
        longer shows which server led, which servers there were, and where the log ended. So each
        of these is recorded before it is lost.
    :param machines: its machines as they were last seen from this one.
    """

    store: Store
    rollout: Note[RolloutRecord]
    stages: Note[Progress]
    cutover: Note[CutoverRecord]
    replacement: Note[Replacement]
    switchover: Note[SwitchoverRecord]
    deletion: Note[Deletion]
    machines: Note[tuple[SshTarget, ...]]
    recovery: Note[RecoveryRecord]
    drivers: Note[tuple[KeptDrivers, ...]]

    def forget_rollout(self) -> None:
        self.rollout.forget()
        self.stages.forget()

    def forget_changes(self) -> None:
        """Remove the notes of all changes that were begun in a generation that is gone."""
        self.forget_rollout()
        self.replacement.forget()
        self.switchover.forget()
        self.deletion.forget()
        self.cutover.forget()

    def read_pending(self) -> PendingChanges:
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
    return Notes(
        store,
        rollout=Note(
            store,
            RolloutRecord,
            key="rollout.json",
            about="the record of the rollout in progress",
            resolution="Move the file away, then check `onebaton status`. If all servers run one "
            "image, nothing is lost; otherwise restore the file from a copy.",
        ),
        stages=Note(
            store,
            Progress,
            key="stages.json",
            about="the record of the current rollout's stages",
            resolution="Remove the file. Approvals then have to be given again, and the hooks of "
            "the current stage run again.",
        ),
        cutover=Note(
            store,
            CutoverRecord,
            key="cutover.json",
            field="prior",
            about="the record of the last cut-over",
            resolution="Restore it from a copy. Do not remove it: it records which generation may "
            "serve, and what `onebaton rollback` restores.",
        ),
        replacement=Note(
            store,
            Replacement,
            key="replace.json",
            about="the record of the machine that is being replaced",
            resolution="Move the file away, then check `onebaton status`. If every server is "
            "healthy on a node of its own, nothing is lost; otherwise restore the file from a "
            "copy.",
        ),
        switchover=Note(
            store,
            SwitchoverRecord,
            key="switchover.json",
            about="the record of the switchover in progress",
            resolution="Move the file away, then check `onebaton status`. To start a server that "
            "is stopped: `onebaton park NODE`, then `onebaton unpark NODE`.",
        ),
        deletion=Note(
            store,
            Deletion,
            key="deletion.json",
            about="the record of a server's deletion",
            resolution="Remove the file, then run `onebaton switchover`.",
        ),
        machines=Note(
            local,
            tuple[SshTarget, ...],
            key=MACHINES,
            about="the list of machines seen last",
            resolution="Remove it: the next command writes it again.",
        ),
        recovery=recovery_note(store),
        drivers=Note(
            store,
            tuple[KeptDrivers, ...],
            key="kept-drivers.json",
            about="the record of former leaders' running drivers",
            resolution="Wait until no front-end runs a unit onebaton-drivers-*. Then move the "
            "file away, and run `onebaton recover`.",
        ),
    )
