"""The nodes' copies of the state, their jobs, and nodes without certificates."""

import threading
from dataclasses import dataclass, field

from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.machines import find_machine

from onebaton.core.model.secret import Secret

_SWITCHING = threading.Lock()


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


@dataclass
class SimulatedJobs:
    """``history`` has the names of the machines that run the jobs, after each change."""

    history: list = field(default_factory=lambda: [frozenset()])

    def list_jobs(self, _host):
        return ()

    def start(self, host):
        with _SWITCHING:
            self.history.append(self.history[-1] | {host.name})

    def stop(self, host, _leader):
        with _SWITCHING:
            self.history.append(self.history[-1] - {host.name})
        return False


SERVER_PASSWORD = "plum-tart"


class NoSecretFiles:
    def read_passwords(self, _host):
        return [Secret(SERVER_PASSWORD)]

    def read(self, _host, _names):
        return {}

    def list_served(self, _host):
        return ()
