"""The nodes' copies of the state, and nodes without certificates."""

from dataclasses import dataclass, field

from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.machines import find_machine


@dataclass
class SimulatedStateCopies:
    cluster: SimulatedCluster
    copies: dict = field(default_factory=dict)

    def read_serial(self, host):
        find_machine(self.cluster.machines, host)
        return self.copies.get(host, (0, {}))[0]

    def read(self, host):
        return self.copies[host][1]

    def write(self, host, serial, entries):
        if serial > self.read_serial(host):
            self.copies[host] = serial, entries


class NoSecretFiles:
    def read(self, _host, _names):
        return {}

    def list_served(self, _host):
        return ()
