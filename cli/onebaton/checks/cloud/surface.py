"""Compares what the old leader and the new nodes show to the network: web sites and open ports."""

import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from onebaton.checks.cloud.exposure import MAX_PORTS, find_reach
from onebaton.checks.cloud.probe import Probe, Services
from onebaton.checks.cloud.sites import Answer, ask_sites, compare_sites, port_of
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config.firewall import FIREWALL_ITEM, Allowance
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import GRPC_PORT
from onebaton.machines.node.inspection.listening import (
    EVERYWHERE,
    FIRST_EPHEMERAL,
    is_operator_port,
)


@dataclass(frozen=True)
class Surface:
    """``services`` are those of the leader and of the nodes; ``servers`` has addresses."""

    probe: Probe
    leader: SshTarget
    nodes: Sequence[SshTarget]
    services: Mapping[SshTarget, Services]
    hypervisors: Sequence[str]
    servers: Sequence[str]
    is_required: Callable[[str], bool]

    @cached_property
    def sites(self) -> Mapping[str, Answer]:
        """What users get from the leader's own web servers, at the virtual IP if it has that."""
        zone = self.probe.config.zone
        vip = zone.vips[0].address
        ports = set()
        for port, address, unit in self.services[self.leader].ports:
            is_at_vip = address in (*EVERYWHERE, vip)
            if is_at_vip and is_operator_port(port, unit) and self.is_required(f"port:{port}"):
                ports.add(port)
        return ask_sites(self.probe.ssh, self.leader, vip, zone.port, ports=ports).working

    def compare(self) -> tuple[list[Finding], list[str]]:
        """Return the failures and the warnings."""
        exposed, warnings = self._compare_ports()
        failures = (*exposed, *self._compare_sites())
        return [failure for failure in failures if self.is_required(failure.id)], warnings

    def _compare_sites(self) -> Iterator[Finding]:
        # Between two generations of nodes, another certificate is the operator's own change.
        is_adopted = not self.leader.identity
        before = {url: one if is_adopted else Answer(one.status) for url, one in self.sites.items()}

        def compare(node: SshTarget) -> list[Finding]:
            # Ports that do not listen yet have their own check.
            urls = [url for url in before if port_of(url) in self._list_ports(node)]
            now = ask_sites(
                self.probe.ssh, node, node.address, self.probe.config.zone.port, urls=urls
            )
            return [*compare_sites(node.name, before, now, is_serving=False)]

        for failures in on_all(self.nodes, compare).values():
            yield from failures

    def _compare_ports(self) -> tuple[list[Finding], list[str]]:
        if not self.is_required(FIREWALL_ITEM):
            return [], []
        old, first = self.probe.ssh.resolve(self.leader.address), self.nodes[0]
        addresses = (old, *(node.address for node in self.nodes))
        places = [*itertools.product(addresses, self._choose_ports())]
        reach = find_reach(self.probe, self.leader, self.hypervisors, self.servers, places)
        listening = self._list_ports(self.leader)
        failures = []
        for node in self.nodes:
            exposed = reach.list_exposed(old, listening, node)
            failures += [one for one in exposed if not self._is_opened(port_of(one.id))]
        return failures, [*reach.list_blocked(old, first, self.services[first])]

    def _choose_ports(self) -> list[int]:
        """Return the ports that a new node listens on, or will listen on once OpenNebula runs."""
        opennebula = {
            port for port, _, unit in self.services[self.leader].ports if "nebula" in unit
        }
        return sorted({GRPC_PORT, *opennebula, *self._list_ports(self.nodes[0])})[:MAX_PORTS]

    def _is_opened(self, port: int) -> bool:
        """Whether the operator has opened it since the old nodes were created."""
        rules = map(Allowance.parse, self.probe.config.fates.declared.firewall)
        return bool(self.leader.identity) and any(rule.names_tcp_port(port) for rule in rules)

    def _list_ports(self, host: SshTarget) -> set[int]:
        reachable = (*EVERYWHERE, host.address)
        return {
            port
            for port, address, _ in self.services[host].ports
            if address in reachable and port < FIRST_EPHEMERAL
        }
