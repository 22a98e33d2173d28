"""A migrator that is started early, against a real MariaDB: it never runs before it is told to."""

import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from tests.integration.mariadbd import LocalDatabase, mariadb_servers

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.upgrade.cutover.nodes.migrator import start_migrator

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

HOST = SshTarget("node", "")
LIMITS = {"what": "testing", "timeout_s": 30}


@dataclass(frozen=True)
class Nodes(NewNodes):
    """Its migrator notes the rows that it finds."""

    socket: Path
    reads_version: bool = True
    loading_s: float = 0.0
    found: list[list[tuple[str, ...]]] = field(default_factory=list)

    def open_database(self, host: SshTarget, name: str) -> LocalDatabase:
        return LocalDatabase(self.socket, name, host.name)

    def upgrade(self, host: SshTarget, database: str, **_options: object) -> OnedbRun:
        time.sleep(self.loading_s)
        there = self.open_database(host, database)
        if self.reads_version:
            there.rows("SELECT * FROM db_versioning", **LIMITS)
        self.found.append(there.rows("SELECT oid FROM vm_pool", **LIMITS))
        return OnedbRun(0, 0.1, 0, ())

    def run_sql(self, statements: str) -> list[tuple[str, ...]]:
        return self.open_database(HOST, "batch").rows(statements, **LIMITS)


@pytest.fixture(scope="module")
def socket(tmp_path_factory) -> Iterator[Path]:
    with mariadb_servers(tmp_path_factory.mktemp("migrator"), 1) as (socket,):
        yield socket


@pytest.fixture
def nodes(socket: Path) -> Nodes:
    LocalDatabase(socket, "mysql", "admin").rows(
        "CREATE OR REPLACE DATABASE batch; USE batch; "
        "CREATE TABLE db_versioning (oid INTEGER); CREATE TABLE vm_pool (oid INTEGER)",
        **LIMITS,
    )
    return Nodes(None, DatabaseConfig(), "", 0, 0, socket)


def test_it_sees_the_rows_that_were_added_after_its_start(nodes):
    with start_migrator(nodes, HOST, "batch", timeout_s=30) as migrator:
        migrator.wait_loaded()
        nodes.run_sql("INSERT INTO vm_pool VALUES (7)")
        assert migrator.finish(timeout_s=30).status == 0
    assert nodes.found == [[("7",)]]


def test_one_that_is_not_needed_ends_with_the_block(nodes):
    with start_migrator(nodes, HOST, "batch", timeout_s=30) as migrator:
        migrator.wait_loaded()
    assert migrator.run.done()


def test_its_result_is_refused_if_the_lock_was_lost(nodes):
    with start_migrator(nodes, HOST, "batch", timeout_s=30) as migrator:
        migrator.wait_loaded()
        ((connection,),) = migrator.lock.rows("SELECT CONNECTION_ID()", what="testing")
        nodes.run_sql(f"KILL {connection}")
        assert migrator.run.result(30).status == 0
        with pytest.raises(OnebatonError):
            migrator.finish(timeout_s=30)


def test_its_result_is_refused_if_the_lock_does_not_hold_it(nodes):
    with (
        start_migrator(replace(nodes, reads_version=False), HOST, "batch", timeout_s=30) as early,
        pytest.raises(StepFailedError, match="without reading its database"),
    ):
        early.finish(timeout_s=30)


def test_the_deadline_covers_its_loading(nodes):
    with (
        start_migrator(replace(nodes, loading_s=2), HOST, "batch", timeout_s=30) as slow,
        pytest.raises(DeadlineError, match="did not load in time"),
    ):
        slow.finish(timeout_s=0.1)
