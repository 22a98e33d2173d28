"""Checks that new nodes can call each other on Raft's ports, before the zone depends on them."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.probe import Probe, Services
from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.reachability import find_reachable
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.inspection.listening import EVERYWHERE

CONNECT_S = 3.0


@dataclass(frozen=True, slots=True)
class RaftPorts:
    """``ports`` has the API's port first, and then that of gRPC if the release uses it."""

    probe: Probe
    nodes: Sequence[SshTarget]
    services: Mapping[SshTarget, Services]
    ports: Sequence[int]

    def check(self, *, has_started: bool) -> list[Finding]:
        """Check that the nodes reach each other's Raft ports.

        Once an ``oned`` has started on a node, its own firewall keeps the other nodes out.
        """
        if len(self.nodes) < 2:
            return []
        if not has_started:
            return self._check_network()
        loaded = [node for node in self.nodes if self.ports[0] in self._list_oned_ports(node)]
        return [failure for node in loaded for failure in self._check_oned(node)]

    def _list_oned_ports(self, node: SshTarget) -> set[int]:
        return {
            port
            for port, address, unit in self.services[node].ports
            if unit == "opennebula.service" and address in (*EVERYWHERE, node.address)
        }

    def _check_oned(self, node: SshTarget) -> Iterator[Finding]:
        for port in sorted({*self.ports} - self._list_oned_ports(node)):
            yield make_failure(f"raft-port:{port}", node.name, "its oned does not listen there")

    def _check_network(self) -> list[Finding]:
        """A firewall that rejects looks like a closed port, so each node listens meanwhile."""
        failures = [failure for node in self.nodes for failure in self._find_taken(node)]
        if failures:
            return failures
        try:
            on_all(self.nodes, lambda node: self._listen(node, self.ports))
            found = on_all(self.nodes, self._call_others)
        finally:
            on_each(self.nodes, lambda node: self._listen(node, ()))
        return [failure for own in found.values() for failure in own]

    def _find_taken(self, node: SshTarget) -> Iterator[Finding]:
        for port, _, unit in self.services[node].ports:
            if port in self.ports:
                yield make_failure(f"raft-port:{port}", node.name, f"{unit} has taken it")

    def _listen(self, node: SshTarget, ports: Sequence[int]) -> None:
        script = shell.script("checks/cloud/listen.sh", ports=" ".join(map(str, ports)))
        self.probe.ssh.run(node, script, what="listening on Raft's ports")

    def _call_others(self, caller: SshTarget) -> list[Finding]:
        others = [node for node in self.nodes if node != caller]
        connected = find_reachable(
            self.probe.ssh,
            caller,
            [(node.address, port) for node in others for port in self.ports],
            connect_timeout_s=CONNECT_S * self.probe.config.deadline_factor,
            timeout_s=SHORT_TIMEOUT_S,
            announce=caller.address,
            must_listen=True,
        )
        return [
            make_failure(f"raft-port:{port}", node.name, f"{caller.name} gets no connection")
            for node in others
            for port in self.ports
            if (node.address, port) not in connected
        ]
