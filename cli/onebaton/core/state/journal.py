"""The journal of each run: what was in progress when it ended.

No step depends on it, because every run observes the cluster first. It holds no secrets.
"""

import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Literal

from onebaton.core.ports import Clock, Store
from onebaton.core.state.store import read_json
from onebaton.core.views import Initiator

Event = Literal["begun", "started", "done", "failed", "interrupted", "stopped", "finished"]


@dataclass(frozen=True, slots=True)
class Entry:
    """An event of a run. ``number`` counts from 1; ``step`` is empty for the run as a whole.

    Only a run's first entry has its ``initiator``.
    """

    run: str
    number: int
    at: float
    event: Event
    step: str = ""
    text: str = ""
    initiator: Initiator | None = None


class Journal:
    """Writes one object per entry, because stores cannot append.

    :param run: an id that sorts by time, e.g. ``20261122T141500-rollout``.
    """

    def __init__(
        self, store: Store, clock: Clock, run: str, initiator: Initiator | None = None
    ) -> None:
        self._initiator = initiator
        self._store = store
        self._clock = clock
        self.run = run
        self._number = 0

    def write(self, event: Event, *, step: str = "", text: str = "") -> None:
        self._number += 1
        initiator = self._initiator if self._number == 1 else None
        entry = Entry(self.run, self._number, self._clock.now(), event, step, text, initiator)
        key = f"journal/{self.run}/{self._number:05d}.json"
        self._store.write(key, json.dumps(asdict(entry)).encode())


def read(store: Store, run: str) -> Iterator[Entry]:
    return filter(None, (_read_entry(store, key) for key in store.keys(f"journal/{run}/")))


def current_step(store: Store, *, since: float) -> str:
    """Describe the step in progress, if any; entries before ``since`` belong to earlier runs."""
    key = max(store.keys("journal/"), default="")
    entry = _read_entry(store, key) if key else None
    if entry is None or entry.event != "started" or entry.at < since:
        return ""
    return entry.text


def runs(store: Store) -> tuple[str, ...]:
    return tuple(dict.fromkeys(key.split("/")[1] for key in store.keys("journal/")))


def _read_entry(store: Store, key: str) -> Entry | None:
    if (content := store.read(key)) is None:
        return None
    return read_json(
        content,
        Entry,
        what=f"the journal entry {key}",
        resolution="Move the entry away; the next run starts from the zone's observed state.",
    )
