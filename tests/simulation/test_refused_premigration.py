"""A rollout resumes after its premigration was refused, which has left the new nodes unequal."""

from dataclasses import replace

import pytest
from tests.fakes.simulated.cutover import assert_served_by_the_new, goal_of, zone
from tests.fakes.simulated.machines import FakeFrontEnds
from tests.fakes.simulated.tool import Tool

from onebaton.core.errors import StepFailedError
from onebaton.core.model.facts import PremigrationStage
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.steps.provision import Seed


@pytest.fixture
def refused(monkeypatch) -> Tool:
    """The migrator has run on z-b1 alone, and has added files to its secrets, as that of 7.4."""
    tool, read_facts = Tool(zone(goal_of()), goal_of()), FakeFrontEnds.facts
    tool.cluster.standby.faults.migrator.add("z-b1")
    with pytest.raises(StepFailedError):
        tool.roll()
    tool.cluster.standby.faults.migrator.clear()

    def facts(port, host):
        found = read_facts(port, host)
        if found.premigrated and found.premigrated.stage is PremigrationStage.REPLICATED:
            return replace(found, secret_digest="with oneform_auth")
        return found

    monkeypatch.setattr(FakeFrontEnds, "facts", facts)
    return tool


def test_the_next_run_finishes(refused: Tool):
    refused.roll()
    assert_served_by_the_new(refused.cluster, refused.desired)


def test_its_plan_foresees_no_needless_seed(refused: Tool):
    steps = plan_roll(refused.desired, refused.observe()).steps
    assert [step for step in steps if isinstance(step, Seed)] == []
