"""A copy is caught up when a round is tiny, or as small as rounds get."""

from collections.abc import Sequence
from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.machines import SCHEMA, FakeDatabase, FakeFrontEnds, FakeMachine
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.rollout.steps.hand_over import prove_nothing_lost
from onebaton.upgrade.rollout.steps.proof import MAX_ROUNDS, until_caught_up


def taken(rounds: Sequence[int]) -> int:
    """How many of these rounds it takes."""
    left = list(rounds)
    until_caught_up(
        lambda: left.pop(0),
        tiny=20,
        source=SshTarget("z-a2", "10.0.0.12"),
        host=SshTarget("z-b1", "10.0.0.21"),
        slow="its log can be shipped",
    )
    return len(rounds) - len(left)


@pytest.mark.parametrize(
    ("rounds", "expected"),
    [
        ([0, 9], 1),
        ([3000, 900, 20, 9], 3),
        ([3000, 191, 240, 9], 3),
        ([3000, 191, 140, 9], 3),
        ([3000, 191, 100, 60, 9], 5),
        # Larger again by chance, then as before: the zone is not too fast.
        ([200, 500, 480, 9], 3),
    ],
)
def test_it_ends_when_a_round_is_as_small_as_it_gets(rounds: list[int], expected: int) -> None:
    assert taken(rounds) == expected


def test_a_zone_that_writes_too_fast_is_reported() -> None:
    with pytest.raises(StepFailedError, match="z-b1 cannot catch up with z-a2"):
        taken([100 * 2**number for number in range(MAX_ROUNDS)])


def test_a_hand_over_proves_that_no_write_was_lost() -> None:
    old, new = SshTarget("z-a1", "10.0.0.11"), SshTarget("z-b1", "10.0.0.21")
    ours, theirs = FakeDatabase(SCHEMA), FakeDatabase(SCHEMA)
    for key in "abc":
        ours.append(4, ("t", key, "1"))
        theirs.append(4, ("t", key, "1"))
    theirs.append(5, ("t", "d", "1"))
    machines = {
        "z-a1": FakeMachine(database=ours),
        "z-b1": FakeMachine(database=theirs, active=True),
    }
    tool = Tool(running_zone(desired(3)), desired(3))
    ctx = replace(tool.ctx, frontends=FakeFrontEnds(machines))
    assert prove_nothing_lost(ctx, old, new) == "no acknowledged write lost"

    # These writes were acknowledged. Where one was, the new leader has another record.
    for shown in ("different histories", "z-a1 applied record 4, z-b1 only 3"):
        ours.append(4, ("t", "e", "1"))
        with pytest.raises(StepFailedError, match="z-b1 lacks writes that z-a1 had") as failed:
            prove_nothing_lost(ctx, old, new)
        assert shown in failed.value.details[0]
        # No later run destroys the only copy.
        assert machines["z-a1"].parked_at is not None

    machines["z-a1"].reachable = False
    assert prove_nothing_lost(ctx, old, new) is None
    assert "it is not known whether a write was lost" in tool.reporter.warnings[0]
