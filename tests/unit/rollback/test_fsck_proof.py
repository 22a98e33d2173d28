"""Which findings of the old ``fsck`` refuse a rollback, in the words of 6.10.0 and 7.4.0."""

from unittest.mock import Mock

import pytest

from onebaton.model.node import SshTarget
from onebaton.node.cutover.new_nodes import read_onedb
from onebaton.node.cutover.trial_copy import Migrations
from onebaton.rollback.databases.proof import Proof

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
    assert prove(monkeypatch, [COUNTER], new) == ([], [" ".join(COUNTER.split())])


@pytest.mark.parametrize(
    "new", [[], [COUNTER.replace("User 2", "User 3")], [COUNTER.replace("q", "(clusters: 100) q")]]
)
def test_a_counter_that_only_the_conversion_has_made_wrong_is_one(monkeypatch, new):
    obstacles, _ = prove(monkeypatch, [COUNTER], new)
    assert [one.id for one in obstacles] == ["fsck"]
