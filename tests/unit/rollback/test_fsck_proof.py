"""Which findings of the old ``fsck`` refuse a rollback, in the words of 6.10.0 and 7.4.0."""

from unittest.mock import Mock

import pytest

from onebaton.core.model.node import SshTarget
from onebaton.machines.node.migration.new_nodes import read_onedb
from onebaton.upgrade.rehearsal.migrations import Migrations
from onebaton.upgrade.rollback.databases.fsck_findings import FsckResult
from onebaton.upgrade.rollback.databases.proof import Proof
from onebaton.upgrade.rollback.exemptions import exempt

OLD, NEW = SshTarget("old", ""), SshTarget("new", "")
COUNTER = "User 2 quotas: RUNNING_VMS_USED has 2 \tis\t1"


def print_fsck(lines) -> str:
    return "\n".join(["0", "0", "", "> Running fsck", *lines, f"Total errors found: {len(lines)}"])


def prove(monkeypatch, converted, new):
    own = {OLD: read_onedb(print_fsck([])), NEW: read_onedb(print_fsck(new))}
    monkeypatch.setattr(Migrations, "fsck_production", lambda _self, host, **_: own[host])
    machines = Mock()
    machines.nodes.database.name = "opennebula"
    machines.nodes.run.return_value = print_fsck(converted)
    return Proof(machines, Mock(old=[OLD], new=[NEW]), Mock()).run_fsck(lambda: None)


@pytest.mark.parametrize("scope", ["", "(clusters: ) ", "(clusters ) "])
def test_a_counter_that_is_wrong_in_the_new_database_too_is_no_obstacle(monkeypatch, scope):
    new = [COUNTER.replace("quotas", f"{scope}quotas")]
    assert prove(monkeypatch, [COUNTER], new) == FsckResult([], [" ".join(COUNTER.split())], [])


@pytest.mark.parametrize(
    "new", [[], [COUNTER.replace("User 2", "User 3")], [COUNTER.replace("q", "(clusters: 100) q")]]
)
def test_a_counter_that_only_the_old_release_objects_to_is_named(monkeypatch, new):
    result = prove(monkeypatch, [COUNTER], new)
    assert (result.obstacles, result.inherited) == ([], [])
    assert "User 2 quotas" in result.notes[0]


def test_the_history_of_a_failed_migration_is_no_obstacle(monkeypatch):
    lines = [
        "History for VM 4 seq # 1 is closed (etime != 0), but retime = 0",
        "Removing possibly corrupted records from VM showback please run 'oneshowback calculate`",
    ]
    result = prove(monkeypatch, lines, [])
    assert (result.obstacles, [note[-4:] for note in result.notes]) == ([], ["VM 4"])


@pytest.mark.parametrize(
    ("line", "item"),
    [
        ("Cluster 100 has not the proper reserved VNC ports", "row:cluster_pool:100"),
        ("[UNREPAIRED] VM 7 is using Image 3, but it does not exist", "row:vm_pool:7"),
        ("pool_control for table vm_pool has last_oid 3", "checks:fsck"),
    ],
)
def test_any_other_finding_blocks_until_its_object_is_named(monkeypatch, line, item):
    obstacles = prove(monkeypatch, [line], []).obstacles
    assert [(one.id, one.loss) for one in obstacles] == [("fsck", item)]
    for words, blocks in (([item], False), (["*", "row:*"], True)):
        assert [one.blocks for one in exempt(obstacles, words)] == [blocks]
