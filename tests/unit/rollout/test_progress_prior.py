"""The record of a cut-over comes back as it was written, or not at all."""

import json
from dataclasses import replace

import pytest
from tests.fakes.store import MemoryStore, notes_in

from onebaton.core.errors import Status, UnreadableError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.image import Schema
from onebaton.core.model.zone import Server, Zone

PRIOR = CutoverRecord(
    zone=Zone(
        0,
        "lab",
        True,
        (
            Server(0, "z-a1", "http://10.0.0.11:2633/RPC2"),
            Server(2, "z-a3", "http://10.0.0.13:2633/RPC2"),
        ),
    ),
    leader_id=2,
    node="z-b1",
    schema=Schema("6.10.0", "6.10.0"),
    version="6.10.5",
    image_digest="sha256:7",
    way="stand-by",
    phase=CutoverPhase.CUTTING,
    began_at=1.25,
)


@pytest.mark.parametrize(
    "last_cutover",
    [
        PRIOR,
        replace(PRIOR, cut_index=4711, version=None),
        replace(PRIOR, phase=CutoverPhase.SERVED, cut_index=4711, served_at=7.5),
    ],
)
def test_a_record_survives_a_round_trip(last_cutover):
    store = MemoryStore()
    assert notes_in(store).cutover.load() is None
    notes_in(store).cutover.save(last_cutover)
    assert notes_in(store).cutover.load() == last_cutover
    notes_in(store).cutover.forget()
    assert notes_in(store).cutover.load() is None


def _broken(**change: object) -> bytes:
    store = MemoryStore()
    notes_in(store).cutover.save(PRIOR)
    data = json.loads(store.content["cutover.json"])
    data["prior"] |= change
    return json.dumps(data).encode()


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "JSON"),
        (b'{"format": 1, "prior"', "JSON"),
        (b'{"format": 2, "phases": []}', "format 2"),
        (_broken(phase="undecided"), "prior.phase"),
        (_broken(leader_id="2"), "prior.leader_id"),
        (_broken(zone=None), "prior.zone"),
    ],
)
def test_what_cannot_be_read_is_never_taken_for_no_cut_over(content, message):
    store = MemoryStore()
    store.write("cutover.json", content)
    with pytest.raises(UnreadableError) as caught:
        notes_in(store).cutover.load()
    assert caught.value.status is Status.UNREADABLE == 65
    assert any(message in detail for detail in caught.value.details)
    # It stays there for inspection.
    assert store.content["cutover.json"] == content
