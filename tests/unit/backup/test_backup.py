"""What a restore is refused for, what the status says of backups, and packages that changed."""

import pytest

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.errors import RefusedError
from onebaton.core.model.node import Node, NodeSpec, NodeState
from onebaton.machines.image.catalogue import PackageRow, changed_packages
from onebaton.maintenance.backup.backup import (
    FILES,
    NAME,
    LatestBackup,
    choose_outdated,
    place_of,
    read_backups,
)
from onebaton.maintenance.backup.restic import Snapshot, locate
from onebaton.maintenance.backup.restore import RestoreRecord, require_gone
from onebaton.output.report.status import restorable

FOREIGN = "one3 (10.0.0.3)"


def node(state: NodeState) -> Node:
    return Node(NodeSpec("lab-a1", "10.0.0.11", "image", "sha256:1", "a"), state, "i-1")


def test_a_machine_that_runs_forbids_a_restore_whatever_the_operator_says():
    with pytest.raises(RefusedError, match="still run: lab-a1"):
        require_gone("lab", [node(NodeState.RUNNING)], [], is_sure=True)
    for state in (NodeState.STOPPED, NodeState.VANISHED):
        require_gone("lab", [node(state)], [], is_sure=False)
    require_gone("lab", [], [], is_sure=False)


def test_a_record_of_an_earlier_restore_counts_only_for_the_machines_that_it_made():
    note = RestoreRecord("b", ("i-1",), "sha256:1")
    assert note.owns([node(NodeState.RUNNING)])
    assert not note.owns([node(NodeState.STOPPED)])
    assert not note.owns([])
    assert not RestoreRecord("b", ("i-0",), "sha256:1").owns([node(NodeState.RUNNING)])


def test_a_machine_that_the_platform_does_not_know_needs_confirmation():
    with pytest.raises(RefusedError, match=r"one3 \(10.0.0.3\)") as caught:
        require_gone("lab", [], [FOREIGN], is_sure=False)
    assert "--gone lab" in str(caught.value.resolution)
    require_gone("lab", [], [FOREIGN], is_sure=True)


def test_a_backup_that_was_interrupted_is_pruned_and_one_in_progress_stays():
    def file(name: str, path: str) -> Snapshot:
        return Snapshot(f"{name}{path}", 0.0, path, {NAME: name, "term": "1"})

    stored = [
        *(file("1", "/database.sql"), file("1", "/log-1-2.sql"), file("1", FILES)),
        file("2", "/database.sql"),
        *(file("3", "/database.sql"), file("3", "/log-1-2.sql"), file("3", FILES)),
        file("4", "/database.sql"),
    ]
    whole = read_backups(stored)
    assert [one.name for one in whole] == ["1", "3"]
    assert choose_outdated(whole, stored, {f"1{FILES}"}) == {"1", "2"}
    assert choose_outdated((), stored, {f"1{FILES}"}) == frozenset()


def test_a_restore_elsewhere_does_not_see_the_old_machines():
    def aws(region: str) -> AwsConfig:
        subnet = {"id": "subnet-0123456789abcdef0", "cidr": "10.0.0.0/24"}
        return AwsConfig.model_validate(
            {
                "kind": "aws",
                "region": region,
                "vpc_id": "vpc-0123456789abcdef0",
                "subnets": [subnet],
                "access": {"operators": ["10.0.0.0/8"]},
            }
        )

    assert place_of(aws("eu-central-1")) == place_of(aws("eu-central-1"))
    assert place_of(aws("eu-central-1")) != place_of(aws("eu-west-1"))
    far, near = (
        KvmConfig(kind="kvm", hosts=(host,))
        for host in ("qemu+ssh://kvm1/system", "qemu:///system")
    )
    assert place_of(far) == "qemu+ssh://kvm1/system"
    assert place_of(near) != "qemu:///system"  # that is another machine elsewhere


def test_the_status_says_whether_the_last_backup_was_drilled():
    told = restorable(LatestBackup("b", 0.0))
    assert told.startswith("restorable as of 1970-01-01 00:00")
    assert "untested" in told
    assert restorable(LatestBackup("b", 0.0, 60.0, "failed")).endswith("UTC failed")


def test_changed_added_and_removed_packages():
    assert changed_packages({"a": "1", "b": "1", "c": "1"}, {"a": "1", "b": "2", "d": "1"}) == (
        PackageRow("b", "1", "2"),
        PackageRow("c", "1", ""),
        PackageRow("d", "", "1"),
    )


@pytest.mark.parametrize("repository", ["/srv/backups", "s3:https://host/bucket", "sftp:u@h:b"])
def test_a_repository_that_is_no_relative_path_stays_as_it_is(tmp_path, repository):
    assert locate(repository, tmp_path) == repository


def test_a_relative_repository_is_beside_the_configuration(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert locate("backups", tmp_path / "zone") == f"{tmp_path}/zone/backups"
