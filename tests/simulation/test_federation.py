"""A master and a slave are rolled and cut over, beside a simulated other zone."""

import json
from dataclasses import replace

import pytest
from tests.fakes.danger import DangerError
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import let_die, let_happen
from tests.fakes.simulated.commands import commands
from tests.fakes.simulated.federation import (
    GROUPS,
    OTHER,
    OTHER_ZONES,
    OWN,
    OtherMaster,
    OtherSlave,
)
from tests.fakes.simulated.machines import ZONE, ZONE_POOL
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone
from tests.simulation.playing_federation import play_federated

from onebaton.checks.cloud.checks import CloudError
from onebaton.core.errors import DeadlineError, StepFailedError, ZoneRefusal
from onebaton.core.model.finding import BlockedError
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.views import TableRow

ROLL, CUT = desired(3), cutover.goal_of()
both_roles = pytest.mark.parametrize("role", OTHER_ZONES)


def federated(role: str, goal=ROLL):
    cluster = cutover.zone(goal)
    other = OTHER_ZONES[role](cluster)
    cluster.clock.sleep(5.0)
    return cluster, other


def blockers(run) -> list[str]:
    with pytest.raises(BlockedError) as refusal:
        run()
    return [finding.id for finding in refusal.value.findings]


def accepting(goal):
    return replace(goal, cut=replace(goal.cut, accepted=AcceptedLosses.parse({"zone:other"})))


@pytest.mark.parametrize("seed", [*range(30), 1232, 1572, 4813, 6596])
def test_schedules(seed):
    assert play_federated(seed).end != "under way"


@both_roles
def test_a_roll_takes_the_steps_of_a_standalone_zone(role):
    cluster, other = federated(role)
    tool = Tool(cluster, ROLL)
    assert tool.roll() == Tool(cutover.zone(ROLL), ROLL).roll()
    assert "in sync with other" in [step.proved for step in tool.report.steps]
    assert_rolled(cluster, ROLL)
    other.assert_in_sync()


@both_roles
def test_repairs_leave_the_zones_in_sync(role):
    cluster, other = federated(role)
    assert let_die(cluster, Tool(cluster, ROLL).roll, "after add_server z-b2")
    Tool(cluster, ROLL).abort()
    tool = Tool(cluster, replace(ROLL, image=OLD))
    assert all([tool.park("z-a1"), tool.unpark("z-a1"), tool.replace("z-a3"), tool.switch_over()])
    assert len(cluster.servers) == 3
    other.assert_in_sync()


@both_roles
def test_an_unreachable_zone_blocks_before_any_change(role):
    cluster, other = federated(role)
    other.cut = {"from tool"}
    assert blockers(Tool(cluster, ROLL).roll) == ["zone-unreachable"]
    assert len(cluster.machines) == 3


@pytest.mark.parametrize("direction", ["to master", "to slave"])
def test_a_cut_link_blocks_the_hand_over_unless_it_is_accepted(direction):
    cluster, other = federated("master")
    other.cut = {direction}
    assert blockers(Tool(cluster, ROLL).roll) == ["zone-out-of-sync"]
    assert cluster.elections == []
    Tool(cluster, accepting(ROLL)).roll()
    other.cut = set()
    other.assert_in_sync()


def test_a_slave_changes_no_list_without_its_master():
    cluster, other = federated("slave")
    other.cut = {"to slave"}
    with pytest.raises(DeadlineError):
        Tool(cluster, accepting(ROLL)).roll()
    assert len(cluster.leader.servers) == 3


def test_a_deletion_that_missed_the_master_is_not_repeated():
    cluster, other = federated("slave")
    let_happen(cluster, "before delete_server 0", lambda: other.cut.add("to master"))
    with pytest.raises(ZoneRefusal):
        Tool(cluster, ROLL).roll()
    other.cut = set()
    Tool(cluster, ROLL).roll()
    assert_rolled(cluster, ROLL)
    other.assert_in_sync()


@both_roles
def test_differing_tables_block_the_cut(role):
    cluster, other = federated(role, CUT)
    other.database.tables[GROUPS]["7"] = "only there"
    assert blockers(Tool(cluster, CUT).roll) == ["shared-tables-differ"]
    assert cluster.cutover_note.record is None


def test_the_master_is_cut_over_last():
    cluster, other = federated("master", CUT)
    other.version = "6.10.0"
    assert blockers(Tool(cluster, CUT).roll) == ["not-its-turn"]


@pytest.mark.parametrize(("role", "table"), [("slave", "user_pool"), ("master", "zone_pool")])
def test_a_migration_of_a_shared_table_is_refused(role, table):
    rehearsal = replace(CUT.cut.rehearsal, tables=(TableRow(table, 2, 2, "changed"),))
    goal = replace(CUT, cut=replace(CUT.cut, rehearsal=rehearsal))
    assert blockers(Tool(federated(role, goal)[0], goal).roll) == ["shared-table-migrated"]


def test_groups_that_the_master_has_migrated_are_sent_to_the_slave():
    cluster, other = federated("master", CUT)
    groups = other.database.tables[GROUPS]
    let_happen(cluster, "after add_server z-b2", lambda: groups.update({min(groups): "old"}))
    Tool(cluster, CUT).roll()
    other.assert_in_sync()


def test_a_row_that_only_the_slave_has_fails_the_rollout():
    cluster, other = federated("master", CUT)
    groups = other.database.tables[GROUPS]
    let_happen(cluster, "after add_server z-b2", lambda: groups.update({"7": "only there"}))
    with pytest.raises(CloudError, match="group_pool 7"):
        Tool(cluster, CUT).roll()


