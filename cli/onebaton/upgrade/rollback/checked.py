"""The record of the last ``rollback --check`` that has passed."""

from dataclasses import dataclass

from onebaton.core.ports import Store
from onebaton.core.state.store import Note


@dataclass(frozen=True, slots=True)
class PassedCheck:
    """``cutover`` is the id of the cut-over whose rollback was checked."""

    cutover: str
    at: float


def passed_checks(store: Store) -> Note[PassedCheck]:
    return Note(
        store,
        PassedCheck,
        key="rollback-check.json",
        about="the time of the last check of a rollback",
        resolution="Remove the file, and run `onebaton rollback --check`.",
    )
