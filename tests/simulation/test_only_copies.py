"""No command destroys the only copy of a disk or an edit."""

from collections import Counter

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_happen
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.disks import DATASTORE
from tests.fakes.simulated.tool import Tool, running_zone
from tests.simulation.playing_sequences import play_sequence

from onebaton.errors import RefusedError, StepFailedError
from onebaton.localfiles.model import Entry, Owner
from onebaton.localfiles.removal import RemovalGuard
from onebaton.localfiles.rules import name_conflict
from onebaton.model.facts import ConfigChange
from onebaton.node.config.oned_conf import ConfigSyntaxError
from onebaton.rollout.steps.files import FileHandOver


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    """The leader is z-a2."""
    return commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)


def undeploy(cluster, node, contents="data"):
    cluster.machines[node].images["12"] = contents
    cluster.disks.undeployed.add("12")


def read_disks(cluster):
    return {name: machine.images for name, machine in cluster.machines.items() if machine.images}


def test_random_sequences_of_commands_lose_nothing():
    done = sum(map(play_sequence, range(25)), Counter())
    assert done.keys() == {
        *("roll", "paused roll", "cut-over", "rollback", "rollback --discard-writes", "abort"),
        *("finalize", "switchover", "park", "unpark", "replace", "recover", "kill"),
    }


def test_an_edit_outlasts_its_node_and_those_that_inherited_it():
    assert play_sequence(1135).keys() >= {"replace", "rollback", "abort"}


def test_a_disk_that_changes_right_after_its_copy_still_replaces_an_outdated_one(zone):
    cluster = zone.cluster
    undeploy(cluster, "z-a3", "outdated")
    undeploy(cluster, "z-a1")
    cluster.machines["z-a1"].history |= {Entry("12", "outdated")}
    let_happen(cluster, "after copy_files z-a2", lambda: undeploy(cluster, "z-a2", "newest"))
    assert zone.run("recover") == 0, zone.err
    assert read_disks(cluster) == {"z-a2": {"12": "newest"}}


def test_an_outdated_disk_that_was_set_aside_stays_out_of_use_on_the_next_leader(zone):
    kept = {name_conflict(Entry("12", "outdated")): "outdated"}
    undeploy(zone.cluster, "z-a2", "outdated")
    undeploy(zone.cluster, "z-a1", "newest")
    zone.cluster.machines["z-a1"].images |= kept
    assert zone.run("recover") == 0, zone.err
    assert read_disks(zone.cluster)["z-a2"] == {"12": "newest", **kept}
    assert "z-a2 had another version of VM 12 (web12) than z-a1" in zone.err


@pytest.mark.parametrize("moment", ["before", "after", "after a kill"])
def test_the_current_disk_is_kept_if_a_user_resumes_the_outdated_one_meanwhile(zone, moment):
    def resume():
        cluster.disks.undeployed.clear()
        del cluster.machines["z-a2"].images["12"]

    cluster = zone.cluster
    undeploy(cluster, "z-a2", "outdated")
    undeploy(cluster, "z-a1", "newest")
    cluster.machines["z-a1"].history |= {Entry("12", "outdated")}
    if moment == "after a kill":
        zone.killed("recover", at="after copy_files z-a2")
        resume()
    else:
        let_happen(cluster, f"{moment} copy_files z-a2", resume)
    assert zone.run("recover") == 0, zone.err
    assert read_disks(cluster)["z-a2"] == {name_conflict(Entry("12", "newest")): "newest"}
    assert "another version" in zone.err


def test_a_disk_that_is_resumed_after_its_replacement_is_not_kept_twice(zone):
    cluster = zone.cluster
    undeploy(cluster, "z-a2", "outdated")
    undeploy(cluster, "z-a1", "newest")
    cluster.machines["z-a1"].history |= {Entry("12", "outdated")}
    former, leader, _ = (node.host for node in cluster.platform.nodes())
    Tool(cluster, desired(3)).ctx.mover.collect(leader, [former])
    cluster.disks.undeployed.clear()
    assert cluster.machines["z-a2"].images.pop("12") == "newest"
    Tool(cluster, desired(3)).recover()
    assert read_disks(cluster) == {}


def test_the_sequences_notice_a_missing_guard(monkeypatch):
    monkeypatch.setattr(RemovalGuard, "clear", lambda *_: None)
    with pytest.raises(AssertionError, match="no machine has"):
        list(map(play_sequence, range(25)))


def test_the_successor_has_the_disks_before_the_leader_stops(zone):
    cluster, seen = zone.cluster, {}
    undeploy(cluster, "z-a2")
    successor = cluster.machines["z-a3"]
    let_happen(cluster, "before cut_off_leader z-a2", lambda: seen.update(successor.images))
    assert zone.run("switchover", "z-a3") == 0, zone.err
    assert read_disks(cluster) == {"z-a3": seen} == {"z-a3": {"12": "data"}}


def test_a_disk_that_arrives_in_the_last_wait_is_copied_before_the_election(zone):
    def recheck():
        has_waited = not zone.cluster.disks.undeployed
        undeploy(zone.cluster, "z-a2")
        return has_waited

    _, leader, successor = (node.host for node in zone.cluster.platform.nodes())
    FileHandOver(Tool(zone.cluster, desired(3)).ctx.mover, leader, successor).catch_up(recheck)
    assert read_disks(zone.cluster)["z-a3"] == {"12": "data"}


