"""Repairs through a scratch copy, against a real MariaDB that is written meanwhile."""

import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from tests.integration.mariadbd import LocalDatabase, mariadb_servers

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.migration.repair import Repairer, Row

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

HOST = SshTarget("node", "")


@dataclass(frozen=True)
class Nodes(NewNodes):
    """To its fsck, a host's body that begins with "wrong" is an error.

    :param meanwhile: statements of ``oned``, by the round in whose check they run.
    """

    socket: Path
    meanwhile: dict[int, str] = field(default_factory=dict)
    rounds: list[str] = field(default_factory=list)

    def open_database(self, host: SshTarget, name: str) -> LocalDatabase:
        return LocalDatabase(self.socket, name, host.name)

    def sql(self, statements: str, database: str = "opennebula") -> list[tuple[str, ...]]:
        return self.open_database(HOST, database).rows(statements, what="testing", timeout_s=30)

    def copy_database(self, _host, _original: str, copy: str, **_options: object) -> None:
        table = f"CREATE TABLE {copy}.host_pool SELECT * FROM host_pool"  # noqa: S608
        self.sql(f"CREATE OR REPLACE DATABASE {copy}; {table}")

    def onedb(self, _host, _command: str, database: str, **_options: object) -> OnedbRun:
        self.rounds.append(database)
        wrong = self.sql("SELECT oid FROM host_pool WHERE body LIKE 'wrong%'", database)
        self.sql("UPDATE host_pool SET body = REPLACE(body, 'wrong', 'right')", database)
        self.sql(self.meanwhile.get(len(self.rounds), "DO 0"))
        findings = [f"Host {oid} RUNNING_VMS has 1 is 0" for (oid,) in wrong]
        return OnedbRun(0, 0, 0, ("> Running fsck", *findings, f"Total errors found: {len(wrong)}"))

    def run(self, *_arguments: object, **_options: object) -> str:
        return ""

    @property
    def bodies(self) -> list[str]:
        return [body for (body,) in self.sql("SELECT body FROM host_pool ORDER BY oid")]


@pytest.fixture(scope="module")
def socket(tmp_path_factory) -> Iterator[Path]:
    with mariadb_servers(tmp_path_factory.mktemp("repair"), 1) as (socket,):
        yield socket


@pytest.fixture
def nodes(socket: Path) -> Nodes:
    made = Nodes(None, DatabaseConfig(), "", 0, 0, socket)
    made.sql(
        "CREATE OR REPLACE DATABASE opennebula CHARACTER SET utf8mb4; USE opennebula; "
        "CREATE TABLE host_pool (oid INTEGER, body MEDIUMTEXT); "
        "INSERT INTO host_pool VALUES (0, 'wrong ''ä'''), (1, 'wrong'), (2, 'right')",
        "mysql",
    )
    return made


def repairer(nodes: Nodes, execute: Callable[[str], object] | None = None) -> Repairer:
    return Repairer(nodes, execute or nodes.sql, lambda _text: None)


def test_only_the_chosen_rows_are_repaired(nodes):
    result = repairer(nodes).repair(HOST, {Row("host_pool", "oid", 0)})
    assert nodes.bodies == ["right 'ä'", "wrong", "right"]
    assert (result.done, result.left) == tuple((f"Host {n} RUNNING_VMS has 1 is 0",) for n in "01")


def test_a_write_after_the_copy_is_kept(nodes):
    nodes.meanwhile[2] = "UPDATE host_pool SET body = 'wrong, updated' WHERE oid = 1"
    assert repairer(nodes).repair(HOST).left == ()
    assert nodes.bodies == ["right 'ä'", "right, updated", "right"]


def test_half_of_an_operation_is_not_repaired(nodes):
    nodes.meanwhile[1] = "UPDATE host_pool SET body = IF(oid = 2, 'wrong', 'finished')"
    nodes.meanwhile[2] = "UPDATE host_pool SET body = 'finished'"
    written = []
    assert repairer(nodes, written.append).repair(HOST).left == ()
    assert written == []
