"""Front-end machines over ssh: the port ``FrontEnds`` on real nodes."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial

from onebaton import shell
from onebaton.errors import DeadlineError, UnavailableError
from onebaton.model.facts import FrontEndFacts, LogPosition, Unknown
from onebaton.model.node import SshTarget
from onebaton.model.secret import Secret
from onebaton.model.zone import Server, Zone
from onebaton.node.access.answers import parse_or_raise, query_each
from onebaton.node.access.reachability import find_reachable
from onebaton.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.node.config import carried
from onebaton.node.config.declared import apply_declared
from onebaton.node.config.inherit import NodeChanges
from onebaton.node.config.secrets import NodeSecrets, write_auth
from onebaton.node.config.setup import NodeSetup
from onebaton.node.database import object_xml
from onebaton.node.inspection.facts import facts_script, parse_facts
from onebaton.node.raft import raft_log, row_sync
from onebaton.node.seeding.seed import Seeding
from onebaton.parallel import on_all
from onebaton.ports import Checksums, FrontEnds
from onebaton.waiting import Pending, wait_for

#: Holds the zone's servers as ``oned`` learned them when onebaton last started it, such as
#: ``3@10.0.0.21``, separated by blanks. The same name with ``.next`` is for the next start.
KNOWN_SERVERS = "/var/lib/onebaton/known-servers"
#: For shipping the records that were written since the seed: usually few, after a weekend many.
SHIP_TIMEOUT_S = 3600.0
#: Timeout for a connection to another server's machine.
KNOCK_S = 5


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
class SshFrontEnds(NodeSetup, NodeSecrets, NodeChanges, FrontEnds):
    seeding: Seeding

    def facts(self, host: SshTarget) -> FrontEndFacts:
        script = facts_script(vips=self._vips, database=self.config.database.name)
        done = self.ssh.run(host, script, what="reading the machine's facts")
        return parse_or_raise(host.name, lambda: parse_facts(done.stdout))

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, FrontEndFacts | Unknown]:
        return query_each(hosts, self.facts)

    def wait_ready(self, host: SshTarget, *, timeout_s: float) -> None:
        booted = "timeout 5 systemctl is-system-running --wait || true"
        script = f"{shell.script('node/database/sql.sh')}{booted}\nsql -e 'DO 1'"
        poll = partial(self._poll_boot, host, script)
        wait_for(f"{host.name} to be ready", poll, self.clock, self.reporter, timeout_s=timeout_s)

    def _poll_boot(self, host: SshTarget, script: str) -> Pending | None:
        try:
            done = self.ssh.run(host, script, what="waiting for the boot", check=False)
        except (UnavailableError, DeadlineError) as error:
            return Pending("; ".join([error.message, *error.details[-1:]]))
        state = done.stdout.strip()
        if state not in ("running", "degraded"):
            return Pending(f"the boot is {state or 'not over'}")
        return None if done.status == 0 else Pending("MariaDB does not answer")

    def read_files(self, host: SshTarget, others: Sequence[SshTarget] = ()) -> FrontEndFiles:
        """Read what a backup needs besides the database; carried files of ``others`` come first."""
        carried_files = carried.read_carried(self.ssh, [*others, host], self.config.fates)
        return FrontEndFiles(self.read_secrets(host), self.read_changes(host), carried_files)

    def write_files(
        self, files: FrontEndFiles, target: SshTarget, *, accepted: Collection[str]
    ) -> None:
        """Install files read on another node; otherwise like :meth:`inherit_configuration`."""
        self.write_secrets(files.secrets, target)
        self._apply_inventory(files.carried, (), target)
        self.write_changes(files.configuration, [target], accepted)

    def set_password(self, host: SshTarget, user: str, password: Secret) -> None:
        write_auth(self.ssh, host, user, password)

    def apply_inventory(self, sources: Sequence[SshTarget], targets: Sequence[SshTarget]) -> None:
        archive = carried.read_carried(self.ssh, sources, self.config.fates)
        on_all(targets, partial(self._apply_inventory, archive, [s.name for s in sources]))

    def _apply_inventory(self, archive: bytes, origins: Sequence[str], target: SshTarget) -> None:
        # The files come first: a mount may need its credentials.
        if archive:
            carried.write_carried(self.ssh, target, archive, self.config.fates, origins)
        apply_declared(self.ssh, target, self.config.fates.declared)
        if units := self.config.fates.baked_names("unit"):
            script = shell.script("node/config/start_failed.sh", units="\n".join(units))
            timeout_s = SHORT_TIMEOUT_S * (1 + len(units))
            self.ssh.run(target, script, timeout_s=timeout_s, what="starting the baked units")

    # The database

    def seed(self, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float) -> None:
        self.seeding.seed(self.config.database.name, source, targets, timeout_s=timeout_s)

    def log_position(self, host: SshTarget) -> LogPosition:
        return raft_log.position(self._db(host))

    def ship_log(
        self,
        source: SshTarget,
        target: SshTarget,
        *,
        up_to: int | None = None,
        keep_list: bool = False,
    ) -> int:
        warn, progress = self.reporter.warn, self.reporter.progress
        with self._db(target).write_session(timeout_s=SHIP_TIMEOUT_S) as session:
            if source.address == self.config.zone.solo_address:
                with self._db(source).session(timeout_s=SHIP_TIMEOUT_S) as reading:
                    return row_sync.sync(
                        reading, session, is_stopped=up_to is not None, progress=progress
                    )
            return raft_log.ship(
                self._db(source),
                session,
                warn=warn,
                progress=progress,
                up_to=up_to,
                kept_zone=self.config.zone.id if keep_list else None,
            )

    def stored_zone(self, host: SshTarget) -> Zone:
        return object_xml.read_zone(self._db(host), self.config.zone.id)

    def table_checksums(self, host: SshTarget) -> Checksums:
        self.reporter.progress(f"computing the checksums of the tables on {host.name}")
        return raft_log.read_checksums(self._db(host), self.config.deadline_factor)

    def checksums_at_equal_index(
        self, one: SshTarget, other: SshTarget
    ) -> tuple[Checksums, Checksums]:
        self.reporter.progress(f"comparing the tables of {one.name} and {other.name}")
        return raft_log.read_checksum_pair(
            self._db(one), self._db(other), self.config.deadline_factor
        )

    def unreached(
        self, source: SshTarget, target: SshTarget, ports: Sequence[int]
    ) -> tuple[int, ...]:
        answering = find_reachable(
            self.ssh,
            source,
            [(target.address, port) for port in ports],
            patience_s=round(KNOCK_S * self.config.deadline_factor),
            timeout_s=SHORT_TIMEOUT_S,
            announce=source.address,
        )
        found = {port for _, port in answering}
        return tuple(port for port in ports if port not in found)

    def note_known(self, host: SshTarget, servers: Sequence[Server]) -> None:
        learn = f"{shell.script('node/service/unit.sh')}learn_servers"
        lines = [learn for server in servers if server.address == host.address]
        # A server that onebaton has not started, or that waits outside of the zone, has no file.
        lines.append(f"[ -e {KNOWN_SERVERS} ] || exit 0")
        for server in servers:
            listed = replace(server, foreseen_in=None).known_as
            lines.append(f"sed -i 's/{server.known_as}\\b/{listed}/' {KNOWN_SERVERS}")
        self._run(host, "\n".join(lines), "noting what oned knows")

    def note_parked(self, host: SshTarget, at: float | None) -> None:
        script = shell.script("node/service/note_parked.sh", at="" if at is None else f"{at:.3f}")
        self._run(host, script, "noting that it is parked")