def test_a_cut_during_a_shared_write_is_rolled_back():
    cluster, other = federated("master", CUT)
    leader = cluster.leader

    def log_without_applying(point: str) -> None:
        if point.startswith("after freeze"):
            leader.database.append(leader.term, other.mark(leader, (GROUPS, "7", "x")), apply=False)

    cluster.at_point = log_without_applying
    with pytest.raises(StepFailedError, match=r"rolled back.*a slave may have"):
        Tool(cluster, CUT).roll()
    cutover.assert_served_by_the_old(cluster)
    other.assert_in_sync()


def cut_over(role: str):
    cluster, other = federated(role, CUT)
    Tool(cluster, CUT).roll()
    cutover.accept_loss(cluster)
    return cluster, other


def test_the_master_is_not_rolled_back_behind_its_slave():
    cluster, _ = cut_over("master")
    assert blockers(Tool(cluster, accepting(CUT)).rollback) == ["slave-ahead"]
    cutover.assert_served_by_the_new(cluster, CUT)


def test_a_slave_is_rolled_back_and_keeps_all_shared_writes():
    cluster, other = cut_over("slave")
    assert blockers(Tool(cluster, CUT).rollback) == ["federation"]
    Tool(cluster, CUT).rollback(discard=True)
    cutover.assert_served_by_the_old(cluster)
    other.assert_in_sync()
    assert "z-a1" in other.database.tables[ZONE_POOL][ZONE]


def test_a_slave_that_is_called_by_grpc_is_not_rolled_back_to_a_release_without_it():
    cluster, other = cut_over("slave")
    other.grpc, other.version = "10.0.0.100:2634", "7.4.0"
    assert blockers(Tool(cluster, CUT).rollback) == ["called-by-grpc"]
    other.version = "6.10.0"
    Tool(cluster, CUT).rollback(discard=True)
    cutover.assert_served_by_the_old(cluster)


def test_old_servers_that_replay_the_new_lists_are_found_out(monkeypatch):
    cluster, _ = cut_over("slave")
    monkeypatch.setattr(OtherMaster, "withdraw_servers", lambda *_, **__: None)
    with pytest.raises(DangerError):
        Tool(cluster, CUT).rollback(discard=True)


def with_new_vip(role: str, single: Single):
    """A front-end without Raft whose rollout has stopped for the other zone to move."""
    cluster = single.build()
    other = OTHER_ZONES[role](cluster, "6.10.0")
    assert blockers(Tool(cluster, single.goal).roll) == ["calls-own-address"]
    assert (other.listed, [*cluster.machines]) == (OWN, [single.old])
    return cluster, other


@both_roles
@pytest.mark.parametrize("single", [Single(), Single(size=1, method="offline")], ids=str)
def test_a_single_front_end_is_cut_over_once_the_other_zone_calls_its_vip(role, single):
    cluster, other = with_new_vip(role, single)
    other.calls, other.version = OWN, "7.4.0"
    Tool(cluster, single.goal).roll()
    single.assert_served_by_the_new(cluster)
    other.assert_in_sync()


def test_a_single_master_waits_for_the_slave_to_move_and_for_its_turn():
    cluster, _ = with_new_vip("master", Single())
    assert blockers(Tool(cluster, Single().goal).roll) == ["not-its-turn", "endpoint-of-server"]


def test_a_single_slave_is_not_cut_over_while_the_master_calls_its_own_address():
    cluster, _ = with_new_vip("slave", Single())
    assert blockers(Tool(cluster, Single().goal).roll) == ["calls-own-address"]
    Single().assert_served_by_the_old(cluster)


def test_a_slave_is_rolled_back_to_its_single_front_end():
    cluster, other = with_new_vip("slave", Single())
    other.calls = OWN
    Tool(cluster, Single().goal).roll()
    cutover.accept_loss(cluster, Single().old)
    Tool(cluster, Single().goal).rollback(discard=True)
    Single().assert_served_by_the_old(cluster)
    other.assert_in_sync()


def test_a_zone_whose_role_is_not_configured_is_refused(tmp_path, monkeypatch, capsys):
    cluster = running_zone(ROLL)
    OtherSlave(cluster)
    commands(tmp_path, cluster, monkeypatch, capsys).refused("plan", naming="zone.federation")


def test_status_and_doctor_show_each_zone(tmp_path, monkeypatch, capsys):
    cluster, other = federated("slave")
    zone = commands(tmp_path, cluster, monkeypatch, capsys)
    zone.edit("  size:", f"  id: 100\n  federation: {{role: slave, master: '{OTHER}'}}\n  size:")
    other.cut = {"to slave"}
    cluster.clock.sleep(6.0)
    cluster.traffic = False
    assert zone.run("status", "--json") == 0
    shown = [(z["name"], z["role"], z["lag"]) for z in json.loads(zone.out)["federation"]]
    assert shown == [("other", "master", 0), ("z", "slave", 2)]
    zone.run("doctor", "--json")
    assert "other (master, 6.10.0, lag 0), z (slave, 6.10.0, lag 2)" in zone.out
    zone.refused("bootstrap", naming="a federated zone cannot begin")


def test_replace_without_the_image_warns_a_slave_of_server_del(tmp_path, monkeypatch, capsys):
    cluster, _ = federated("slave")
    zone = commands(tmp_path, cluster, monkeypatch, capsys)
    zone.edit("  size:", f"  id: 100\n  federation: {{role: slave, master: '{OTHER}'}}\n  size:")
    del cluster.platform.images[OLD.name]
    zone.refused("replace", "z-a2", "--yes", naming="no longer exists")
    assert "each try lowers its quorum" in zone.err
