"""The port ``FrontEndRaft`` on real nodes."""

from collections.abc import Sequence
from dataclasses import replace

from onebaton.core import shell
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server, Zone
from onebaton.core.ports import Checksums
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.raft import parity, raft_log, row_sync

#: Holds the zone's servers as ``oned`` learned them when onebaton last started it, such as
#: ``3@10.0.0.21``, separated by blanks. The same name with ``.next`` is for the next start.
KNOWN_SERVERS = "/var/lib/onebaton/known-servers"
#: For shipping the records that were written since the seed: usually few, after a weekend many.
SHIP_TIMEOUT_S = 3600.0


class NodeRaft(NodeAdapter):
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
        return parity.read_checksums(self._db(host), self.config.deadline_factor)

    def checksums_at_equal_index(
        self, one: SshTarget, other: SshTarget
    ) -> tuple[Checksums, Checksums]:
        self.reporter.progress(f"comparing the tables of {one.name} and {other.name}")
        return parity.read_checksum_pair(
            self._db(one), self._db(other), self.config.deadline_factor
        )

    def note_known(self, host: SshTarget, servers: Sequence[Server]) -> None:
        learn = f"{shell.script('machines/node/service/unit.sh')}learn_servers"
        lines = [learn for server in servers if server.address == host.address]
        # A server that onebaton has not started, or that waits outside of the zone, has no file.
        lines.append(f"[ -e {KNOWN_SERVERS} ] || exit 0")
        for server in servers:
            listed = replace(server, foreseen_in=None).known_as
            lines.append(f"sed -i 's/{server.known_as}\\b/{listed}/' {KNOWN_SERVERS}")
        self._run(host, "\n".join(lines), "recording the server list")
