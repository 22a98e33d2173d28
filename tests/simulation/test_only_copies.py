"""No command destroys the only copy of a disk or an edit."""

import json
import re
import shlex
from collections import Counter
from unittest import mock

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_happen, nobody_looks
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.disks import IMAGE, owner_of
from tests.fakes.simulated.tool import Tool, running_zone
from tests.simulation.disk_users import digest_of, name_version
from tests.simulation.playing_sequences import FAULTS, Sequence, play_sequence

from onebaton.context.context import Context
from onebaton.core.errors import DeadlineError, LockedError, RefusedError, UnavailableError
from onebaton.core.model.facts import ConfigChange
from onebaton.core.util.oned_syntax import ConfigSyntaxError
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.usecases import destroy
from onebaton.zone.localfiles.mover import Mover
from onebaton.zone.localfiles.removal import RemovalGuard
from onebaton.zone.localfiles.usage import Usage


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    """The leader is z-a2."""
    return commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)


def undeploy(cluster, node, contents="data", name="12"):
    cluster.disks.bring_back(node, name, contents)


def switch_on(cluster, name):
    cluster.machines[name].reachable = True
    cluster.platform.switch_on(name)
    cluster.bring_back(name)
    cluster.clock.sleep(20.0)


def list_set_aside(zone):
    zone.run("doctor", "--json")
    rows = (row for row in json.loads(zone.out)["rows"] if row["check"] == "copies")
    return {row["evidence"].partition(": ")[0] for row in rows if "@" in row["evidence"]}


def fail_listings(cluster, *names):
    def fail(call, machine):
        if call == "list" and machine in names:
            raise DeadlineError("listing the datastores timed out")

    cluster.disks.before_call = fail


def read_disks(cluster):
    return {name: machine.images for name, machine in cluster.machines.items() if machine.images}


def test_random_sequences_of_commands_lose_nothing():
    done = sum(map(play_sequence, range(25)), Counter())
    assert done.keys() >= {
        *("roll", "paused roll", "cut-over", "rollback", "rollback --discard-writes", "abort"),
        *("finalize", "switchover", "park", "unpark", "replace", "recover", *FAULTS),
        *("return", "replacement of a lost leader", "older copy", "failed boot"),
    }


def test_an_edit_outlasts_its_node_and_those_that_inherited_it():
    sequence = Sequence(1, nobody_looks)
    cluster, goal, edit = sequence.cluster, sequence.goal, ConfigChange("/etc/one/oned.conf", "LOG")
    Tool(cluster, goal).roll()
    cluster.machines["z-b2"].edits = (edit,)
    for name in ("z-b1", "z-b2", "z-b3"):
        cluster.machines[name].changes = (edit,)
    Tool(cluster, goal).replace("z-b2")
    Tool(cluster, goal).rollback()
    Tool(cluster, goal).abort()
    assert edit in cluster.machines["z-a1"].passed_on


@pytest.mark.parametrize("command", ["roll", "switch_over", "rollback"])
def test_a_new_leader_gets_the_last_lines_of_the_logs(command):
    sequence = Sequence(1, nobody_looks)
    cluster = sequence.cluster
    if command != "roll":
        Tool(cluster, sequence.goal).roll()
    former = cluster.leader.machine
    cluster.disks.complete_logs.clear()
    getattr(Tool(cluster, sequence.goal), command)()
    assert (former, cluster.leader.machine) in cluster.disks.complete_logs


@pytest.fixture(params=["12", IMAGE])
def behind(zone, request) -> str:
    """The name of a disk whose last version is on z-a1, which is off. Others have older ones."""
    for node, contents in (("z-a3", "first"), ("z-a2", "second"), ("z-a1", "last")):
        undeploy(zone.cluster, node, contents, request.param)
    zone.cluster.switch_off("z-a1")
    return request.param


