"""What the recovery has decided, until a report has shown it."""

from dataclasses import dataclass

from onebaton.core.ports import Store
from onebaton.core.state.store import Note
from onebaton.upgrade.operations.actions import Call, Outcome


@dataclass(frozen=True, slots=True)
class Decision:
    """Written before the first action on an operation.

    :param key: of the operation; ``subject`` describes it.
    :param follow_up: a request that has yet to be repeated for the VM ``id``.
    :param is_sending: that request may have been sent.
    :param error_digest: the VM's before a repetition, as long as the result of that is unknown.
    """

    key: str
    id: int
    serial: int
    subject: str
    at: float
    outcome: Outcome
    reason: str
    command: str = ""
    follow_up: Call | None = None
    is_sending: bool = False
    error_digest: int | None = None

    def __str__(self) -> str:
        remedy = f". To end it, {self.command}" if self.command else ""
        return f"{self.subject}: {self.outcome}, because {self.reason}{remedy}"

    @property
    def note(self) -> str:
        """Its line in the output and in the report."""
        return f"interrupted: {self}"


@dataclass(frozen=True, slots=True)
class RecoveryRecord:
    """``is_stale`` after a rollback or a restore: the hosts may be ahead of the database."""

    decisions: tuple[Decision, ...] = ()
    is_stale: bool = False


def recovery_note(store: Store) -> Note[RecoveryRecord]:
    return Note(
        store,
        RecoveryRecord,
        key="recovery.json",
        about="the record of interrupted operations",
        resolution="Move the file away. The requests that it lists under `follow_up` were not "
        "repeated. Then run `onebaton recover`.",
    )
