"""The text, the JSON and the exit status of a command agree on whether something is wrong."""

import json
import random
import re
from collections import Counter

import pytest
from tests.fakes.configurations import FakeConfigurations, as_written
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.divergence import edit, lose_write, mark, stop
from tests.fakes.simulated.tool import running_zone

from onebaton.output.report import console, tables
from onebaton.output.report.parts import Line


def lose_disk(cluster: SimulatedCluster, name: str) -> None:
    cluster.disks.bring_back(name, "12", "data")
    del cluster.machines[name].images["12"]


def lose_ssh(cluster: SimulatedCluster, name: str) -> None:
    cluster.machines[name].reachable = False


def take_vip(cluster: SimulatedCluster, name: str) -> None:
    cluster.machines[name].holds_vip = not cluster.machines[name].holds_vip


TROUBLES = (
    lose_write,
    mark,
    edit,
    stop,
    SimulatedCluster.switch_off,
    lose_disk,
    lose_ssh,
    take_vip,
)
#: For each command: whether its JSON names a problem, and the exit status that the manual gives it.
COMMANDS = {
    ("status",): (lambda answer: answer["problems"], 1),
    ("doctor", "--window", "0"): (lambda answer: answer["blocked"], 4),
    ("drift",): (lambda answer: answer["rows"], 3),
    ("verify",): (lambda answer: answer["ending"] == "failed", 1),
    ("recover", "--yes"): (lambda answer: answer["ending"] == "failed", 1),
}


def ask(zone: Commands, words: tuple[str, ...]) -> tuple[bool, bool, int]:
    """Whether the text and the JSON of one run name a problem, and its exit status."""
    shown = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(console, "show", lambda view, **_: shown.append(view))
        status = zone.run(*words)
    has_error = "error: " in zone.err
    if not shown:
        assert has_error
        return True, True, status
    lines = [part for part in tables._parts(shown[0], verbose=False) if isinstance(part, Line)]
    counts = re.findall(r"(\d+) of (\d+) servers healthy", lines[0].text)
    is_loud = any(line.style in ("red", "bold red", "bold yellow") for line in lines)
    in_text = has_error or is_loud or any(healthy != size for healthy, size in counts)
    in_json = bool(COMMANDS[words][0](json.loads(console.to_json(shown[0]))))
    assert status == COMMANDS[words][1] * in_json
    return in_text, in_json, status


def test_a_problem_in_the_text_is_in_the_json_and_in_the_exit_status(tmp_path, monkeypatch, capsys):
    seen, files = Counter(), {f"z-a{number + 1}": as_written(number) for number in range(3)}
    monkeypatch.setattr(
        "onebaton.usecases.drift.Configurations", lambda *_: FakeConfigurations(files)
    )
    for seed in range(40):
        chance, cluster = random.Random(seed), running_zone(desired(3), leader=seed % 3)
        zone = commands(tmp_path / str(seed), cluster, monkeypatch, capsys)
        names = chance.sample(sorted(cluster.machines), chance.randint(0, 2))
        troubles = [chance.choice(TROUBLES) for _ in names]
        # Writes need a quorum, so the troubles come in the order of their list.
        for trouble, name in sorted(
            zip(troubles, names, strict=True), key=lambda pair: TROUBLES.index(pair[0])
        ):
            trouble(cluster, name)
        cluster.clock.sleep(15)
        for words in COMMANDS:
            in_text, in_json, status = ask(zone, words)
            assert in_text == in_json == bool(status), (seed, words, troubles, zone.err)
            seen[words[0], in_text] += 1
    # The nodes run an earlier image than the configured one, so they always drift.
    assert {*seen, ("drift", False)} == {(w[0], found) for w in COMMANDS for found in (False, True)}


def test_status_names_a_disk_that_the_leader_lacks(tmp_path, monkeypatch, capsys):
    zone = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    zone.cluster.disks.bring_back("z-a1", "12", "data")
    assert zone.run("status", "--json") == 1
    assert json.loads(zone.out)["problems"] == [
        "z-a2 leads without the files of VM 12 (web12): run `onebaton recover`"
    ]
    assert (zone.run("recover"), zone.run("status")) == (0, 0)