def test_no_outdated_copy_is_used_while_the_last_one_is_out_of_reach(zone, behind):
    assert zone.run("recover") == 1
    assert f"{owner_of(behind)}: only z-a1 can have them" in zone.err
    assert read_disks(zone.cluster) == {"z-a1": {behind: "last"}}
    zone.refused("replace", "z-a1", "--yes", naming=f"--accept-loss {owner_of(behind).id}")
    switch_on(zone.cluster, "z-a1")
    assert zone.run("recover") == 0, zone.err
    assert read_disks(zone.cluster) == {"z-a2": {behind: "last"}}
    assert "nothing to do" not in zone.out
    # The refused replacement does not count as unfinished.
    assert zone.run("switchover") == 0, zone.err


def test_the_versions_of_a_deleted_owner_stay_set_aside(zone, behind):
    zone.cluster.disks.at_rest.remove(behind)
    switch_on(zone.cluster, "z-a1")
    assert zone.run("recover") == 0, zone.err
    assert "last" not in zone.cluster.machines["z-a2"].images.values()
    assert f"{owner_of(behind).path}@{digest_of('last')}" in list_set_aside(zone)


def test_an_older_copy_is_used_by_name_and_the_last_one_is_kept(zone, behind):
    first, second, last = (name_version(behind, text) for text in ("first", "second", "last"))
    assert zone.run("recover", "--use-copy", first) != 0
    assert "as of 2027-01-15 08:00:10 UTC" in zone.err
    assert zone.run("recover", "--use-copy", first, "--yes") == 1
    assert "error: z-a1 could not be compared" in zone.err
    assert zone.cluster.disks.take("z-a2", behind) == "first"
    zone.refused("recover", "--use-copy", second, "--yes", naming="in use on a hypervisor")
    switch_on(zone.cluster, "z-a1")
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    undeploy(zone.cluster, "z-a2", "derived from the first", behind)
    assert zone.run("rollout") == 0, zone.err
    assert list_set_aside(zone) == {second, last}
    assert zone.run("recover", "--discard-copy", "vm:1@*", "--yes") == 2
    assert zone.run("recover", "--discard-copy", second, "--yes") == 0, zone.err
    assert [text for m in zone.cluster.machines.values() for text in m.hidden.values()] == ["last"]


@pytest.mark.parametrize("name", ["12", IMAGE])
@pytest.mark.parametrize("moment", ["before the command", "before hide z-a2"])
def test_the_last_version_is_kept_if_a_user_has_booted_an_outdated_one(zone, name, moment):
    cluster = zone.cluster
    undeploy(cluster, "z-a2", "outdated", name)
    undeploy(cluster, "z-a1", "last", name)
    if moment == "before the command":
        cluster.disks.take("z-a2", name)
    else:
        let_happen(cluster, moment, lambda: cluster.disks.take("z-a2", name))
    assert zone.run("recover") == 0, zone.err
    assert "is set aside" in zone.err
    undeploy(cluster, "z-a2", "derived from the outdated one", name)
    assert zone.run("rollout") == 0, zone.err
    assert name_version(name, "last") in list_set_aside(zone)


def test_a_dead_node_with_a_version_that_is_set_aside_is_given_up_only_by_name(zone):
    undeploy(zone.cluster, "z-a1", "other")
    undeploy(zone.cluster, "z-a2")
    assert zone.run("recover") == 0, zone.err
    zone.cluster.switch_off("z-a1")
    (name,) = list_set_aside(zone)
    zone.refused("replace", "z-a1", "--yes", naming=f"--accept-loss {name}")
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", name) == 0, zone.err
    assert list_set_aside(zone) == set()


def test_the_copies_of_a_resumed_vm_are_removed(zone):
    undeploy(zone.cluster, "z-a2")
    assert zone.run("switchover", "z-a3") == 0, zone.err
    assert zone.cluster.disks.take("z-a3", "12") == "data"
    assert zone.run("recover") == 0, zone.err
    assert not any(machine.images or machine.hidden for machine in zone.cluster.machines.values())


