"""Warnings of ports that other machines reach only on the old leader."""

import pytest

from onebaton.checks.cloud.exposure import Reach
from onebaton.checks.cloud.probe import Services
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.reachability import FILTERED, OPEN

OLD, NEW = "192.0.2.5", SshTarget("z-a1", "192.0.2.11")


@pytest.mark.parametrize(
    ("of_oned", "blocked"), [((), (443, 2633)), ((2633,), (443,))], ids=["seeded", "stand-by"]
)
def test_each_blocked_port_is_named_once(of_oned, blocked):
    machines = {OLD: OPEN, NEW.address: FILTERED}
    states = {(at, port): state for at, state in machines.items() for port in (443, 2633)}
    ports = ((443, "*", "nginx.service"), *((port, "*", "opennebula.service") for port in of_oned))
    services = Services(NEW.name, ports, frozenset(), (), "")
    assert [*Reach({"kvm1": states, "kvm2": states}).list_blocked(OLD, NEW, services)] == [
        f"port {port} of the new nodes is not reachable from kvm1, kvm2, unlike that of {OLD}"
        for port in blocked
    ]
