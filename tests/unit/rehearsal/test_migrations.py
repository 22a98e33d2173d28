"""What goes to the node of a rehearsal, and what is read of its answers."""

import pytest

from onebaton.core import shell
from onebaton.core.util import oned_syntax
from onebaton.machines.node import oned_conf
from onebaton.machines.node.database.mariadb import derive_name
from onebaton.machines.node.migration.new_nodes import read_onedb
from onebaton.upgrade.rehearsal import migrations

CONF = """\
# kept
LOG = [ SYSTEM = "file" ]
DB = [ BACKEND = "mysql", PASSWD = "secret", DB_NAME = "opennebula" ]
RAFT_LEADER_HOOK = [
    COMMAND   = "raft/vip.sh",
    ARGUMENTS = "leader eth0 10.0.0.100/24"
]
RAFT_FOLLOWER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "follower eth0 10.0.0.100/24" ]
RAFT = [ ELECTION_TIMEOUT_MS = 5000 ]
"""


def test_on_the_copy_oned_knows_the_copy_and_no_virtual_ip():
    text = migrations.conf_for_copy(CONF, "opennebula_rehearsal")

    statements = oned_syntax.parse(text, file="oned.conf")
    assert [statement.name for statement in statements] == ["LOG", "DB", "RAFT"]
    database = oned_conf.find(statements, "DB")
    assert database is not None
    assert database.attribute("DB_NAME") == "opennebula_rehearsal"
    assert database.attribute("PASSWD") == "secret"
    assert "10.0.0.100" not in text
    assert "# kept" in text


@pytest.mark.parametrize("name", ["opennebula", "x" * 64, "x" * 54 + "_rehearsal"])
def test_the_copy_is_never_the_database_itself(name):
    copy = derive_name(name, "_rehearsal")
    assert copy != name
    assert len(copy) <= 64


def test_objects_are_counted_and_quotas_are_not():
    pool = "<USER_POOL><USER/><QUOTAS/><USER/><DEFAULT_USER_QUOTAS/></USER_POOL>"
    assert migrations.count_objects(pool) == 2
    assert migrations.count_objects("<VM_POOL></VM_POOL>") == 0


@pytest.mark.parametrize(
    ("rows", "starts"), [(0, [0]), (1999, [0]), (2000, [0, 2000]), (4500, [0, 2000, 4000])]
)
def test_a_large_pool_is_read_in_pages(rows, starts):
    _, arguments = migrations.POOLS["vm_pool"]
    assert migrations.pages(arguments, rows) == [(-2, start, -2000, -2) for start in starts]


def test_a_pool_without_a_range_is_read_once():
    _, arguments = migrations.POOLS["host_pool"]
    assert migrations.pages(arguments, 5000) == [()]


def test_a_run_of_onedb_is_read_with_its_cost():
    run = read_onedb("2\n1234\n2048\n\nfirst\n  second \n\n")
    assert (run.status, run.seconds, run.peak_rss_bytes) == (2, 1.234, 2048 * 1024)
    assert run.lines == ("first", "  second")


def test_a_run_that_was_over_before_the_first_poll_has_no_peak():
    assert read_onedb("0\n3\n\n").peak_rss_bytes == 0


def test_no_script_names_a_password():
    script = shell.script(
        "machines/node/migration/onedb.sh",
        limit_s=60,
        command="upgrade -v",
        database="x",
        user="u",
        port=2633,
        mode="alone",
        role="standalone",
        time=1,
    )
    assert "export ONE_DB_PASSWORD" in script
    command = script[script.index('timeout -s KILL "$limit_s" runuser') : script.index("job=$!")]
    assert "PASSWORD" not in command
    assert " -p" not in command
    assert "endpoint=http://localhost:$port/RPC2" in script