@pytest.mark.parametrize("words", [("replace", "z-a1", "--yes"), ("switchover", "z-a3")])
def test_a_listing_that_times_out_stops_no_server(zone, words):
    fail_listings(zone.cluster, "z-a1")
    zone.refused(*words, naming="--accept-loss files:z-a1")
    assert (len(zone.cluster.raft.oneds), zone.cluster.elections) == (3, [])
    assert zone.run(*words, "--accept-loss", "files:z-a1") == 0, zone.err


def test_a_node_whose_listing_times_out_keeps_its_edits(zone):
    machine = zone.cluster.machines["z-a1"]
    fail_listings(zone.cluster, "z-a1")
    platform = Tool(zone.cluster, desired(3)).ctx.platform
    with pytest.raises(RefusedError) as refusal:
        platform.apply([node.spec for node in platform.nodes()], recreate=["z-a1"])
    assert [*refusal.value.losses] == ["files:z-a1"]
    assert zone.cluster.machines["z-a1"] is machine


def test_a_run_that_loses_its_lock_during_a_copy_puts_nothing_in_use(zone):
    def require_lock():
        if zone.cluster.machines["z-a2"].hidden:
            raise LockedError("another run has taken the lock")

    undeploy(zone.cluster, "z-a1")
    with pytest.raises(LockedError):
        Tool(zone.cluster, desired(3), require_lock=require_lock).recover()
    assert read_disks(zone.cluster) == {}


def test_a_copy_that_does_not_converge_leaves_the_leader_alone(zone):
    undeploy(zone.cluster, "z-a2")
    zone.cluster.disks.loses_copies = True
    zone.refused("switchover", naming="VM 12 (web12)")
    assert ("copied from" in zone.err, zone.cluster.elections) == (False, [])


def test_the_sequences_notice_a_copy_that_is_used_without_proof(monkeypatch):
    monkeypatch.setattr(Usage, "is_current", lambda *_: True)
    with pytest.raises(AssertionError, match=r"booted|the leader lacks|no machine has"):
        list(map(play_sequence, range(25)))


def test_the_sequences_notice_a_missing_guard(monkeypatch):
    monkeypatch.setattr(RemovalGuard, "clear", lambda *_: None)
    with pytest.raises(AssertionError, match="no machine has"):
        list(map(play_sequence, range(25)))


def test_the_successors_copies_are_hidden_until_the_leader_has_stopped(zone):
    """So an interrupt at any point leaves nothing that a later failover could boot."""
    cluster, seen = zone.cluster, []
    undeploy(cluster, "z-a2")
    successor = cluster.machines["z-a3"]

    def look(point):
        assert not (successor.images and cluster.machines["z-a2"].holds_vip), point
        if point == "before cut_off_leader z-a2":
            seen.extend(successor.hidden.values())

    cluster.at_point = look
    assert zone.run("switchover", "z-a3") == 0, zone.err
    assert (seen, read_disks(cluster)) == (["data"], {"z-a3": {"12": "data"}})


def test_a_disk_that_arrives_in_the_last_wait_is_copied_before_the_election(zone):
    def recheck():
        has_waited = not zone.cluster.disks.at_rest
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
    assert [*zone.cluster.machines["z-a1"].hidden.values()] == ["data"]
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err


@pytest.mark.parametrize("pattern", ["*", "vm:*", "vm:1*"])
def test_no_pattern_gives_up_a_disk(zone, pattern):
    undeploy(zone.cluster, "z-a1")
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", "--accept-loss", pattern, naming="--accept-loss vm:12")


def test_an_unreachable_machine_is_replaced_once_its_disks_are_given_up(zone):
    undeploy(zone.cluster, "z-a1")
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err
    assert "VM 12 (web12)" in zone.out


def test_a_machine_that_died_while_it_sent_a_disk_is_not_destroyed(zone):
    zone.cluster.machines["z-a1"].images["12"] = "data"
    zone.cluster.disks.moving.add("12")
    zone.cluster.switch_off("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")
    assert read_disks(zone.cluster) == {"z-a1": {"12": "data"}}
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err