def test_a_successor_without_space_leaves_the_leader_alone(zone):
    undeploy(zone.cluster, "z-a2")
    zone.cluster.disks.size_kib = 20 << 20
    zone.refused("switchover", naming="MiB are free")
    assert zone.cluster.elections == []


def test_the_guard_is_below_any_use_of_the_platform(zone):
    cluster = zone.cluster
    undeploy(cluster, "z-a1")
    cluster.guarded = False
    platform = Tool(cluster, desired(3)).ctx.platform
    platform.apply([node.spec for node in platform.nodes()], recreate=["z-a1"])
    assert read_disks(cluster) == {"z-a2": {"12": "data"}}
    with pytest.raises(RefusedError, match="only copy"):
        platform.apply([])
    assert len(platform.nodes()) == 3


def test_a_disk_that_cannot_be_moved_is_given_up_only_by_name(zone):
    undeploy(zone.cluster, "z-a1")
    zone.cluster.disks.size_kib = 20 << 20
    assert zone.run("recover") == 1
    zone.refused("replace", "z-a1", "--yes", naming="only copy of VM 12 (web12)")
    assert read_disks(zone.cluster) == {"z-a1": {"12": "data"}}
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err


def test_an_unreachable_machine_is_replaced_once_its_disks_are_given_up(zone):
    undeploy(zone.cluster, "z-a1")
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err
    assert "VM 12 (web12)" in zone.out


def test_a_machine_that_died_while_it_sent_a_disk_is_not_destroyed(zone):
    zone.cluster.machines["z-a1"].images["12"] = "data"
    zone.cluster.disks.moving = (Owner("vm:12", "web12", f"{DATASTORE}/12"),)
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")
    assert read_disks(zone.cluster) == {"z-a1": {"12": "data"}}
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err


def test_a_disk_in_transit_is_protected_if_no_files_can_be_listed(zone):
    def fail(*_):
        raise StepFailedError("listing the datastores timed out")

    zone.cluster.disks.moving = (Owner("vm:12", "web12", f"{DATASTORE}/12"),)
    zone.cluster.disks.list_files = fail
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")


def test_a_disk_in_transit_is_named_when_its_node_has_vanished(zone):
    zone.cluster.machines["z-a2"].images["12"] = "outdated"
    zone.cluster.disks.moving = (Owner("vm:12", "web12", f"{DATASTORE}/12"),)
    zone.cluster.vanish("z-a1")
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    assert "only copy of VM 12 (web12)" in zone.out


@pytest.mark.parametrize(("holder", "fault"), [("z-a1", "vanish"), ("z-a3", "switch_off")])
def test_no_decision_is_needed_if_nothing_more_is_lost(zone, holder, fault):
    undeploy(zone.cluster, holder)
    getattr(zone.cluster, fault)("z-a1")
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    assert ("VM 12 (web12)" in zone.out) is (holder == "z-a1")


def test_the_machines_of_a_lost_zone_are_not_recreated_with_its_disks(zone):
    cluster = zone.cluster
    undeploy(cluster, "z-a2")
    Tool(cluster, desired(3)).recover()
    cluster.guarded = False
    for name in cluster.machines:
        cluster.switch_off(name)
    platform = Tool(cluster, desired(3)).ctx.platform
    with pytest.raises(RefusedError, match="VM 12"):
        platform.apply([node.spec for node in platform.nodes()], recreate=[*cluster.machines])


def test_the_last_spare_of_a_lost_disk_is_not_destroyed(zone):
    undeploy(zone.cluster, "z-a2")
    assert zone.run("switchover", "z-a3") == 0, zone.err
    zone.cluster.machines["z-a3"].images.clear()
    zone.refused("replace", "z-a2", "--yes", naming="spare copy")
    assert zone.cluster.machines["z-a2"].spares == {"12": "data"}


def test_a_syntax_error_in_the_successors_configuration_stops_no_server(zone):
    def refuse(_host):
        raise ConfigSyntaxError("oned.conf cannot be read")

    zone.cluster.frontends.check_syntax = refuse
    assert zone.run("switchover", "z-a3") == 1
    assert len(zone.cluster.raft.oneds) == 3


def test_two_unrelated_versions_both_survive_a_roll(zone):
    undeploy(zone.cluster, "z-a1", "one")
    undeploy(zone.cluster, "z-a2", "the leader's")
    assert zone.run("rollout") == 0, zone.err
    (disks,) = read_disks(zone.cluster).values()
    assert (disks.pop("12"), *disks.values()) == ("the leader's", "one")


def test_a_saved_edit_is_named_in_the_report(zone):
    machine = zone.cluster.machines["z-a1"]
    machine.changes = machine.edits = (ConfigChange("/etc/one/oned.conf", "LOG"),)
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    assert "/etc/one/oned.conf" in zone.out


def test_destroy_gives_everything_up(zone):
    undeploy(zone.cluster, "z-a2")
    zone.cluster.guarded = False
    assert zone.run("destroy", "--yes") == 0, zone.err
    assert zone.cluster.machines == {}
