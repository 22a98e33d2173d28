"""What programs read stays as it was: the JSON of commands, plans and reports, and kept state.

``recorded/`` holds what a version before printed and kept in the same simulated world. To record a
wanted change anew: ``RECORD_FORMATS=1 pytest tests/simulation/test_formats.py``, and read the diff.
"""

import json
import os
import re
from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.cutover import goal_of
from tests.fakes.simulated.cutover import zone as zone_to_cut
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone
from tests.fakes.store import MemoryStore, notes_in

from onebaton.state import journal

RECORDED = Path(__file__).parent / "recorded"
#: Texts for people, which may be worded better at any time.
SENTENCES = {
    "evidence",
    "notes",
    "problem",
    "reason",
    "source",
    "title",
    "warnings",
    "way_out",
    "what",
    "why",
}
#: They follow from how long a simulated step waits.
PASSING = {"at", "duration_s", "log_index"} | {
    f"{word}_at" for word in ("began", "created", "ended", "expires", "observed", "started")
}


@pytest.fixture
def zone(tmp_path: Path, monkeypatch, capsys) -> Commands:
    # A plan names the version that created it, and any other version refuses it.
    monkeypatch.setattr("onebaton.__version__", "0.1.0")
    return commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)


def without_sentences(value: object, name: str = "") -> object:
    """The same, with sentences for people as their type, and texts of this run as such."""
    match value:
        case dict():
            return {key: without_sentences(one, key) for key, one in value.items()}
        case list():
            return [without_sentences(one, name) for one in value]
        case str() if name in SENTENCES:
            return "a sentence"
        case int() | float() if name in PASSING:
            return "a number"
        case str():
            return re.sub(r"/\S*/test_\w+|sha256:\w{64}|\d{8}T\d{6}", "…", value)
    return value


def require_recorded(name: str, found: object) -> None:
    """See that it is what was recorded under a name."""
    file = RECORDED / name
    text = json.dumps(found, indent=1, ensure_ascii=False, sort_keys=True) + "\n"
    if "RECORD_FORMATS" in os.environ:
        file.write_text(text)
    assert json.loads(text) == json.loads(file.read_text())


def put_back(zone: Commands, file: Path) -> None:
    """Replace the plan and the state by recorded ones."""
    before = json.loads(file.read_text().replace("FOLDER", str(zone.folder)))
    zone.plan.write_text(before["plan"])
    zone.store.content = {key: content.encode() for key, content in before["state"].items()}


def test_the_json_of_commands_and_plans(zone: Commands) -> None:
    zone.planned()
    require_recorded("plan-file.json", without_sentences(json.loads(zone.plan.read_text())))
    for name, words, status in (
        ("status", ("status",), 0),
        ("plan", ("plan",), 3),
        ("doctor", ("doctor",), 0),
        ("report", ("rollout",), 0),
    ):
        assert zone.run(*words, "--json") == status, zone.err
        require_recorded(f"{name}.json", without_sentences(json.loads(zone.out)))


def test_a_rollout_goes_on_from_the_state_and_plan_of_the_version_before(zone: Commands) -> None:
    """It was killed while a server joined."""
    file, here = RECORDED / "half-done.json", str(zone.folder)
    zone.planned()
    zone.killed("rollout", "--plan", str(zone.plan), at="after add_server z-b2")
    if "RECORD_FORMATS" in os.environ:
        kept = {key: content.decode() for key, content in zone.store.content.items()}
        kept.pop("lock.json", None)
        text = json.dumps({"plan": zone.plan.read_text(), "state": kept}, indent=1)
        file.write_text(text.replace(here, "FOLDER") + "\n")
    put_back(zone, file)
    assert zone.run("status", "--json") == 1, zone.err
    require_recorded("status-half-done.json", without_sentences(json.loads(zone.out)))
    assert zone.run("rollout", "--plan", str(zone.plan)) == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


def test_the_oldest_state_journal_and_plan_are_still_read(zone: Commands) -> None:
    """These are never recorded again. Nobody reviewed the later settings, so the plan is stale."""
    zone.planned()
    zone.killed("rollout", "--plan", str(zone.plan), at="after add_server z-b2")
    put_back(zone, RECORDED / "half-done-oldest.json")
    assert zone.run("status", "--json") == 1, zone.err
    require_recorded("status-half-done.json", without_sentences(json.loads(zone.out)))
    (run,) = journal.runs(zone.store)
    assert list(journal.read(zone.store, run))[-1].step == "join:z-b2"
    assert zone.run("rollout", "--plan", str(zone.plan)) == 4
    assert "the plan is stale" in zone.err
    assert "rollout.hypervisors.sync" in zone.err
    assert "expected_seed_s" not in zone.err
    zone.planned()
    assert zone.run("rollout", "--plan", str(zone.plan)) == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


def test_the_record_of_a_cut_over(zone: Commands) -> None:
    goal = goal_of()
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()
    record, store = cluster.cutover_note.load(), MemoryStore()
    assert record is not None
    notes_in(store).cutover.save(record)
    saved, written = (
        json.loads(store.content["cutover.json"]),
        json.loads((RECORDED / "prior.json").read_text()),
    )
    # These follow from how long the run took before the cut.
    for name in ("began_at", "cut_index", "served_at"):
        written["prior"][name] = saved["prior"][name]
    written["prior"]["zone"]["name"] = goal.zone
    assert saved["prior"].pop("rollback") is None
    assert (saved["prior"].pop("revision"), saved["prior"].pop("is_rolled")) == (0, False)
    assert saved["prior"].pop("inherited") == ""
    assert saved == written
    # Versions before did not write what was accepted, nor the progress of a rollback.
    del written["prior"]["accepted"]
    store.content["cutover.json"] = json.dumps(written).encode()
    assert notes_in(store).cutover.load() == record
