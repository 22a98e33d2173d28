"""The ways to the zone: its API, its platform, and ssh."""

import contextlib
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from onebaton.context.local import Local
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import Node, NodeState, SshTarget, machine_of
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState
from onebaton.core.ports import LockFiles, Platform, ZoneApi
from onebaton.core.state.zone_lock import ZoneLock
from onebaton.machines.definition.platform import with_revisions
from onebaton.machines.frontends import SshFrontEnds
from onebaton.machines.node.access.names import ServerNames, names_note
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.inspection.facts import Examiner
from onebaton.machines.node.lock_files import SshLockFiles
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.seeding.seed import Seeding
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.machines.node.seeding.seed_s3 import S3Staging, SeedInParts
from onebaton.machines.oned.api import OneZone, session_of
from onebaton.machines.oned.probe import Probe
from onebaton.machines.oned.service_probe import ServiceProbe
from onebaton.machines.oned.services import ServiceClient
from onebaton.machines.oned.settle import ELECTION_TIMEOUTS, SILENCE_S, ObservationRetry
from onebaton.machines.platform.factory import make_platform
from onebaton.upgrade.rollout.probing import ServerProbe

if TYPE_CHECKING:
    from onebaton.context.inspector import Inspector

API_TIMEOUT_S = 5.0


class Connected(Local, ABC):
    zone_lock: ZoneLock | None = None

    # The API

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

    def log_in(self, password: Secret) -> None:
        """Make ``api``, and each API that is opened later, use this password or token."""
        self.password = password
        self.api = self.open_api(API_TIMEOUT_S)

    @cached_property
    def server_names(self) -> ServerNames:
        config = self.config
        lines = map(str.split, reversed(config.fates.declared.hosts))
        declared = {name: address for address, *names in lines for name in names}
        return ServerNames(
            config.ssh, config.zone.vips[0].address, declared, names_note(self.store)
        )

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

    @abstractmethod
    def _clear_for_removal(self, nodes: Sequence[Node]) -> None:
        """Save what only these nodes have, and raise an error unless they may be destroyed.

        The platform calls this before it destroys a node, whichever command has asked for that.
        """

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
    def lock_files(self) -> LockFiles:
        return SshLockFiles(self.ssh)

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
        from onebaton.core.state.aws_session import S3Service

        passage = S3Staging(S3Service(self.config.seed_place, self.config.s3))
        return SeedInParts(self.ssh, self.reporter, passage)

    @cached_property
    def examiner(self) -> Examiner:
        return Examiner(self.ssh, self.config, self.clock)

    @cached_property
    def inspector(self) -> "Inspector":
        from onebaton.context.inspector import Inspector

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
