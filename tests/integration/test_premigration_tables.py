"""A copy migrated ahead, in a real MariaDB, with a migrator that drops a table for its rows."""

import shutil
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.config.schema import DatabaseConfig
from onebaton.cutover.new_nodes import NewNodes
from onebaton.cutover.premigration import Premigration
from onebaton.model import OnedbRun, SshTarget
from onebaton.node.mariadb import standby_names

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

NAMES = standby_names("one")


@dataclass(frozen=True)
class Migrator(NewNodes):
    """Does to ``vm_import`` what the real migrator to 7.0 does."""

    socket: Path

    def open_database(self, host: SshTarget, name: str) -> LocalDatabase:
        return LocalDatabase(self.socket, name, host.name)

    def upgrade(self, host: SshTarget, database: str, *, way: str, timeout_s: float) -> OnedbRun:  # noqa: ARG002 - part of the interface
        there = self.open_database(host, database)
        there.rows("SELECT 1 FROM db_versioning", what="migrating", timeout_s=10)
        if there.rows("SELECT 1 FROM vm_import LIMIT 1", what="migrating", timeout_s=10):
            there.change("DROP TABLE vm_import", what="migrating", timeout_s=10)
        return OnedbRun(0, 0.1, 0, ())


@pytest.mark.parametrize("had_rows", [False, True])
def test_a_table_comes_and_goes_as_the_migrator_has_it(tmp_path: Path, *, had_rows: bool):
    with mariadb_servers(tmp_path, 1) as (socket,):
        admin = LocalDatabase(socket, "mysql", "admin")
        admin.change(
            f"CREATE DATABASE `{NAMES.warm}`; CREATE DATABASE one", what="making", timeout_s=10
        )
        warm, migrated = (LocalDatabase(socket, name, "node") for name in (NAMES.warm, "one"))
        imports = "CREATE TABLE vm_import (deploy_id VARCHAR(128) PRIMARY KEY, vmid INTEGER)"
        row = "INSERT INTO vm_import VALUES ('wild', 3)"
        warm.change(f"{SCHEMA}{imports};{row if had_rows else ''}", what="making", timeout_s=10)
        migrated.change(f"{SCHEMA}{'' if had_rows else imports}", what="making", timeout_s=10)
        nodes = Migrator(None, DatabaseConfig(), "", 0, 0, socket)  # type: ignore[arg-type] # no ssh
        with warm.session(timeout_s=60) as session:
            copy = Premigration(nodes, SshTarget("node", ""), NAMES, session, time.monotonic() + 60)
            copy.track_changes()
            copy.verify_empty_batch()
            for has_rows in (not had_rows, had_rows):
                warm.change(row if has_rows else "DELETE FROM vm_import", what="", timeout_s=10)
                assert copy.bring()[0] == {"vm_import": 1}
                tables = migrated.rows("SHOW TABLES", what="looking", timeout_s=10)
                assert (("vm_import",) in tables) is not has_rows
