"""Two machines behind ``FrontEnds`` and a cut-over's ports: simulated, or as containers.

The suites act and observe through the ports. A lab adds what no port does: clients' writes,
an operator's edits, and faults.
"""

import base64
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import pytest
from tests.e2e.running import PATIENCE_S
from tests.fakes.desired import NEXT_SCHEMA
from tests.fakes.simulated import cluster as simulated
from tests.fakes.simulated.frontends import TRAFFIC
from tests.fakes.simulated.machines import SCHEMA, FakeMachine
from tests.integration import frontend_lab
from tests.integration.cutover_ports import CutoverPorts
from tests.integration.frontend_lab import endpoint, front_ends

from onebaton.context.local import SystemClock
from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import UnavailableError
from onebaton.core.model.facts import ConfigChange
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState, Server
from onebaton.core.ports import Clock, FrontEnds, ZoneApi
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node_files.changes import IMAGE_ARCHIVE
from onebaton.machines.oned.api import OneZone

#: Parameters of a suite's lab.
KINDS = ["simulated", pytest.param("containers", marks=[pytest.mark.integration, pytest.mark.long])]
ZONE_NAME = "lab"
SCHEMAS = {"6.10.0": SCHEMA, "7.0.2": NEXT_SCHEMA}
ELECTION_MS = 1000
#: Deadline of a call that is expected to succeed.
TIMEOUT_S = 120.0
#: Every change is made twice, because a run may die before it learns of the first result.
TWICE = range(2)


class NodeLab(ABC):
    """Two machines with nothing configured. The first has OpenNebula 6.10.0.

    :ivar gone: a machine that does not answer.
    :ivar impostor: a machine with another ssh host key than the known one.
    """

    frontends: FrontEnds
    standby: CutoverPorts
    api: ZoneApi
    clock: Clock
    hosts: list[SshTarget]
    gone: SshTarget
    impostor: SshTarget
    vip: str
    password: Secret

    @abstractmethod
    def write(self, leader: SshTarget) -> None:
        """Add a row to ``template_pool``, as a client."""

    @abstractmethod
    def create_vm(self, leader: SshTarget, name: str) -> int:
        """Create a virtual machine in the state HOLD; returns its id."""

    @abstractmethod
    def list_vms(self, host: SshTarget) -> list[str]:
        """The names of the virtual machines in its database."""

    @abstractmethod
    def corrupt_rows(self, host: SshTarget) -> None:
        """Change every row of ``template_pool`` without a log record."""

    @abstractmethod
    def purge_log(self, host: SshTarget, *, below: int) -> None:
        """Delete old log records, as LOG_RETENTION does."""

    @abstractmethod
    def add_file(self, host: SshTarget, path: str, *, is_conflicting: bool) -> None:
        """Add a configuration file; a conflicting one differs from the second machine's image."""

    @abstractmethod
    def read_image_files(self) -> bytes:
        """The archive of the second machine's configuration files."""

    @abstractmethod
    def restart_oned(self, host: SshTarget) -> None:
        """Kill ``oned`` and start it again, as an operator."""

    @abstractmethod
    def broken_oned(self, host: SshTarget) -> AbstractContextManager[None]:
        """``oned`` ends instead of starting."""

    @abstractmethod
    def slow_oned(self, host: SshTarget) -> AbstractContextManager[None]:
        """``oned`` needs ten minutes to start."""

    @abstractmethod
    def broken_migrator(self, host: SshTarget) -> AbstractContextManager[None]:
        """``onedb`` fails."""

    @abstractmethod
    def stuck(self, leader: SshTarget) -> AbstractContextManager[None]:
        """A leader keeps its virtual IP when it is stopped."""

    @abstractmethod
    def closed_port(self, host: SshTarget, port: int) -> AbstractContextManager[None]:
        """A firewall drops the packets to a port."""

    def wait_for(self, is_done: Callable[[], bool], what: str) -> None:
        """Poll a condition; it is false while an ``oned`` does not answer."""
        deadline = self.clock.monotonic() + PATIENCE_S
        while True:
            with suppress(UnavailableError):
                if is_done():
                    return
            assert self.clock.monotonic() < deadline, f"timed out waiting for {what}"
            self.clock.sleep(0.3)

    def wait_leading(self, host: SshTarget) -> None:
        self.wait_for(
            lambda: (
                self.api.raft_status(endpoint(host)).state is RaftState.LEADER
                and self.frontends.facts(host).holds_vip
            ),
            f"{host.name} to lead",
        )

    def wait_frozen(self, host: SshTarget) -> None:
        """A freeze returns before systemd has seen the end of ``oned``."""
        self.wait_for(lambda: self.read_unit(host) == {"masked"}, f"{host.name} to be inactive")

    def server(self, host: SshTarget) -> Server:
        """The entry of a machine in the zone's server list."""
        return Server(self.hosts.index(host), host.name, endpoint(host))

    def configure(self, host: SshTarget, *servers: Server) -> None:
        """Configure a machine as its :meth:`server`."""
        self.frontends.configuration.configure(
            host, server_id=self.server(host).id, election_timeout_ms=ELECTION_MS, servers=servers
        )

    def bootstrap(self, host: SshTarget) -> None:
        """Make a machine the leader of a new zone."""
        frontends, server = self.frontends, self.server(host)
        frontends.database.create_database(host)
        frontends.secrets.set_password(host, "oneadmin", self.password)
        frontends.configuration.configure(host, server_id=-1, election_timeout_ms=ELECTION_MS)
        frontends.service.start(host, timeout_s=TIMEOUT_S)
        self.api.add_server(server.endpoint, server.name, server.endpoint)
        frontends.service.stop(host, mask=False, timeout_s=TIMEOUT_S)
        self.configure(host, server)
        frontends.service.start(host, timeout_s=TIMEOUT_S)
        self.wait_leading(host)

    def read_unit(self, host: SshTarget) -> set[str]:
        """Which of ``active``, ``enabled``, ``masked`` and ``vip`` a machine's facts report."""
        facts = self.frontends.facts(host)
        flags = {
            "active": facts.oned_active,
            "enabled": facts.oned_enabled,
            "masked": facts.oned_masked,
            "vip": facts.holds_vip,
        }
        return {name for name, is_set in flags.items() if is_set}


