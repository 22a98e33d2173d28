"""Front-end machines over ssh: the port ``FrontEnds`` on real nodes."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.errors import DeadlineError, UnavailableError
from onebaton.core.model.facts import ConfigChange, FrontEndFacts, Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.ports import FrontEnds
from onebaton.machines.node.access.answers import parse_or_raise, query_each
from onebaton.machines.node.access.reachability import find_reachable
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.inspection.facts import facts_script, parse_facts
from onebaton.machines.node.raft.adapter import NodeRaft
from onebaton.machines.node.seeding.adapter import NodeSeeding
from onebaton.machines.node.seeding.seed import Seeding
from onebaton.machines.node.service.boot import explain_boot
from onebaton.machines.node.service.oned_log import hide_secrets
from onebaton.machines.node.service.service import OnedService
from onebaton.machines.node_files import carried
from onebaton.machines.node_files.inherit import NodeSources
from onebaton.machines.node_files.secrets import NodeSecrets
from onebaton.machines.node_files.setup import NodeSetup

#: Timeout for a connection to another server's machine.
TCP_PROBE_S = 5


@dataclass(frozen=True, slots=True)
class FrontEndFiles:
    """What a front-end has besides its database, as archives that hold secrets.

    :param secrets: its ``.one`` and ``.ssh``.
    :param configuration: what was changed there, as ``changed_configuration.sh`` prints it.
    :param carried: what ``inventory.carried`` names; empty if nothing.
    """

    secrets: bytes
    configuration: bytes
    carried: bytes = b""


@dataclass(frozen=True, slots=True)
class SshFrontEnds(NodeAdapter, FrontEnds):
    password: Secret | None
    seeding: Seeding
    sources: NodeSources = field(default_factory=NodeSources)
    _warned: set[ConfigChange] = field(default_factory=set)

    @property
    def service(self) -> OnedService:
        return OnedService(self.ssh, self.config, self.reporter, self.clock)

    @property
    def raft(self) -> NodeRaft:
        return NodeRaft(self.ssh, self.config, self.reporter, self.clock)

    @property
    def database(self) -> NodeSeeding:
        return NodeSeeding(self.ssh, self.config, self.reporter, self.clock, self.seeding)

    @property
    def secrets(self) -> NodeSecrets:
        return NodeSecrets(self.ssh, self.config, self.reporter, self.clock)

    @property
    def configuration(self) -> NodeSetup:
        return NodeSetup(
            self.ssh,
            self.config,
            self.reporter,
            self.clock,
            self.password,
            warned=self._warned,
            sources=self.sources,
        )

    def facts(self, host: SshTarget) -> FrontEndFacts:
        script = facts_script(vips=self._vips, database=self.config.database.name)
        done = self.ssh.run(host, script, what="reading the machine's facts")
        return parse_or_raise(host.name, lambda: parse_facts(done.stdout))

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, FrontEndFacts | Unknown]:
        return query_each(hosts, self.facts)

    def wait_ready(self, host: SshTarget, *, timeout_s: float) -> None:
        poll = partial(self._poll_boot, host, shell.script("machines/node/service/look_boot.sh"))
        wait_for(f"{host.name} to be ready", poll, self.clock, self.reporter, timeout_s=timeout_s)

    def _poll_boot(self, host: SshTarget, script: str) -> Pending | None:
        try:
            done = self.ssh.run(host, script, what="waiting for the boot", check=False)
        except (UnavailableError, DeadlineError) as error:
            return Pending("; ".join([error.message, *error.details[-1:]]), error.details[:-1])
        booting = explain_boot(done.status, f"{done.stdout}\n{done.stderr}")
        if booting or done.status == 0:
            return booting
        lines = [hide_secrets(line) for line in done.stderr.splitlines() if line.strip()]
        return Pending("MariaDB does not answer", lines)

    def read_files(self, host: SshTarget, others: Sequence[SshTarget] = ()) -> FrontEndFiles:
        """Read what a backup needs besides the database; carried files of ``others`` come first."""
        carried_files = carried.read_carried(self.ssh, [*others, host], self.config.fates)
        return FrontEndFiles(
            self.secrets.read_secrets(host), self.configuration.read_changes(host), carried_files
        )

    def write_files(
        self, files: FrontEndFiles, target: SshTarget, *, accepted: Collection[str]
    ) -> None:
        """Install files read on another node; otherwise like :meth:`inherit_configuration`."""
        self.secrets.write_secrets(files.secrets, target)
        self.configuration.write_inventory(files.carried, (), target)
        self.configuration.write_changes(files.configuration, [target], accepted)

    def unreached(
        self, source: SshTarget, target: SshTarget, ports: Sequence[int]
    ) -> tuple[int, ...]:
        answering = find_reachable(
            self.ssh,
            source,
            [(target.address, port) for port in ports],
            connect_timeout_s=round(TCP_PROBE_S * self.config.deadline_factor),
            timeout_s=SHORT_TIMEOUT_S,
            announce=source.address,
        )
        found = {port for _, port in answering}
        return tuple(port for port in ports if port not in found)
