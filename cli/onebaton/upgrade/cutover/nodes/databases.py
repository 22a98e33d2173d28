"""A node's own database: the one with the configured name, migrated or not."""

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass

from onebaton.core.model.cutover import OnedbRun, WritesSinceCut
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.machines.node.database.mariadb import Rows, Session, sql
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node.raft import raft_log, row_sync
from onebaton.upgrade.cutover.nodes.premigration import count_rows, require_rows_kept

_CHANGE = re.compile(
    rb"\s*(?:INSERT\s+(?:IGNORE\s+)?INTO|REPLACE\s+INTO|UPDATE|DELETE\s+FROM)\s+`?(\w+)",
    re.IGNORECASE,
)
#: The table of the highest ids; it holds no objects.
_COUNTERS = "pool_control"


@dataclass(frozen=True)
class SshDatabases:
    """The port ``Databases``. The migrator may drop rows of the tables ``accepted``."""

    nodes: NewNodes
    accepted: Collection[str]

    def list_alone(self, host: SshTarget, *, server: Server) -> None:
        self.nodes.write_list(host, (server,), enabled=True)

    def upgrade(
        self, host: SshTarget, *, source: SshTarget | None = None, timeout_s: float
    ) -> OnedbRun:
        run = self.nodes.upgrade(host, self.nodes.database.name, mode="once", timeout_s=timeout_s)
        if source is not None:
            readers = (row_sync.open_reader(self.nodes.own(node)) for node in (source, host))
            before, after = map(count_rows, readers)
            require_rows_kept(before, after, self.accepted, host)
        return run

    def written_since(self, host: SshTarget, index: int) -> WritesSinceCut:
        records, times, objects, purged = 0, [], Counter[str](), False
        with self.nodes.own(host).session(timeout_s=LONG_TIMEOUT_S) as session:
            while rows := read_records_after(session, index):
                purged = purged or int(rows[0][0]) > index + 1
                index = int(rows[-1][0])
                # A slave gets the federated records from its master again.
                own = [row for row in rows if not (self.nodes.role == "slave" and row[3] == "1")]
                records += len(own)
                times += [float(timestamp) for _, timestamp, _, _ in own if int(timestamp) > 0]
                objects.update(_table_of(sqlcmd) for _, _, sqlcmd, _ in own)
        del objects[_COUNTERS]
        return WritesSinceCut(
            records,
            min(times, default=None),
            max(times, default=None),
            dict(sorted(objects.items())),
            purged,
        )


def read_records_after(session: Session, index: int) -> Rows:
    statement = sql(
        "upgrade/cutover/nodes/records_after.sql",
        index=index,
        no_index=raft_log.NO_INDEX,
        limit=raft_log.BATCH_RECORDS,
    )
    return session.rows(statement, what="reading the log")


def _table_of(sqlcmd: str) -> str:
    """The table that a log record changes; ``_COUNTERS``, which is ignored, if it is damaged."""
    try:
        found = _CHANGE.match(raft_log.decode(sqlcmd))
    except ValueError:
        found = None
    return found[1].decode() if found else _COUNTERS
