"""What programs read stays as it was: the JSON of commands, plans and reports.

``recorded/`` holds what a version before printed in the same simulated world. To record a
wanted change anew: ``RECORD_FORMATS=1 pytest tests/simulation/test_formats.py``, and read the diff.
"""

import json
import os
import re
from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import running_zone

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
    # A plan names the version that created it.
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