def test_a_disk_in_transit_is_protected_if_no_files_can_be_listed(zone):
    zone.cluster.disks.moving.add("12")
    fail_listings(zone.cluster, *zone.cluster.machines)
    zone.cluster.switch_off("z-a1")
    machine = zone.cluster.machines["z-a1"]
    assert zone.run("replace", "z-a1", "--yes") == DeadlineError.status
    assert zone.cluster.machines["z-a1"] is machine


@pytest.mark.parametrize("is_moving", [True, False])
def test_the_disk_of_a_node_that_has_vanished_is_given_up_only_by_name(zone, is_moving):
    undeploy(zone.cluster, "z-a1")
    if is_moving:
        zone.cluster.disks.moving.add(zone.cluster.disks.at_rest.pop())
    zone.cluster.vanish("z-a1")
    zone.refused("replace", "z-a1", "--yes", naming="--accept-loss vm:12")
    assert zone.run("replace", "z-a1", "--yes", "--accept-loss", "vm:12") == 0, zone.err
    assert "last version of VM 12 (web12)" in zone.out


def test_no_decision_is_needed_if_another_machine_has_the_current_version(zone):
    undeploy(zone.cluster, "z-a3")
    zone.cluster.switch_off("z-a1")
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    assert read_disks(zone.cluster) == {"z-a2": {"12": "data"}}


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


def test_the_last_copy_of_a_lost_disk_is_not_destroyed(zone):
    undeploy(zone.cluster, "z-a2")
    assert zone.run("switchover", "z-a3") == 0, zone.err
    zone.cluster.machines["z-a3"].images.clear()
    assert zone.run("replace", "z-a2", "--yes") == 0, zone.err
    assert read_disks(zone.cluster) == {"z-a3": {"12": "data"}}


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
    leader = zone.cluster.machines[zone.cluster.leader.machine]
    assert (leader.images["12"], *leader.hidden.values()) == ("the leader's", "one")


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


def test_recover_fails_while_a_disk_is_on_no_machine(zone):
    undeploy(zone.cluster, "z-a2")
    zone.cluster.machines["z-a2"].images.clear()
    assert zone.run("recover") == 1
    assert "VM 12 (web12): no front-end has them" in zone.err
    assert zone.run("recover", "--accept-loss", "vm:12") == 0, zone.err


@pytest.mark.parametrize("word", ["/", "/var/lib/one", "/var/lib/one/datastores/0/*", "vm_pool"])
def test_only_its_own_name_gives_a_disk_up(word):
    path = owner_of("12").path
    assert not Mover(None, None, None, accepted={word}).accepts(path)
    assert Mover(None, None, None, accepted={path}).accepts(path)


def test_destroy_spares_a_zone_that_runs_on_other_machines_too(tmp_path, monkeypatch, capsys):
    zone = commands(tmp_path, running_zone(desired(3), own=False), monkeypatch, capsys)
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    zone.refused("destroy", "--yes", naming="`onebaton abort`")
    assert zone.run("abort", "--yes") == 0, zone.err
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    node, leader = zone.cluster.platform.nodes()[0].spec.name, zone.cluster.leader.machine
    undeploy(zone.cluster, node)
    assert zone.run("destroy", "--yes") == 0, zone.err
    assert read_disks(zone.cluster) == {leader: {"12": "data"}}


def test_destroy_gives_no_disk_up_because_such_a_zone_is_silent(tmp_path, monkeypatch, capsys):
    zone = commands(tmp_path, running_zone(desired(3), own=False), monkeypatch, capsys)
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    nodes = [node.spec.name for node in zone.cluster.platform.nodes()]
    undeploy(zone.cluster, nodes[0])
    monkeypatch.setattr(destroy, "observe_once", mock.Mock(side_effect=UnavailableError("silent")))
    monkeypatch.setattr(Context, "find_servers", lambda _: (None, []))
    assert zone.run("destroy", "--yes") == 4
    assert read_disks(zone.cluster) == {nodes[0]: {"12": "data"}}
    remedy = re.findall(r"--accept-loss \S+", zone.err)
    assert zone.run("destroy", "--yes", *shlex.split(" ".join(remedy))) == 0, zone.err
    assert not zone.cluster.platform.nodes()
