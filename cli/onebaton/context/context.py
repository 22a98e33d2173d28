"""The adapters of the features."""

from collections.abc import Collection
from functools import cached_property, partial
from typing import TYPE_CHECKING

from onebaton.context.guarded import Guarded
from onebaton.core.model.federation import Peer
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import CutoverPorts, Hypervisors
from onebaton.core.views import WorkloadsView
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.drivers.hypervisors import SshHypervisors
from onebaton.machines.node.migration.repair import Repairer
from onebaton.machines.node.state_copy import StateCopies
from onebaton.maintenance.jobs.adapter import SshJobs
from onebaton.upgrade.cutover.nodes.adapters import make_cutover_ports
from onebaton.upgrade.rehearsal.isolation import NodeIsolation
from onebaton.upgrade.rehearsal.migrations import Migrations
from onebaton.zone.divergence.adapter import SshDatabases
from onebaton.zone.divergence.check import DivergenceCheck
from onebaton.zone.divergence.ports import Databases
from onebaton.zone.federation.api import OneFederation
from onebaton.zone.federation.master import Master
from onebaton.zone.federation.nodes import SshFederatedNodes
from onebaton.zone.federation.ports import FederatedNodes, FederationApi
from onebaton.zone.federation.role import Role
from onebaton.zone.federation.slave import Slave

if TYPE_CHECKING:
    from onebaton.checks.cloud.guard import Cloud
    from onebaton.machines.node_files.overlay.in_effect import NodeOverlays
    from onebaton.maintenance.hypervisors.ports import HostMachines, HostPool
    from onebaton.maintenance.passwords.adapter import Logins
    from onebaton.maintenance.renewal.adapter import SecretFiles
    from onebaton.upgrade.rollback.ports import Reversal


class Context(Guarded):
    """One zone or clone. Its connections are closed at the end of a ``with`` block."""

    # Checks and repairs

    @cached_property
    def cloud(self) -> "Cloud":
        from onebaton.checks.cloud import compare, probe

        return compare.SshCloud(
            probe.Probe(self.ssh, self.config), self.open_api(60.0), self.accepted.items
        )

    @cached_property
    def divergence(self) -> DivergenceCheck:
        return DivergenceCheck(self.databases, self.reporter, lambda: self.zone_lock is not None)

    @cached_property
    def databases(self) -> Databases:
        return SshDatabases(self.ssh, self.config.database.name, self.config.deadline_factor)

    @cached_property
    def repairer(self) -> Repairer:
        execute = partial(self.execute_sql, self.vip_endpoint)
        return Repairer(self._new_nodes, execute, self.reporter.progress)

    # Rehearsal, cut-over and rollback

    @cached_property
    def migrations(self) -> Migrations:
        return Migrations(self._new_nodes)

    def try_workloads(
        self, server: SshTarget, node: SshTarget, replica: str, known: Collection[str]
    ) -> WorkloadsView:
        from onebaton.upgrade.trials.sandbox.sandboxes import Sandboxes
        from onebaton.upgrade.trials.trial import try_workloads

        sandboxes = Sandboxes(self._new_nodes, server, node, self.reporter)
        return try_workloads(sandboxes, replica, known)

    @cached_property
    def isolation(self) -> NodeIsolation:
        return NodeIsolation(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def cutover(self) -> CutoverPorts:
        tables, record = {*self.accepted.tables}, self.notes.cutover.load()
        if record is not None and record.is_switching:
            # An interrupted cut-over resumes with the losses that were accepted for it.
            tables.update(AcceptedLosses.parse(record.accepted).tables)
        return make_cutover_ports(self._new_nodes, self.reporter, self.session, tables)

    @cached_property
    def reversal(self) -> "Reversal":
        from onebaton.upgrade.rollback.databases import adapter, machines

        is_clone = self.config.clone is not None
        return adapter.SshReversal(machines.Machines(self._new_nodes, self.reporter, is_clone))

    # Hypervisors

    @cached_property
    def hypervisors(self) -> Hypervisors:
        return SshHypervisors(self.ssh, self.config.database.name, self.config.zone.port)

    @cached_property
    def host_pool(self) -> "HostPool":
        from onebaton.maintenance.hypervisors.pool import OneHostPool

        return OneHostPool(self.open_api(60.0), self.config.verification.timeout_s)

    @cached_property
    def host_machines(self) -> "HostMachines":
        from onebaton.checks.cloud import probe
        from onebaton.maintenance.hypervisors.machines import SshHostMachines

        config = self.config
        own = config.host_upgrade.ssh.model_dump(exclude_none=True)
        ssh = Ssh(
            config.ssh.model_copy(update=own),
            known_hosts=config.local_directory / "known_hypervisors",
            host_key=str,
            deadline_factor=config.deadline_factor,
            resolve=self.server_names.resolve,
        )
        at_leader = probe.Probe(self.ssh, config)
        return SshHostMachines(at_leader, self.enter_context(ssh), self.read_secret)

    # The federation

    @cached_property
    def role(self) -> Role:
        zone = self.config.zone
        if zone.federation is None:
            return Role(self.api)
        is_master = zone.role == "master"
        return (Master if is_master else Slave)(
            self.api,
            self.federation_api,
            self.federated_nodes,
            own=Peer(zone.id, zone.name, self.vip_endpoint),
            master=self.vip_endpoint if is_master else zone.master_endpoint,
            unchecked=self.accepted.zones,
            clock=self.clock,
            reporter=self.reporter,
            timeout_s=self.config.timeouts.election_s,
            deadline_factor=self.config.deadline_factor,
        )

    @cached_property
    def federation_api(self) -> FederationApi:
        return OneFederation(self.open_api(15.0), self.config.zone.id)

    @cached_property
    def federated_nodes(self) -> FederatedNodes:
        return SshFederatedNodes(self._new_nodes, self.session)

    # Upkeep of the nodes

    @cached_property
    def overlays(self) -> "NodeOverlays":
        from onebaton.machines.node_files.overlay.in_effect import NodeOverlays

        return NodeOverlays(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def secret_files(self) -> "SecretFiles":
        from onebaton.maintenance.renewal.adapter import SecretFiles

        return SecretFiles(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def logins(self) -> "Logins":
        from onebaton.maintenance.passwords.adapter import Logins

        open_api = partial(self.open_api, 15.0)
        return Logins(self.ssh, self.config, self.reporter, self.clock, open_api)

    @cached_property
    def state_copies(self) -> StateCopies:
        return StateCopies(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def jobs(self) -> SshJobs:
        return SshJobs(self.ssh, self.config, self.reporter, self.clock)