@contextmanager
def _changed(target: object, name: str, value: object) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(target, name, value)
        yield


class SimulatedLab(NodeLab):
    """The fakes of the simulated cluster, without its safety checks and its clients."""

    def __init__(self, version: str) -> None:
        self._cluster = cluster = simulated.SimulatedCluster([])
        cluster.guarded = cluster.traffic = False
        cluster.start_s = lambda: 1.0
        cluster.frontends.zone_name = ZONE_NAME
        self.frontends, self.standby = cluster.frontends, cluster.standby
        self.api, self.clock = cluster.api, cluster.clock
        self.hosts = [SshTarget("n1", "10.0.0.11"), SshTarget("n2", "10.0.0.12")]
        for host, its in zip(self.hosts, ("6.10.0", version), strict=True):
            cluster.machines[host.name] = FakeMachine(package_version=its, requires=SCHEMAS[its])
            cluster.endpoints[endpoint(host)] = host.name
        self.gone, self.impostor = (
            SshTarget("gone", "10.0.0.98"),
            SshTarget("impostor", "10.0.0.97"),
        )
        cluster.machines[self.impostor.name] = FakeMachine(trusted=False)
        self.vip, self.password = simulated.VIP, Secret(simulated.PASSWORD)

    def _insert(self, leader: SshTarget, table: str, row: str) -> int:
        oned = self._cluster.raft.oneds[leader.name]
        number = len(oned.database.tables.get(table, {}))
        self._cluster.commit(oned, self._cluster.raft.append(oned, (table, str(number), row)))
        return number

    def write(self, leader: SshTarget) -> None:
        self._insert(leader, TRAFFIC, "written")

    def create_vm(self, leader: SshTarget, name: str) -> int:
        return self._insert(leader, "vm_pool", name)

    def list_vms(self, host: SshTarget) -> list[str]:
        return sorted(self._cluster.database_of(host.name).tables["vm_pool"].values())

    def corrupt_rows(self, host: SshTarget) -> None:
        tables = self._cluster.database_of(host.name).tables
        tables[TRAFFIC] = {key: f"{row} " for key, row in tables[TRAFFIC].items()}

    def purge_log(self, host: SshTarget, *, below: int) -> None:
        self._cluster.database_of(host.name).purge(below)

    def add_file(self, host: SshTarget, path: str, *, is_conflicting: bool) -> None:
        machine = self._cluster.machines[host.name]
        conflict = "the image has another file of this name" if is_conflicting else ""
        machine.changes += (ConfigChange(path, "added", conflict),)

    def read_image_files(self) -> bytes:
        return b""

    def restart_oned(self, host: SshTarget) -> None:
        self._cluster.kill(host.name)
        self._cluster.bring_back(host.name)

    def broken_oned(self, host: SshTarget) -> AbstractContextManager[None]:
        return _changed(self._cluster.machines[host.name], "requires", Schema("0.0.0", "0.0.0"))

    def slow_oned(self, host: SshTarget) -> AbstractContextManager[None]:  # noqa: ARG002 - applies to all
        return _changed(self._cluster, "start_s", lambda: 600.0)

    def broken_migrator(self, host: SshTarget) -> AbstractContextManager[None]:
        return _changed(self._cluster.standby.faults, "migrator", {host.name})

    def stuck(self, leader: SshTarget) -> AbstractContextManager[None]:
        return _changed(self._cluster.machines[leader.name], "stuck", value=True)

    def closed_port(self, host: SshTarget, port: int) -> AbstractContextManager[None]:
        return _changed(self._cluster.machines[host.name], "closed_ports", frozenset({port}))


