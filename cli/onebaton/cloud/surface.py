"""Compares what the old leader and the new nodes show to the network: web sites and open ports."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from onebaton.cloud.exposure import MAX_PORTS, find_reach
from onebaton.cloud.probe import Probe, Services
from onebaton.cloud.sites import Answer, ask_sites, compare_sites, port_of
from onebaton.concurrency.parallel import on_all
from onebaton.config.firewall import FIREWALL_ITEM, Allowance
from onebaton.model.finding import Finding
from onebaton.model.node import SshTarget
from onebaton.model.zone import GRPC_PORT
from onebaton.node.inspection.listening import EVERYWHERE, FIRST_EPHEMERAL, is_operator_port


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
        zone, listening = self.probe.config.zone, self.services[self.leader].ports
        address = zone.vips[0].address
        ports = {
            p for p, at, u in listening if is_operator_port(p, u) and at in (*EVERYWHERE, address)
        }
        ports = {port for port in ports if self.is_required(f"port:{port}")}
        return ask_sites(self.probe.ssh, self.leader, address, zone.port, ports=ports).working

    def compare(self) -> tuple[list[Finding], list[str]]:
        """Failures and warnings."""
        exposed, warnings = self._compare_ports()
        return [f for f in (*exposed, *self._compare_sites()) if self.is_required(f.id)], warnings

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
        old, listening = self.probe.ssh.resolve(self.leader.address), self._list_ports(self.leader)
        coming = {port for port, _, unit in self.services[self.leader].ports if "nebula" in unit}
        ports = sorted({GRPC_PORT, *coming, *self._list_ports(self.nodes[0])})[:MAX_PORTS]
        places = [(at, p) for at in (old, *(n.address for n in self.nodes)) for p in ports]
        reach = find_reach(self.probe, self.leader, self.hypervisors, self.servers, places)
        exposed = (one for node in self.nodes for one in reach.list_exposed(old, listening, node))
        failures = [one for one in exposed if not self._is_opened(port_of(one.id))]
        return failures, [*reach.list_blocked(old, self.nodes[0], self.services[self.nodes[0]])]

    def _is_opened(self, port: int) -> bool:
        """Whether the operator has opened it since the old nodes were created."""
        rules = map(Allowance.parse, self.probe.config.fates.declared.firewall)
        return bool(self.leader.identity) and any(rule.names_tcp_port(port) for rule in rules)

    def _list_ports(self, host: SshTarget) -> set[int]:
        places = (*EVERYWHERE, host.address)
        return {p for p, at, _ in self.services[host].ports if at in places and p < FIRST_EPHEMERAL}
