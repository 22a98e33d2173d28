"""The journal: durable, ordered, readable, and silent about secrets by its very fields."""

import pytest
from tests.fakes.clock import VirtualClock

from onebaton.core.errors import UnreadableError
from onebaton.core.state import journal
from onebaton.core.state.store import DirectoryStore


def test_entries_are_read_in_the_order_they_were_written(tmp_path):
    store = DirectoryStore(tmp_path)
    run = journal.Journal(store, VirtualClock(start=100.0), "20261122T141500-rollout")
    run.write("begun", text="onebaton rollout")
    for number in range(12):
        run.write("started", step=f"step-{number}")
    entries = list(journal.read(store, run.run))
    assert [entry.number for entry in entries] == list(range(1, 14))
    assert entries[0].at == 100.0
    assert entries[0].text == "onebaton rollout"
    assert entries[-1].step == "step-11"


def test_the_step_that_the_latest_run_is_at(tmp_path):
    store = DirectoryStore(tmp_path)
    assert journal.current_step(store, since=0.0) == ""
    latest = journal.Journal(store, VirtualClock(start=100.0), "20261122T141500-rollout")
    latest.write("started", step="join:z-b1", text="join z-b1")
    older = journal.Journal(store, VirtualClock(start=50.0), "20251122T141500-rollout")
    older.write("started", text="join z-b2")
    assert journal.current_step(store, since=100.0) == "join z-b1"
    assert journal.current_step(store, since=101.0) == ""
    latest.write("done", step="join:z-b1")
    assert journal.current_step(store, since=100.0) == ""


@pytest.mark.parametrize("content", [b"", b"{", b'{"run": "x"}', b'{"unknown": 1}'])
def test_an_unreadable_entry_is_named(tmp_path, content):
    store = DirectoryStore(tmp_path)
    store.write("journal/r/00001.json", content)
    with pytest.raises(UnreadableError, match=r"journal/r/00001\.json"):
        list(journal.read(store, "r"))
