"""A copy premigrated, in a real MariaDB, with migrators whose result depends on other rows."""
# ruff: noqa: S608 - statements of the tests' own

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.database.mariadb import standby_names
from onebaton.machines.node.migration.change_log import SMALL_ROWS
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.upgrade.cutover.nodes.premigration import Premigration

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

NAMES = standby_names("one")
IMPORTS = "CREATE TABLE vm_import (deploy_id VARCHAR(128) PRIMARY KEY, vmid INTEGER)"
#: A migrator that derives one table from all rows of another.
LIST_VMS = "UPDATE user_pool SET body = (SELECT COUNT(*) FROM vm_pool)"


@dataclass(frozen=True)
class Migrator(NewNodes):
    """Runs ``migration``, and does to ``vm_import`` what the real migrator to 7.0 does."""

    socket: Path
    migration: str

    def open_database(self, host: SshTarget, name: str) -> LocalDatabase:
        return LocalDatabase(self.socket, name, host.name)

    def upgrade(self, host: SshTarget, database: str, *, mode: str, timeout_s: float) -> OnedbRun:  # noqa: ARG002 - part of the interface
        there = self.open_database(host, database)
        there.rows(f"SELECT 1 FROM db_versioning; {self.migration}", what="", timeout_s=10)
        if there.rows("SELECT 1 FROM vm_import LIMIT 1", what="migrating", timeout_s=10):
            there.change("DROP TABLE vm_import", what="migrating", timeout_s=10)
        return OnedbRun(0, 0.1, 0, ())


@pytest.fixture(scope="module")
def socket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with mariadb_servers(tmp_path_factory.mktemp("tables"), 1) as (path,):
        yield path


@contextmanager
def migrated_ahead(socket: Path, contents: str, migration: str = "DO 0") -> Iterator[Premigration]:
    admin = LocalDatabase(socket, "mysql", "admin")
    for name in (NAMES.replica, NAMES.migrated):
        create = f"CREATE OR REPLACE DATABASE `{name}`; USE `{name}`"
        admin.change(f"{create};{SCHEMA}{IMPORTS};{contents}", what="making", timeout_s=10)
    nodes = Migrator(None, DatabaseConfig(), "", 0, 0, socket, migration)  # type: ignore[arg-type] # no ssh
    with LocalDatabase(socket, NAMES.replica, "node").session(timeout_s=60) as session:
        copy = Premigration(nodes, SshTarget("node", ""), NAMES, session, time.monotonic() + 60)
        copy.track_changes()
        copy.upgrade()
        yield copy


def user_and_vms(count: int) -> str:
    return (
        "INSERT INTO user_pool (oid, name) VALUES (0, 'oneadmin');"
        f"CREATE TABLE vm_pool (oid INTEGER PRIMARY KEY) SELECT seq AS oid FROM seq_1_to_{count}"
    )


@pytest.mark.parametrize("had_rows", [False, True])
def test_a_table_comes_and_goes_as_the_migrator_has_it(socket: Path, *, had_rows: bool):
    row = "INSERT INTO vm_import VALUES ('wild', 3)"
    with migrated_ahead(socket, row if had_rows else "") as copy:
        copy.verify_empty_batch()
        for has_rows in (not had_rows, had_rows):
            copy.session.change(row if has_rows else "DELETE FROM vm_import", what="writing")
            assert copy.apply_batch()[0] == {"vm_import": 1}
            tables = copy.session.rows(f"SHOW TABLES IN `{NAMES.migrated}`", what="looking")
            assert (("vm_import",) in tables) is not has_rows


def test_a_table_that_is_derived_from_a_small_one_is_kept_current(socket: Path):
    with migrated_ahead(socket, user_and_vms(SMALL_ROWS), LIST_VMS) as copy:
        copy.verify_empty_batch()
        copy.session.change("UPDATE user_pool SET gid = 1", what="writing")
        copy.apply_batch()
        user = copy.session.rows("SELECT gid, body FROM one.user_pool", what="looking")
        assert user == [("1", str(SMALL_ROWS))]


def test_a_table_that_is_derived_from_a_large_one_is_refused(socket: Path):
    with migrated_ahead(socket, user_and_vms(SMALL_ROWS + 1), LIST_VMS) as copy:
        with pytest.raises(StepFailedError, match="conflicts with the copy"):
            copy.verify_empty_batch()
        assert copy.find_derived() == ["user_pool"]


def test_a_batch_holds_only_new_documents_though_there_were_none_at_first(socket: Path):
    with migrated_ahead(socket, "") as copy:
        for first in (1, 101, 201):
            write = f"INSERT INTO document_pool (oid) SELECT seq FROM seq_{first}_to_{first + 99}"
            copy.session.change(write, what="writing")
            copy.apply_batch()
            copy.make_ready()
        counts = copy.session.rows(
            f"SELECT COUNT(*) FROM `{NAMES.batch}`.document_pool;"
            "SELECT COUNT(*) FROM one.document_pool",
            what="counting",
        )
        assert counts == [("0",), ("300",)]


