"""What a pull request decides in ``cluster.yaml``: accepted losses, and the way back."""

import re

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.cutover import NEXT, assert_served_by_the_old
from tests.fakes.simulated.reversal import UNSUPPORTED
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_plans import carry_out, rehearse

ACCEPTED = "accept_loss: {7.4.0: [document_pool]}\nrollout:\n"


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    made = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    made.add_image(NEXT)
    made.edit("version: 6.10.5", "version: 7.4.0")
    rehearse(made)
    return made


@pytest.fixture
def reverted(zone: Commands) -> Commands:
    zone.edit("rollout:\n", ACCEPTED)
    assert zone.run("rollout") == 0, zone.err
    zone.edit("version: 7.4.0", "version: 6.10.0")
    return zone


def test_a_refusal_prints_the_lines_that_lift_it(zone: Commands):
    zone.refused("plan", naming="document_pool")
    lines = re.search(r"^accept_loss:\n( .*\n)+", zone.err, re.MULTILINE)[0]
    zone.edit("rollout:\n", f"{lines}rollout:\n")
    assert [loss["table"] for loss in zone.planned()["plan"]["losses"]] == ["document_pool"]


def test_a_loss_is_accepted_for_one_release_only(zone: Commands):
    zone.edit("rollout:\n", ACCEPTED.replace("7.4.0", "7.2.0"))
    zone.refused("plan", naming="document_pool")


def test_a_revert_is_a_rollback_that_runs_once(reverted: Commands):
    reverted.planned()
    assert reverted.run(*carry_out(reverted)) == 0, reverted.err
    assert_served_by_the_old(reverted.cluster)
    reverted.refused(*carry_out(reverted), naming="already applied")


def test_a_revert_never_discards_writes(reverted: Commands):
    reverted.edit("{7.4.0: [document_pool]}", "{6.10.0: [vm_pool], 7.4.0: [vm_pool]}")
    reverted.planned()
    reverted.cluster.leader.database.tables["vm_pool"] = {"7": UNSUPPORTED}
    for words in (carry_out(reverted), ["plan"], ["rollback", "--yes"]):
        reverted.refused(*words, naming="VM 7")
    assert reverted.cluster.leader.machine == "z-b1"


def test_a_revert_that_changed_after_its_review_is_refused(reverted: Commands):
    reverted.planned()
    reverted.edit("rollout:\n", "plans: {max_age_hours: 23}\nrollout:\n")
    reverted.refused(*carry_out(reverted), naming="plans.max_age_hours")