class ContainerLab(NodeLab):
    """The real adapters and their scripts, on containers with systemd, sshd and MariaDB."""

    def __init__(self, lab: frontend_lab.Lab) -> None:
        self._lab = lab
        self.hosts, self.vip = lab.hosts, lab.vip.address
        self.password = Secret(frontend_lab.PASSWORD)
        session = Secret(f"oneadmin:{frontend_lab.PASSWORD}")
        # The client's public key stands in for the known host key of a machine with an identity.
        other_key = " ".join((lab.folder / "key.pub").read_text().split()[:2])
        self.ssh = lab.as_user("root", lambda _identity: other_key)
        self.frontends = replace(lab.frontends, ssh=self.ssh)
        self.standby = CutoverPorts(
            NewNodes(self.ssh, DatabaseConfig(), self.vip, 2633, 22),
            session=lambda: session,
            accepted=(),
        )
        self.api, self.clock = OneZone(session), SystemClock()
        first = self.hosts[0]
        self.impostor = SshTarget("impostor", first.address, "impostor")
        # A second address of the first machine: ssh fails at once there, not after a timeout.
        self.gone = SshTarget("gone", f"{first.address.rpartition('.')[0]}.98")
        lab.sh(
            first,
            f"ip address add {self.gone.address}/32 dev eth0; nft 'add table inet gone;"
            " add chain inet gone input { type filter hook input priority -20; };"
            f" add rule inet gone input ip daddr {self.gone.address} tcp dport 22"
            " reject with tcp reset;"
            f" add rule inet gone input ip daddr {self.gone.address} drop'",
        )
        for host in self.hosts:
            self._pack_image_files(host)

    def _pack_image_files(self, host: SshTarget) -> None:
        pack = f"tar -C / -czf {IMAGE_ARCHIVE} etc/one var/lib/one/remotes"
        self._lab.sh(host, f"mkdir -p {Path(IMAGE_ARCHIVE).parent}; {pack}")

    def _call(self, host: SshTarget, method: str, *args: object) -> int:
        answer = self._lab.call(host, method, *args)
        assert answer[0], answer
        return int(str(answer[1]))

    def _sql(self, host: SshTarget, statement: str) -> str:
        return self._lab.sh(host, f'mariadb -N opennebula -e "{statement}"')

    @contextmanager
    def _fault(self, host: SshTarget, begin: str, end: str) -> Iterator[None]:
        self._lab.sh(host, begin)
        try:
            yield
        finally:
            self._lab.sh(host, end)

    def _without(self, host: SshTarget, tool: str) -> AbstractContextManager[None]:
        return self._fault(host, f"mv {tool} {tool}.away", f"mv {tool}.away {tool}")

    def write(self, leader: SshTarget) -> None:
        self._call(leader, "one.template.allocate", f'NAME="t{self.clock.monotonic()}"')

    def create_vm(self, leader: SshTarget, name: str) -> int:
        return self._call(leader, "one.vm.allocate", f'NAME="{name}"\nCPU=1\nMEMORY=64', True)

    def list_vms(self, host: SshTarget) -> list[str]:
        return sorted(self._sql(host, "SELECT name FROM vm_pool").split())

    def corrupt_rows(self, host: SshTarget) -> None:
        self._sql(host, "UPDATE template_pool SET body = CONCAT(body, ' ')")

    def purge_log(self, host: SshTarget, *, below: int) -> None:
        self._sql(host, f"DELETE FROM logdb WHERE log_index < {below}")  # noqa: S608 - a number

    def add_file(self, host: SshTarget, path: str, *, is_conflicting: bool) -> None:
        self._lab.sh(host, f"echo operator > {path}")
        if is_conflicting:
            self._lab.sh(self.hosts[1], f"echo image > {path}")
            self._pack_image_files(self.hosts[1])

    def read_image_files(self) -> bytes:
        return base64.b64decode(self._lab.sh(self.hosts[1], f"base64 {IMAGE_ARCHIVE}"))

    def restart_oned(self, host: SshTarget) -> None:
        self._lab.sh(host, "systemctl kill -s KILL opennebula; systemctl restart opennebula")

    def broken_oned(self, host: SshTarget) -> AbstractContextManager[None]:
        return self._without(host, "/usr/bin/oned")

    def slow_oned(self, host: SshTarget) -> AbstractContextManager[None]:
        edit = "sed -i 's/^START_DELAY_S=.*/START_DELAY_S={}/' /etc/one/standin.conf"
        return self._fault(host, edit.format(600), edit.format(1))

    def broken_migrator(self, host: SshTarget) -> AbstractContextManager[None]:
        return self._without(host, "/usr/bin/onedb")

    def stuck(self, leader: SshTarget) -> AbstractContextManager[None]:
        wrapper = "/usr/local/sbin/ip"
        script = '#!/bin/sh\n[ "$2" = del ] || exec /bin/ip "$@"\n'
        write = f"cat > {wrapper} <<'END'\n{script}END\nchmod +x {wrapper}"
        return self._fault(leader, write, f"rm {wrapper}")

    def closed_port(self, host: SshTarget, port: int) -> AbstractContextManager[None]:
        rules = (
            "add table inet fault;"
            " add chain inet fault input { type filter hook input priority 0; };"
            f" add rule inet fault input tcp dport {port} drop"
        )
        return self._fault(host, f"nft '{rules}'", "nft delete table inet fault")


@contextmanager
def open_lab(kind: str, folder: Path, *, version: str, subnet: str) -> Iterator[NodeLab]:
    """A lab of one of the ``KINDS``.

    :param version: of OpenNebula on the second machine.
    :param subnet: the first three numbers of the containers' network.
    """
    if kind == "simulated":
        yield SimulatedLab(version)
        return
    with front_ends(folder, 2, versions=["6.10.0", version], subnet=subnet) as machines:
        lab = ContainerLab(machines)
        with lab.ssh:
            yield lab
