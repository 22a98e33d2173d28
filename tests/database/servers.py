"""Real MariaDB servers that apply one log, as ``oned`` does."""
# ruff: noqa: S608 - statements of the tests' own

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from tests.fakes.reporter import ListReporter
from tests.integration.mariadbd import SCHEMA, LocalDatabase

from onebaton.core.model.node import SshTarget
from onebaton.machines.node.raft import raft_log
from onebaton.zone.divergence.adapter import SshDatabases
from onebaton.zone.divergence.examination import examine
from onebaton.zone.divergence.model import Examination
from onebaton.zone.divergence.repair import RowWriter

MORE_TABLES = """
CREATE TABLE vm_pool (oid INTEGER PRIMARY KEY, name VARCHAR(128), body MEDIUMTEXT, uid INTEGER,
  gid INTEGER, state INTEGER, lcm_state INTEGER, owner_u INTEGER, group_u INTEGER, other_u INTEGER,
  short_body MEDIUMTEXT, body_json JSON);
CREATE TABLE history (vid INTEGER, seq INTEGER, body MEDIUMTEXT, stime INTEGER, etime INTEGER,
  PRIMARY KEY(vid, seq));
INSERT INTO logdb VALUES (0, 0, '', 1, 18446744073709551615, 1);"""


@dataclass(frozen=True)
class LocalDatabases(SshDatabases):
    servers: Sequence[LocalDatabase] = ()

    def _open(self, host: SshTarget) -> LocalDatabase:
        return next(server for server in self.servers if server.place == host.name)


@dataclass
class Servers:
    """They are called ``a``, ``b`` and so on. The first one leads."""

    databases: list[LocalDatabase]
    index: int = 0
    term: int = 1
    down: set[str] = field(default_factory=set)

    @classmethod
    def create(cls, sockets: Sequence[Path], name: str) -> "Servers":
        for socket in sockets:
            create = f"CREATE DATABASE {name} CHARACTER SET utf8mb4; USE {name};"
            LocalDatabase(socket, "mysql", "").rows(create + SCHEMA + MORE_TABLES, what="creating")
        return cls([LocalDatabase(s, name, "abcde"[n]) for n, s in enumerate(sockets)])

    @property
    def port(self) -> LocalDatabases:
        return LocalDatabases(None, "", servers=self.databases)

    @property
    def hosts(self) -> list[SshTarget]:
        return [SshTarget(database.place, "") for database in self.databases]

    def run(self, names: str, statements: str) -> list[list[tuple[str, ...]]]:
        """On these servers alone."""
        chosen = (database for database in self.databases if database.place in names)
        return [database.rows(statements, what="a statement of the test") for database in chosen]

    def write(self, statement: str, *, skipped_by: str = "") -> None:
        """Append a record. A statement that fails raises an error: it would stop 6.10.0."""
        self.index += 1
        record = f"{self.index}, {self.term}, '{raft_log.encode(statement.encode())}', 0"
        store = f"INSERT INTO logdb VALUES ({record}, {raft_log.NO_INDEX}, 0);"
        apply = f"{statement}; UPDATE logdb SET applied = 1 WHERE log_index = {self.index}"
        for name in {database.place for database in self.databases} - self.down:
            self.run(name, store if name in skipped_by else store + apply)

    def examine(self) -> Examination:
        return examine(self.port, self.hosts, ListReporter())

    def repair(self, found: Examination, execute=None) -> None:
        with self.port.open_log(self.hosts[0]) as log:
            writer = RowWriter(log, execute or self.write, found.index, ListReporter())
            writer.write([(difference, difference.proposed) for difference in found.differences])
