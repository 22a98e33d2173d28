"""When a rollback checks the old servers, and what it does then. The checks are faked."""

import json

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.simulated.cluster import let_happen
from tests.fakes.simulated.commands import wired
from tests.fakes.simulated.context import make_folder
from tests.fakes.simulated.cutover import (
    accept_loss,
    assert_served_by_the_new,
    goal_of,
    new_names,
    old_names,
    zone,
)
from tests.fakes.simulated.tool import Tool
from tests.fakes.store import MemoryStore

from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.guard import Findings
from onebaton.core.errors import StepFailedError
from onebaton.core.model.finding import Finding, Verdict
from onebaton.main import main

GOAL = goal_of()
EDIT = Finding("edited-file", "/etc/one/oned.conf was edited", "differs", "Copy.", Verdict.WARNING)


def lack_hook(generations):
    return Findings(tuple(make_failure("hook:h", old.name, "missing") for old in generations.old))


def ids(rows):
    return [row["id"] for row in rows]


@pytest.fixture
def cluster():
    made = zone(GOAL)
    Tool(made, GOAL).roll()
    return made


@pytest.fixture
def cloud():
    return FakeCloud()


@pytest.fixture
def rollback(tmp_path, capsys, cluster, cloud):
    file = make_folder(tmp_path / "z")

    def run(*words):
        status = main(["rollback", *words, "--yes", "--json", "-c", str(file)])
        return status, json.loads(capsys.readouterr().out or "{}")

    with wired(cluster, MemoryStore(), cloud=cloud, edits=(EDIT,)):
        yield run


def test_check_separates_obstacles_warnings_and_what_is_not_proved(rollback, cloud):
    status, answer = rollback("--check")
    assert (status, ids(answer["warnings"])) == (0, ["edited-file"])
    assert ids(answer["not_proved"]) == ["space", "services"]
    cloud.on_old = lack_hook
    status, answer = rollback("--check")
    assert (status, answer["keeps_writes"], ids(answer["obstacles"])) == (4, False, ["hook:h"])


@pytest.mark.parametrize("words", [(), ("--accept-loss", "vm_pool")])
def test_a_failure_changes_nothing_and_never_discards(rollback, cluster, cloud, words):
    cloud.on_old, cluster.at_point = lack_hook, pytest.fail
    assert rollback(*words)[0] == 4


def test_what_is_added_during_the_proofs_is_found_before_the_downtime(rollback, cluster, cloud):
    elections = [*cluster.elections]
    let_happen(cluster, "after prove", lambda: setattr(cloud, "on_old", lack_hook))
    assert rollback()[0] == 4
    assert cluster.elections == elections
    assert_served_by_the_new(cluster, GOAL)


@pytest.mark.parametrize("words", [(), ("--discard-writes",)])
def test_the_report_names_an_edit(rollback, cluster, words):
    accept_loss(cluster)
    status, report = rollback(*words)
    assert (status, cluster.leader.machine in old_names(cluster)) == (0, True)
    assert any(EDIT.what in note for note in report["notes"])


def test_new_servers_that_are_down_and_cannot_be_checked_block_nothing(rollback, cluster, cloud):
    def fail(generations):
        assert generations.endpoint is None
        raise StepFailedError("it hangs")

    cloud.on_old = fail
    cluster.guarded = False
    for name in new_names(cluster):
        cluster.kill(name)
    assert "cloud" in ids(rollback("--check")[1]["not_proved"])
    assert rollback()[0] == 0
    assert cluster.leader.machine in old_names(cluster)
