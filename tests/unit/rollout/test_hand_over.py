"""The wait for the successor, right before the old leader is stopped."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.step import Preparing


@pytest.mark.parametrize(("lags_s", "is_slowed"), [(0.0, False), (600.0, True)])
def test_the_probe_slows_down_for_a_successor_that_it_keeps_behind(lags_s, is_slowed):
    tool = Tool(running_zone(desired(3)), desired(3))
    world, real, events = tool.observe(), tool.ctx, []
    (leader, successor, _), began = world.leader_first, real.clock.monotonic()

    def raft_status(endpoint):
        lags = not events and real.clock.monotonic() - began < lags_s
        index = 0 if lags and endpoint == successor.server.endpoint else 100
        return SimpleNamespace(state=real.api.raft_status(endpoint).state, log_index=index)

    ctx = replace(real, api=SimpleNamespace(raft_status=raft_status), emit=events.append)
    HandOver(leader.server, successor.server.name)._wait_in_sync(ctx, world)
    assert events == [Preparing(is_over=False)] * is_slowed
    assert real.clock.monotonic() - began < 5


def test_a_lag_during_the_check_of_the_lock_is_waited_for():
    tool = Tool(running_zone(desired(3)), desired(3))
    world, real, lags, locks = tool.observe(), tool.ctx, [0, 30, 0, 0], []
    leader, successor, _ = world.leader_first

    def raft_status(endpoint):
        index = 100 - lags.pop(0) if endpoint == successor.server.endpoint else 100
        return SimpleNamespace(state=real.api.raft_status(endpoint).state, log_index=index)

    api = SimpleNamespace(raft_status=raft_status)
    ctx = replace(real, api=api, require_lock_now=lambda: locks.append(len(lags)))
    HandOver(leader.server, successor.server.name)._wait_in_sync(ctx, world)
    assert (lags, locks) == ([], [3, 1])
