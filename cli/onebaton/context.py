"""The configuration and the ports that a use case works with; each is built on first use."""

import contextlib
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from onebaton.backup.restic import Restic, locate
from onebaton.clone.clone import CONFIG_FILE
from onebaton.config.load import load
from onebaton.config.schema import BackupConfig, ClusterConfig
from onebaton.config.types import SecretSource, secrets_in
from onebaton.cutover.nodes.adapters import make_cutover_ports
from onebaton.definition.platform import with_revisions
from onebaton.definition.records import Definitions
from onebaton.divergence.adapter import SshDatabases
from onebaton.divergence.check import DivergenceCheck
from onebaton.divergence.ports import Databases
from onebaton.errors import OnebatonError, RefusedError, UsageError
from onebaton.federation.api import OneFederation
from onebaton.federation.master import Master
from onebaton.federation.nodes import SshFederatedNodes
from onebaton.federation.ports import FederatedNodes, FederationApi
from onebaton.federation.role import Role
from onebaton.federation.slave import Slave
from onebaton.frontends import SshFrontEnds
from onebaton.image.catalogue import Catalogue
from onebaton.jobs.adapter import SshJobs
from onebaton.localfiles.adapter import SshDisks
from onebaton.localfiles.archives import Archives
from onebaton.localfiles.mover import Mover
from onebaton.localfiles.notes import FileNotes
from onebaton.localfiles.ports import Disks
from onebaton.localfiles.removal import Added, RemovalGuard
from onebaton.model.federation import Peer
from onebaton.model.former_formats import migrate_clone_settings
from onebaton.model.losses import AcceptedLosses
from onebaton.model.node import Node, NodeState, SshTarget, machine_of
from onebaton.model.secret import Secret
from onebaton.model.zone import RaftState, xmlrpc_endpoint
from onebaton.node.access.names import ServerNames, names_note
from onebaton.node.access.ssh import Ssh
from onebaton.node.drivers.hypervisors import SshHypervisors
from onebaton.node.inspection.facts import Examiner
from onebaton.node.lock_files import SshLockFiles
from onebaton.node.migration.new_nodes import NewNodes
from onebaton.node.migration.repair import Repairer
from onebaton.node.seeding.seed import Seeding
from onebaton.node.seeding.seed_pipes import SeedByPipes
from onebaton.node.seeding.seed_s3 import S3Staging, SeedInParts
from onebaton.node.state_copy import StateCopies
from onebaton.notes import Notes, open_notes
from onebaton.options import Options
from onebaton.platform.factory import make_platform
from onebaton.platform.terraform import ClusterLock
from onebaton.ports import (
    CutoverPorts,
    Hypervisors,
    LockFiles,
    Platform,
    Reporter,
    Store,
    ZoneApi,
)
from onebaton.rehearsal.isolation import NodeIsolation
from onebaton.rehearsal.migrations import Migrations
from onebaton.rollout.notices import Notify, Webhook
from onebaton.rollout.probing import ServerProbe
from onebaton.rollout.staging.hooks import run_program
from onebaton.state.lock import Lock, held
from onebaton.state.secrets import resolve, withhold_secret_env
from onebaton.state.store import DirectoryStore
from onebaton.state.zone_lock import ZoneLock
from onebaton.views import Initiator, WorkloadsView
from onebaton.zone.api import OneZone, session_of
from onebaton.zone.probe import Probe
from onebaton.zone.service_probe import ServiceProbe
from onebaton.zone.services import ServiceClient
from onebaton.zone.settle import ELECTION_TIMEOUTS, SILENCE_S, ObservationRetry

if TYPE_CHECKING:
    from onebaton.cloud.guard import Cloud
    from onebaton.configuration.overlay.in_effect import NodeOverlays
    from onebaton.hypervisors.ports import HostMachines, HostPool
    from onebaton.inspector import Inspector
    from onebaton.operations.handover.driver_results import DriverResults, Run
    from onebaton.operations.handover.ports import Drivers
    from onebaton.operations.ports import Operations
    from onebaton.passwords.adapter import Logins
    from onebaton.renewal.adapter import SecretFiles
    from onebaton.rollback.ports import Reversal

#: Asks the operator whether to do something, in words that follow "this would"; the second text is
#: a word to type instead of "y". Raises an error unless the answer is yes.
Confirm = Callable[[str, str], None]
API_TIMEOUT_S = 5.0


