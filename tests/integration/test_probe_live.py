"""Probe and observation on three running servers, while their leader is killed."""

import contextlib
import time
from collections.abc import Sequence

import pytest
from tests.standin.harness import SECRET, mariadb, wait_for, zone

from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import Health, World
from onebaton.machines.oned.api import OneZone
from onebaton.machines.oned.observe import Observer
from onebaton.machines.oned.probe import PREFIX, VIP_TARGET, Probe

pytestmark = pytest.mark.integration


class RealClock:
    """The machine's."""

    now = staticmethod(time.time)
    monotonic = staticmethod(time.monotonic)
    sleep = staticmethod(time.sleep)


class NoMachines:
    """Neither ssh nor a platform: only what the API tells."""

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, Unknown]:
        return {host.name: Unknown("no ssh here") for host in hosts}

    def nodes(self) -> tuple[()]:
        return ()


def test_the_leader_is_killed():
    with mariadb() as database, zone(database, size=3, release="6.10.0") as servers:
        leader, (first, second) = servers.wait_for_leader(), servers.followers()
        api = OneZone(Secret(SECRET), timeout_s=2.0, connect_timeout_s=2.0)

        def look() -> World:
            return Observer(
                api,
                NoMachines(),
                NoMachines(),
                endpoints=[server.endpoint for server in servers.servers],
                max_lag_records=10,
                clock=RealClock(),
                rate_interval_s=1.0,
            ).observe()

        # Nobody holds a virtual address here; a follower's endpoint stands for it.
        probe = Probe(
            api,
            RealClock(),
            vip_endpoint=first.endpoint,
            rate_hz=20,
            member_write_rate_hz=2,
            timeout_s=2.0,
        )
        with contextlib.ExitStack() as stack:
            stack.callback(probe.stop)
            probe.start()
            probe.follow({"old leader": leader.endpoint, "survivor": second.endpoint})
            time.sleep(2)
            before = look()
            probe.remove("old leader")
            leader.kill()
            killed_at = time.time()
            successor = servers.wait_for_leader()
            elected_at = time.time()
            wait_for(lambda: successor.write("again")[0], "the next leader to have settled")
            time.sleep(2)
            after = look()
            result = probe.stop()

        assert before.leader is not None
        assert [m.health for m in before.members] == [Health.HEALTHY] * 3
        # At most 20 writes a second and 2 a member; fewer on a busy machine.
        assert 0 < before.records_per_second < 60
        assert after.leader is not None
        health = {m.server.endpoint: m.health for m in after.members}
        assert health == {
            leader.endpoint: Health.UNKNOWN,
            first.endpoint: Health.HEALTHY,
            second.endpoint: Health.HEALTHY,
        }

        gaps = {(gap.target, gap.kind): gap for gap in result.gaps}
        writes = gaps[VIP_TARGET, "write"]
        # It spans the election, and nothing else is as long.
        assert writes.began_at < elected_at
        assert writes.ended_at > killed_at
        assert writes.failed > 0
        for target in (VIP_TARGET, "survivor"):
            assert gaps[target, "read"].longest_s < writes.longest_s
            assert gaps[target, "read"].failed == 0
        # Its time ended before it did.
        assert gaps["old leader", "write"].longest_s < writes.longest_s
        assert (result.removed, result.problem) == (3, None)
        assert api.documents(first.endpoint, PREFIX) == {}
