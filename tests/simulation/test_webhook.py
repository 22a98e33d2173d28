"""Every command that changes the zone tells the webhook of its start and its end."""

import contextlib
from types import SimpleNamespace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_happen
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_plans import carry_out, rehearse

from onebaton.context.context import Context
from onebaton.core.errors import StepFailedError


@pytest.fixture
def notices() -> list:
    return []


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, notices) -> Commands:
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    webhook = contextlib.nullcontext(notices.append)
    simulate(monkeypatch, made.cluster, {"store": made.store, "open_webhook": lambda: webhook})
    return made


def take(notices) -> list[tuple[str, str]]:
    told = [(n.event, n.text.partition(" by ")[0]) for n in notices if n.event != "stage"]
    notices.clear()
    return told


def both(subject: str) -> list[tuple[str, str]]:
    return [("begun", f"{subject} started"), ("finished", f"{subject} finished")]


def test_each_change_has_a_start_and_an_end(zone: Commands, notices):
    for command, subject in (
        ("rollout", "Rollout of zone z to 6.10.5"),
        ("park z-b3", "Parking of the server z-b3 of zone z"),
        ("unpark z-b3", "Unparking of the server z-b3 of zone z"),
        ("replace z-b2", "Replacement of the node z-b2 of zone z"),
        ("switchover", "Switchover of zone z"),
    ):
        assert zone.run(*command.split(), "--yes") == 0, zone.err
        assert take(notices) == both(subject)


@pytest.mark.parametrize("is_revert", [False, True])
def test_a_rollback_is_told_as_one(zone: Commands, notices, is_revert):
    zone.add_image(NEXT)
    zone.edit("version: 6.10.5", "version: 7.4.0")
    zone.edit("rollout:\n", "accept_loss: {7.4.0: [document_pool]}\nrollout:\n")
    rehearse(zone)
    assert zone.run("rollout") == 0, zone.err
    assert take(notices) == both("Rollout of zone z to 7.4.0")
    if is_revert:
        zone.edit("version: 7.4.0", "version: 6.10.0")
        zone.planned()
    assert zone.run(*(carry_out(zone) if is_revert else ["rollback", "--yes"])) == 0, zone.err
    assert take(notices) == both("Rollback of zone z to 6.10.0")
    assert zone.run("abort", "--yes") == 0, zone.err
    assert take(notices) == both("Abort of the rollout of zone z")


def test_a_change_without_a_plan_is_told_and_reported(zone: Commands, notices, monkeypatch):
    result = SimpleNamespace(done=["Image 7 has 1 user"], left=[])
    monkeypatch.setattr(Context, "repairer", SimpleNamespace(repair=lambda _host: result))
    assert zone.run("fsck", "--repair") == 0, zone.err
    assert take(notices) == both("Repair of the database of zone z")
    zone.cluster.guarded = False
    assert zone.run("destroy", "--yes") == 0, zone.err
    assert take(notices) == both("Destruction of zone z")
    assert zone.run("report list") == 0
    assert "zone z: repaired 1 finding of onedb fsck" in zone.out
    assert "zone z: destroyed z-a1, z-a2, z-a3" in zone.out


def test_a_rollout_that_waits_says_for_what(zone: Commands, notices):
    subject = "Rollout of zone z to 6.10.5"
    zone.edit("rollout:\n", "stages: {approve: [handed-over]}\nrollout:\n")
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    assert notices[1].text == f"{subject} has completed the stage provisioned"
    text = f"{subject} waits after the stage provisioned, until someone runs `onebaton rollout"
    assert take(notices)[-1][1].startswith(text)
    assert zone.run("rollout") == 3, zone.err
    text = f"{subject} waits for an approval before the stage handed-over: `onebaton continue"
    assert [(event, said[: len(text)]) for event, said in take(notices)[1:]] == [("waiting", text)]


def test_nothing_is_told_if_nothing_is_done(zone: Commands, notices):
    assert zone.run("abort", "--yes") == 0, zone.err
    assert zone.run("finalize", "--yes") == 0, zone.err
    assert zone.run("park", "z-a1") != 0
    assert notices == []


@pytest.mark.parametrize(
    ("error", "ending"),
    [
        (StepFailedError("no room"), "failed: no room"),
        (KeyboardInterrupt(), "was interrupted"),
        (ZeroDivisionError(), "failed: an internal error (ZeroDivisionError)"),
    ],
)
def test_a_run_that_ends_early_has_failed(zone: Commands, notices, error, ending):
    def fail() -> None:
        raise error

    let_happen(zone.cluster, "after add_server z-b1", fail)
    assert zone.run("rollout") != 0
    assert take(notices)[1:] == [("failed", f"Rollout of zone z to 6.10.5 {ending}")]