class SystemClock:
    now = staticmethod(time.time)
    monotonic = staticmethod(time.monotonic)
    sleep = staticmethod(time.sleep)


class Context(contextlib.ExitStack):
    """One zone or clone. Its connections are closed at the end of a ``with`` block."""

    clock = SystemClock()
    #: The change that holds the zone's lock.
    run: "Run | None" = None
    zone_lock: ZoneLock | None = None

    def __init__(self, options: Options, reporter: Reporter, confirm: Confirm) -> None:
        super().__init__()
        self.options, self.reporter, self.confirm = options, reporter, confirm
        self._lock = ClusterLock(may_break=options.break_lock)

    def derive(self, **options: Any) -> Self:  # noqa: ANN401 - fields of Options
        """A new context with other options, for instance of a clone."""
        return type(self)(replace(self.options, **options), self.reporter, self.confirm)

    # Configuration

    @cached_property
    def config(self) -> ClusterConfig:
        given = self.options
        config = load(given.config, version=given.version, state=given.state)
        if given.clone is not None:
            own = config.clones_directory / given.clone / CONFIG_FILE
            if not own.is_file():
                raise UsageError(
                    f"there is no clone {given.clone!r} here",
                    resolution="List the clones: onebaton clone list",
                )
            section = config.configuration and config.configuration.without_secret_files()
            config = load(own, version=given.version, migrate=migrate_clone_settings)
            config = config.model_copy(update={"configuration": section})
        withhold_secret_env(*dict(secrets_in(config)).values())
        return config

    @cached_property
    def accepted(self) -> AcceptedLosses:
        config = self.config
        reviewed = config.accept_loss.get(config.image.version, ())
        return AcceptedLosses.parse((*self.options.accepted, *reviewed))

    def read_secret(self, source: SecretSource, key: str, whole: bool = False) -> Secret:
        config = self.config
        user = config.zone.credentials.user if key == "zone.credentials.password" else None
        return resolve(
            source, key=key, reporter=self.reporter, aws=config.secrets, whole=whole, user=user
        )

    @cached_property
    def password(self) -> Secret:
        return self.read_secret(self.config.zone.credentials.password, "zone.credentials.password")

    def log_in(self, password: Secret) -> None:
        """Make ``api``, and each API that is opened later, use this password or token."""
        self.password = password
        self.api = self.open_api(API_TIMEOUT_S)

    def session(self) -> Secret:
        return session_of(self.config.zone.credentials.user, self.password)

    def endpoint(self, address: str) -> str:
        return xmlrpc_endpoint(address, self.config.zone.port)

    @property
    def vip_endpoint(self) -> str:
        return self.endpoint(self.config.zone.vips[0].address)

    # State

    @cached_property
    def store(self) -> Store:
        return self._open_store(self.config.state)

    @cached_property
    def catalogue(self) -> Catalogue:
        """A clone uses the images of its zone."""
        clone = self.config.clone
        return Catalogue(self.store if clone is None else self._open_store(clone.images))

    def _open_store(self, location: str) -> Store:
        if "://" not in location:
            return DirectoryStore(Path(location))
        from onebaton.state.s3 import S3Store

        return S3Store(location, self.config.s3)

    @cached_property
    def notes(self) -> Notes:
        return open_notes(self.store, DirectoryStore(self.config.local_directory))

    @contextlib.contextmanager
    def hold_lock(self, command: str) -> Iterator[Lock]:
        """Lock the state; other runs are shown ``command``, the words without options."""
        line = self.options.command_line(command)
        with held(
            self.store, self.clock, self.reporter, line, break_lock=self.options.break_lock
        ) as lock:
            self._lock.is_held = True
            try:
                yield lock
            finally:
                self._lock.is_held = False

    @cached_property
    def lock_files(self) -> LockFiles:
        return SshLockFiles(self.ssh)

    @property
    def backup_settings(self) -> BackupConfig:
        if self.config.backup is None:
            raise RefusedError(
                "no repository for backups is configured",
                resolution=f"Add the section `backup` to {self.options.config} (docs/backups.md).",
            )
        return self.config.backup

    @cached_property
    def backups(self) -> Restic:
        settings = self.backup_settings
        return Restic(
            locate(settings.repository, self.options.config.absolute().parent),
            self.read_secret(settings.password, "backup.password"),
            zone=self.config.zone.name,
            cache=self.config.local_directory / "restic",
            reporter=self.reporter,
        )

    # The zone

    @cached_property
    def api(self) -> ZoneApi:
        return self.open_api(API_TIMEOUT_S)

    def open_api(
        self,
        timeout_s: float,
        password: Secret | None = None,
        *,
        connect_timeout_s: float = 2.0,
        scale: bool = True,
    ) -> OneZone:
        """Open the API. ``scale`` applies the configured factor to its deadlines."""
        return OneZone(
            session_of(self.config.zone.credentials.user, password or self.password),
            zone_id=self.config.zone.id,
            timeout_s=timeout_s,
            connect_timeout_s=min(connect_timeout_s, timeout_s),
            deadline_factor=self.config.deadline_factor if scale else 1.0,
            resolve=self.server_names.resolve,
        )

    @cached_property
    def server_names(self) -> ServerNames:
        config = self.config
        lines = map(str.split, reversed(config.fates.declared.hosts))
        declared = {name: address for address, *names in lines for name in names}
        return ServerNames(
            config.ssh, config.zone.vips[0].address, declared, names_note(self.store)
        )

    @cached_property
    def divergence(self) -> DivergenceCheck:
        return DivergenceCheck(self.databases, self.reporter, lambda: self.zone_lock is not None)

    @cached_property
    def databases(self) -> Databases:
        return SshDatabases(self.ssh, self.config.database.name, self.config.deadline_factor)

    def execute_sql(self, endpoint: str, statement: str) -> None:
        """Run a statement through Raft, on all servers of this zone."""
        self.open_api(60.0).request(endpoint, "system.sql", statement, False)

    @cached_property
    def observation_retry(self) -> ObservationRetry:
        factor, timeout_s = self.config.deadline_factor, self.config.oned.election_timeout_ms / 1000
        election_s = ELECTION_TIMEOUTS * timeout_s * factor
        return ObservationRetry(self.clock, self.reporter, SILENCE_S * factor, election_s)

    @contextlib.contextmanager
    def open_probe(self, *, start: bool = True) -> Iterator[ServerProbe | None]:
        """Probe the zone while the block runs; at its end the probe's document is removed."""
        settings = self.config.rollout.probe
        if start and not settings.enabled:
            yield None
            return
        probe = Probe(
            self.open_api(settings.timeout_s, connect_timeout_s=settings.timeout_s, scale=False),
            self.clock,
            vip_endpoint=self.vip_endpoint,
            rate_hz=settings.rate_hz,
            member_write_rate_hz=settings.member_write_rate_hz,
            timeout_s=settings.timeout_s,
        )
        client = ServiceClient(self.config.zone.vips[0].address, self.session)
        services = ServiceProbe(client.is_served, self.clock, lambda: probe.expects_downtime)
        if start:
            probe.start()
        try:
            yield ServerProbe(probe, services)
        finally:
            services.stop()
            if (problem := probe.stop().problem) is not None:
                self.reporter.warn(problem)

    @cached_property
    def cloud(self) -> "Cloud":
        from onebaton.cloud import compare, probe

        return compare.SshCloud(
            probe.Probe(self.ssh, self.config), self.open_api(60.0), self.accepted.items
        )

    @cached_property
    def operations(self) -> "Operations":
        from onebaton.operations.adapter import SshOperations

        return SshOperations(self.ssh, self.open_api(60.0), self.config.database.name)

    @cached_property
    def drivers(self) -> "Drivers":
        from onebaton.operations.handover.adapter import SshDrivers

        return SshDrivers(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def driver_results(self) -> "DriverResults":
        from onebaton.operations.handover.driver_results import DriverResults

        return DriverResults(
            self.drivers,
            self.operations,
            self.mover,
            self.notes.drivers,
            self.clock,
            self.reporter,
            self.config.deadline_factor,
            self.accepted.items,
            lambda: self.run,
        )

    @cached_property
    def hypervisors(self) -> Hypervisors:
        return SshHypervisors(self.ssh, self.config.database.name, self.config.zone.port)

    @cached_property
    def host_pool(self) -> "HostPool":
        from onebaton.hypervisors.pool import OneHostPool

        return OneHostPool(self.open_api(60.0), self.config.verification.timeout_s)

    @cached_property
    def host_machines(self) -> "HostMachines":
        from onebaton.cloud import probe
        from onebaton.hypervisors.machines import SshHostMachines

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

    # Machines

    @cached_property
    def platform(self) -> Platform:
        platform = self._open_platform()
        platform.guard_removals(self._clear_for_removal)
        return with_revisions(platform, self.definitions)

    def _open_platform(self) -> Platform:
        return make_platform(
            self.config,
            self.reporter,
            self.clock,
            lambda: self.ssh,
            self,
            lock=self._lock,
            read_secret=self.read_secret,
        )

    @cached_property
    def ssh(self) -> Ssh:
        known_hosts = self.config.local_directory / "known_hosts"
        ssh = Ssh(
            self.config.ssh,
            known_hosts=known_hosts,
            host_key=self.platform.host_key,
            node_user=None if self.config.platform.kind == "module" else "root",
            deadline_factor=self.config.deadline_factor,
            resolve=self.server_names.resolve,
        )
        return self.enter_context(ssh)

    @cached_property
    def frontends(self) -> SshFrontEnds:
        source = self.config.database.password
        return SshFrontEnds(
            self.ssh,
            self.config,
            password=self.read_secret(source, "database.password") if source is not None else None,
            seeding=self._choose_seeding(),
            reporter=self.reporter,
            clock=self.clock,
            sources=self.definitions,
        )

    def _choose_seeding(self) -> Seeding:
        if self.config.seed.via != "s3":
            return SeedByPipes(self.ssh, self.reporter)
        from onebaton.state.aws_session import S3Service

        passage = S3Staging(S3Service(self.config.seed_place, self.config.s3))
        return SeedInParts(self.ssh, self.reporter, passage)

    @cached_property
    def examiner(self) -> Examiner:
        return Examiner(self.ssh, self.config, self.clock)

    @cached_property
    def inspector(self) -> "Inspector":
        from onebaton.inspector import Inspector

        return Inspector(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def _new_nodes(self) -> NewNodes:
        return NewNodes(
            self.ssh,
            database=self.config.database,
            vips=" ".join(vip.address for vip in self.config.zone.vips),
            port=self.config.zone.port,
            ssh_port=self.config.ssh.port,
            zone_id=self.config.zone.id,
            role=self.config.zone.role,
            solo_address=self.config.zone.solo_address,
            monitored_at=self.config.zone.monitored_at,
        )

    @cached_property
    def migrations(self) -> Migrations:
        return Migrations(self._new_nodes)

    def try_workloads(
        self, server: SshTarget, node: SshTarget, replica: str, known: Collection[str]
    ) -> WorkloadsView:
        from onebaton.workloads.sandbox.sandboxes import Sandboxes
        from onebaton.workloads.trial import try_workloads

        sandboxes = Sandboxes(self._new_nodes, server, node, self.reporter)
        return try_workloads(sandboxes, replica, known)

    @cached_property
    def isolation(self) -> NodeIsolation:
        return NodeIsolation(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def repairer(self) -> Repairer:
        execute = partial(self.execute_sql, self.vip_endpoint)
        return Repairer(self._new_nodes, execute, self.reporter.progress)

    @cached_property
    def cutover(self) -> CutoverPorts:
        tables, record = {*self.accepted.tables}, self.notes.cutover.load()
        if record is not None and record.is_switching:
            # An interrupted cut-over resumes with the losses that were accepted for it.
            tables.update(AcceptedLosses.parse(record.accepted).tables)
        return make_cutover_ports(self._new_nodes, self.reporter, self.session, tables)

    @cached_property
    def reversal(self) -> "Reversal":
        from onebaton.rollback.databases import adapter, machines

        is_clone = self.config.clone is not None
        return adapter.SshReversal(machines.Machines(self._new_nodes, self.reporter, is_clone))

    # What defines the nodes

    @cached_property
    def definitions(self) -> Definitions:
        return Definitions(self.store, self.config, self.read_secret)

    @cached_property
    def overlays(self) -> "NodeOverlays":
        from onebaton.configuration.overlay.in_effect import NodeOverlays

        return NodeOverlays(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def secret_files(self) -> "SecretFiles":
        from onebaton.renewal.adapter import SecretFiles

        return SecretFiles(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def logins(self) -> "Logins":
        from onebaton.passwords.adapter import Logins

        open_api = partial(self.open_api, 15.0)
        return Logins(self.ssh, self.config, self.reporter, self.clock, open_api)

    @cached_property
    def state_copies(self) -> StateCopies:
        return StateCopies(self.ssh, self.config, self.reporter, self.clock)

    # What only one machine has

    @cached_property
    def disks(self) -> Disks:
        return SshDisks(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def archives(self) -> Archives:
        return Archives(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def mover(self) -> Mover:
        is_clone = self.config.clone is not None
        notes, accepted = FileNotes(self.store), self.accepted.items
        return Mover(self.disks, self.reporter, notes, is_clone, accepted, self._require_lock)

    def _require_lock(self) -> None:
        if self.zone_lock is not None:
            self.zone_lock.require()

    @cached_property
    def removal(self) -> RemovalGuard:
        return RemovalGuard(
            self.mover,
            lambda: self.frontends.configuration,
            self.find_servers,
            self._list_kept,
            self._list_added,
            is_vanished_safe=self.config.platform.kind == "podman",
        )

    @cached_property
    def removal_checks(self) -> list[Callable[[], None]]:
        """What the running step requires right before a node is destroyed."""
        return []

    def _clear_for_removal(self, nodes: Sequence[Node]) -> None:
        """Save what only these nodes have, and raise an error unless they may be destroyed.

        The platform calls this before it destroys a node, whichever command has asked for that.
        """
        if not self.removal.gives_up_all and self.config.clone is None:
            self.driver_results.clear_for_removal(nodes)
        self.removal.clear(nodes)
        self._require_lock()
        for check in self.removal_checks:
            check()
        if self.zone_lock is not None:
            self.zone_lock.forget([node.host for node in nodes])

    def find_servers(self) -> tuple[SshTarget | None, Sequence[SshTarget]]:
        """The leader's machine and those of all servers; without a leader, the running nodes."""
        nodes, solo = self.platform.nodes(), self.config.zone.solo_address
        for endpoint in (self.vip_endpoint, *([self.endpoint(solo)] if solo else [])):
            with contextlib.suppress(OnebatonError):
                status = self.api.raft_status(endpoint)
                if status.state is RaftState.SOLO and solo:
                    return SshTarget(solo, solo), [SshTarget(solo, solo)]
                if status.state is RaftState.LEADER:
                    hosts = {s.id: machine_of(s, nodes) for s in self.api.zone(endpoint).servers}
                    return hosts.get(status.server_id), [*hosts.values()]
        return None, [node.host for node in nodes if node.state is NodeState.RUNNING]

    def _list_kept(self) -> list[SshTarget]:
        record, nodes = self.notes.cutover.load(), self.platform.nodes()
        return [machine_of(server, nodes) for server in record.kept_servers] if record else []

    def _list_added(self, hosts: Sequence[SshTarget]) -> Added:
        from onebaton.adoption.inventory import list_edited_paths

        inventory = self.inspector.take_inventory(hosts)
        return list_edited_paths(inventory, self.config), inventory.unread

    # The operator's own systems

    @cached_property
    def initiator(self) -> Initiator:
        from onebaton.report.initiator import find_initiator

        return find_initiator(self.options.config, self.config.configuration)

    @cached_property
    def jobs(self) -> SshJobs:
        return SshJobs(self.ssh, self.config, self.reporter, self.clock)

    def run_hook(
        self, command: Sequence[str], variables: Mapping[str, str], timeout_s: float, what: str
    ) -> int:
        return run_program(self.reporter, command, variables, timeout_s, what)

    @contextlib.contextmanager
    def open_webhook(self) -> Iterator[Notify]:
        """A change does not fail because its notices cannot be sent."""
        settings, url = self.config.notify, None
        if settings.url is not None:
            try:
                url = self.read_secret(settings.url, "notify.url")
            except OnebatonError as error:
                self.reporter.warn(f"no notices of this run are sent: {error.message}")
        if url is None:
            yield lambda _notice: None
            return
        with Webhook(
            url,
            self.reporter,
            events=settings.events,
            timeout_s=settings.timeout_s,
            attempts=settings.attempts,
        ) as webhook:
            yield webhook.send