def test_a_batch_holds_only_the_first_the_labelled_and_the_changed_users(socket: Path):
    contents = f"""INSERT INTO user_pool (oid) SELECT seq FROM seq_0_to_599;
        UPDATE user_pool SET body = {labelled("web")} WHERE oid = 300;
        CREATE TABLE user_quotas (user_oid INTEGER PRIMARY KEY)
        SELECT oid AS user_oid FROM user_pool"""
    with migrated_ahead(socket, contents, "UPDATE user_pool SET uid = 7") as copy:
        copy.verify_empty_batch()
        copy.session.change("UPDATE user_pool SET gid = 1 WHERE oid = 400", what="writing")
        copy.apply_batch()
        found = copy.session.rows(
            f"SELECT oid FROM `{NAMES.batch}`.user_pool WHERE oid >= 49 ORDER BY oid;"
            f"SELECT COUNT(*) FROM `{NAMES.batch}`.user_quotas;"
            "SELECT COUNT(*), SUM(gid) FROM one.user_pool WHERE uid = 7",
            what="looking",
        )
        assert found == [("49",), ("300",), ("400",), ("50",), ("600", "1")]


@pytest.mark.parametrize(
    "migration",
    [
        f"{LIST_VMS} WHERE oid = 500",
        "CREATE TABLE totals SELECT COUNT(*) AS users FROM user_pool",
    ],
    ids=["writes it", "reads it"],
)
def test_a_migrator_is_refused_if_it_needs_a_user_that_batches_lack(socket: Path, migration: str):
    contents = f"{user_and_vms(SMALL_ROWS + 1)}; INSERT INTO user_pool (oid) VALUES (500)"
    with (
        migrated_ahead(socket, contents, migration) as copy,
        pytest.raises(StepFailedError, match="conflicts with the copy"),
    ):
        copy.verify_empty_batch()


@pytest.mark.parametrize(("schema", "prefix"), [("7.6.0", "64"), ("7.4.0", "48")])
def test_a_routers_vm_follows_its_network_if_the_migrator_reads_that(socket: Path, schema, prefix):
    many = f"(oid INTEGER PRIMARY KEY, body TEXT, v TEXT) SELECT seq oid FROM seq_0_to_{SMALL_ROWS}"
    contents = f"""CREATE TABLE vrouter_pool {many}; CREATE TABLE network_pool {many};
        CREATE TABLE vm_pool {many};
        UPDATE vm_pool SET body = '<VROUTER_ID>3</VROUTER_ID>' WHERE oid = 5;
        UPDATE network_pool SET body = '<VROUTERS><ID>3</ID></VROUTERS>', v = 48 WHERE oid = 7"""
    migration = f"""UPDATE local_db_versioning SET version = '{schema}';
        UPDATE vm_pool SET v = (SELECT v FROM network_pool WHERE oid = 7) WHERE oid = 5"""
    with migrated_ahead(socket, contents, migration) as copy:
        copy.session.change("UPDATE network_pool SET v = 64 WHERE oid = 7", what="writing")
        copy.apply_batch()
        found = copy.session.rows("SELECT v FROM one.vm_pool WHERE oid = 5", what="looking")
        assert found == [(prefix,)]


def labelled(labels: str) -> str:
    return f"'<VM><USER_TEMPLATE><LABELS><![CDATA[{labels}]]></LABELS></USER_TEMPLATE></VM>'"


#: As the real migrator to 7.0 with ``onedb.rb``: it reads the index if there is one.
LIST_LABELLED = """
SELECT IF(COUNT(*), 'onebaton_labels WHERE pool = "vm_pool" AND', 'vm_pool WHERE') INTO @source
FROM information_schema.views WHERE table_schema = DATABASE();
EXECUTE IMMEDIATE CONCAT('UPDATE user_pool SET body = (SELECT GROUP_CONCAT(oid ORDER BY oid) FROM ',
  @source, ' EXTRACTVALUE(body, "//LABELS") = "web") WHERE body LIKE "%<LABELS%"')"""


@pytest.mark.parametrize("rows", [10, SMALL_ROWS + 1])
def test_a_users_list_follows_the_labels_of_vms(socket: Path, rows: int):
    contents = f"""{user_and_vms(rows)}; ALTER TABLE vm_pool ADD body MEDIUMTEXT;
        UPDATE user_pool SET body = {labelled("web")};
        INSERT INTO user_pool (oid) SELECT seq FROM seq_1_to_{rows};
        UPDATE vm_pool SET body = {labelled("web")} WHERE oid <= 3"""
    with migrated_ahead(socket, contents, LIST_LABELLED) as copy:
        copy.verify_empty_batch()
        for change, listed in (
            (f"UPDATE vm_pool SET body = {labelled('web')} WHERE oid = 7", "1,2,3,7"),
            (f"UPDATE vm_pool SET body = {labelled('db')} WHERE oid = 1", "2,3,7"),
            ("DELETE FROM vm_pool WHERE oid = 2", "3,7"),
            ("UPDATE user_pool SET gid = 1 WHERE oid = 0", "3,7"),
        ):
            copy.session.change(change, what="writing")
            copy.apply_batch()
            user = copy.session.rows("SELECT body FROM one.user_pool WHERE oid = 0", what="")
            assert user == [(listed,)]


def test_a_list_is_refused_if_its_migrator_does_not_read_the_index(socket: Path):
    contents = f"""{user_and_vms(SMALL_ROWS + 1)}; UPDATE user_pool SET body = {labelled("web")};
        INSERT INTO user_pool (oid) SELECT seq FROM seq_1_to_{SMALL_ROWS}"""
    with (
        migrated_ahead(socket, contents, f"{LIST_VMS} WHERE oid = 0") as copy,
        pytest.raises(StepFailedError, match="conflicts with the copy"),
    ):
        copy.verify_empty_batch()
