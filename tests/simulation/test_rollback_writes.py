"""A rollback keeps the writes since the cut, or says why it cannot. Clients write throughout."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.fakes.simulated.cluster import TRAFFIC, SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.cutover import (
    PAUSES_S,
    accept_loss,
    assert_served_by_the_new,
    assert_served_by_the_old,
    goal_of,
    moments,
    new_names,
    old_names,
    through,
    zone,
)
from tests.fakes.simulated.reversal import UNSUPPORTED
from tests.fakes.simulated.tool import Tool

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.finding import BlockedError
from onebaton.core.model.losses import AcceptedLosses
from onebaton.machines.node.migration.repair import Repaired, Row
from onebaton.machines.node.service.service import HELD_S
from onebaton.upgrade.rollback.refusals import unknown_releases

GOAL = goal_of()
ACCEPTING = replace(GOAL, cut=replace(GOAL.cut, accepted=AcceptedLosses.parse(["vm_pool"])))


@pytest.fixture
def cluster() -> SimulatedCluster:
    made = zone(GOAL)
    Tool(made, GOAL).roll()
    made.clock.sleep(3.0)
    return made


def write_vm(cluster: SimulatedCluster, value: str) -> None:
    for name in new_names(cluster):
        cluster.machines[name].database.tables["vm_pool"] = {"7": value}


def leave_alone(cluster: SimulatedCluster, seconds: int) -> None:
    for _ in range(seconds):
        cluster.clock.sleep(1.0)


def read_old(cluster: SimulatedCluster) -> list:
    return [cluster.machines[name].database.checksums() for name in old_names(cluster)]


def test_every_write_is_kept_and_a_second_cut_over_succeeds(cluster):
    write_vm(cluster, "running")
    assert Tool(cluster, GOAL).rollback() == ["reinstate:0,1,2"]
    assert_served_by_the_old(cluster)
    assert cluster.leader.database.tables["vm_pool"] == {"7": "running"}
    through(cluster, GOAL)


def test_it_may_die_before_and_after_each_change(cluster):
    for number, (what, killed) in enumerate(moments(cluster, Tool(cluster, GOAL).rollback)):
        killed.clock.sleep(PAUSES_S[number % 2])
        Tool(killed, GOAL).rollback()
        assert_served_by_the_old(killed)
        assert killed.reversal.dumps.keys() == {*old_names(killed)}, what


def test_the_old_servers_start_before_the_downtime(cluster):
    cluster.start_s = lambda: 20.0
    Tool(cluster, GOAL).rollback()
    assert_served_by_the_old(cluster)
    assert cluster.longest_gap_s < 5.0


@pytest.mark.parametrize("without_nftables", [set(), {"z-a3"}])
def test_a_run_that_dies_and_is_not_repeated_leaves_one_generation_with_every_write(
    cluster, without_nftables
):
    cluster.reversal.without_nftables, served = without_nftables, set()
    for what, killed in moments(cluster, Tool(cluster, GOAL).rollback):
        if all(machine.returns is None for machine in killed.machines.values()):
            continue
        leave_alone(killed, 90)
        written = len(killed.acknowledged)
        killed.clock.sleep(2.0)
        assert len(killed.acknowledged) > written, what
        assert {*killed.acknowledged} <= killed.leader.database.tables[TRAFFIC].keys(), what
        served.add(killed.leader.machine in old_names(killed))
        Tool(killed, GOAL).rollback()
        assert_served_by_the_old(killed)
    assert served == {False, True}


def test_the_new_servers_are_not_stopped_unless_a_majority_of_the_old_ones_starts(cluster):
    before, term = read_old(cluster), cluster.leader.term
    with pytest.MonkeyPatch.context() as patch:
        for name in ("z-a1", "z-a3"):
            patch.setattr(cluster.machines[name], "requires", GOAL.image.schema)
        with pytest.raises(StepFailedError, match="exited during startup"):
            Tool(cluster, GOAL).rollback()
    assert (read_old(cluster), cluster.leader.term) == (before, term)
    assert_served_by_the_new(cluster, GOAL)


def test_held_servers_of_a_dead_run_end_by_themselves(cluster):
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "after admit z-a3")
    cluster.clock.sleep(HELD_S)
    assert cluster.raft.oneds.keys() == {*new_names(cluster)}


@pytest.mark.parametrize("name", ["z-a1", "z-a2"])
def test_a_held_server_that_ends_in_the_downtime_is_started_again(cluster, name):
    let_happen(cluster, "before decide z-a2", lambda: cluster.keeper.end(name))
    Tool(cluster, GOAL).rollback()
    assert_served_by_the_old(cluster)


def test_a_stalled_run_cannot_release_once_the_new_servers_have_restarted(cluster):
    before = read_old(cluster)
    let_happen(cluster, "before decide z-a2", lambda: leave_alone(cluster, 90))
    with pytest.raises(StepFailedError, match="not released within 40 s"):
        Tool(cluster, GOAL).rollback()
    assert_served_by_the_new(cluster, GOAL)
    assert read_old(cluster) == before


def test_nothing_is_undone_while_the_decision_cannot_be_read(cluster):
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "after decide z-a2")
    cluster.kill("z-a2")
    cluster.machines["z-a2"].reachable = False
    with pytest.raises(RefusedError, match="only z-a2 knows"):
        Tool(cluster, GOAL).rollback()
    assert not {*new_names(cluster)} & cluster.raft.oneds.keys()


def test_a_rollback_is_completed_if_the_released_leader_is_lost_after_it_has_served(cluster):
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "after decide z-a2")
    leave_alone(cluster, 5)
    cluster.kill("z-a2")
    cluster.machines["z-a2"].reachable = cluster.machines["z-a2"].holds_vip = False
    leave_alone(cluster, 30)
    Tool(cluster, GOAL).rollback()
    assert (cluster.leader.machine in old_names(cluster), cluster.cutover_note.record) == (
        True,
        None,
    )
    assert {*cluster.acknowledged} <= cluster.leader.database.tables[TRAFFIC].keys()


def test_writes_of_a_cut_that_was_killed_after_its_release_are_kept():
    trunk, served = zone(GOAL), 0
    for _, cluster in moments(trunk, Tool(trunk, GOAL).roll):
        record = cluster.cutover_note.record
        if record is not None and record.state is CutoverState.CUTTING and cluster.elections:
            before = len(cluster.acknowledged)
            cluster.clock.sleep(5.0)
            served += len(cluster.acknowledged) > before
            Tool(cluster, GOAL).rollback()
            assert_served_by_the_old(cluster)
    assert served


@pytest.mark.parametrize("moment", [None, "after prove", "before freeze z-b1"])
def test_an_obstacle_is_refused_whenever_it_appears(cluster, moment):
    before = read_old(cluster)
    if moment is None:
        write_vm(cluster, UNSUPPORTED)
    else:
        let_happen(cluster, moment, lambda: write_vm(cluster, UNSUPPORTED))
    with pytest.raises(StepFailedError if "freeze" in str(moment) else BlockedError) as error:
        Tool(cluster, GOAL).rollback()
    assert [finding.id for finding in (error.value.__cause__ or error.value).findings] == ["vtpm"]
    assert_served_by_the_new(cluster, GOAL)
    assert read_old(cluster) == before


@pytest.mark.parametrize("change", ["prove", "convert the last rows", "activate z-a3"])
def test_a_failure_leaves_the_new_generation_serving_and_never_discards(cluster, change):
    before = read_old(cluster)
    cluster.reversal.failing = {change}
    with pytest.raises(StepFailedError, match=change):
        Tool(cluster, ACCEPTING).rollback()
    assert_served_by_the_new(cluster, GOAL)
    assert (read_old(cluster), cluster.cutover_note.record.rollback) == (before, None)


def test_an_old_server_that_is_lost_in_the_exchange_is_put_back_later(cluster):
    machine = cluster.machines["z-a1"]
    let_happen(cluster, "after activate z-a1", lambda: setattr(machine, "reachable", False))
    cluster.reversal.failing = {"activate z-a3"}
    with pytest.raises(UnavailableError):
        Tool(cluster, GOAL).rollback()
    assert cluster.leader.machine in new_names(cluster)
    machine.reachable, cluster.reversal.failing = True, set()
    Tool(cluster, GOAL).rollback()
    assert_served_by_the_old(cluster)


def test_converted_databases_can_be_abandoned_until_they_serve(cluster):
    before = {*cluster.machines["z-a2"].database.tables[TRAFFIC]}
    accept_loss(cluster)
    cluster.reversal.without_nftables = {"z-a1"}
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "before start z-a1")
    Tool(cluster, GOAL).rollback(discard=True)
    assert_served_by_the_old(cluster)
    assert {*cluster.leader.database.tables[TRAFFIC]} == before


def test_converted_databases_that_have_served_are_not_abandoned_without_a_dump(cluster):
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "after decide z-a2")
    leave_alone(cluster, 10)
    written = {*cluster.acknowledged}
    accept_loss(cluster)
    assert written - cluster.machines["z-b1"].database.tables[TRAFFIC].keys()
    for name in old_names(cluster):
        cluster.kill(name)
        cluster.machines[name].holds_vip = False
    served, cluster.reversal.failing = read_old(cluster), {"dump"}
    with pytest.raises(RefusedError, match="cannot be dumped"):
        Tool(cluster, GOAL).rollback(discard=True)
    assert read_old(cluster) == served
    cluster.reversal.failing = set()
    cluster.acknowledged.clear()  # the operator discards them
    Tool(cluster, GOAL).rollback(discard=True)
    dumps = cluster.reversal.dumps["z-a2"].values()
    assert any(written <= dump.tables[TRAFFIC].keys() for dump in dumps)


def test_a_write_that_only_an_unreadable_server_has_applied_is_not_dropped(cluster):
    def lose_the_leaders_database() -> None:
        cluster.machines["z-b2"].database.append(99, (TRAFFIC, "last", "x"), apply=False)
        cluster.machines["z-b1"].reachable = False

    let_happen(cluster, "after freeze z-b3", lose_the_leaders_database)
    with pytest.raises(StepFailedError, match="every acknowledged write"):
        Tool(cluster, GOAL).rollback()
    assert not {*old_names(cluster)} & cluster.raft.oneds.keys()


def test_an_old_server_with_writes_of_its_own_is_not_overwritten(cluster):
    cluster.machines["z-a2"].database.append(9, (TRAFFIC, "by hand", "x"))
    with pytest.raises(BlockedError) as refusal:
        Tool(cluster, GOAL).rollback()
    assert [finding.id for finding in refusal.value.findings] == ["old-database-changed"]


@pytest.mark.parametrize("is_general", [False, True])
def test_where_writes_cannot_be_kept_only_discard_writes_discards_them(cluster, is_general):
    write_vm(cluster, "running" if is_general else UNSUPPORTED)
    cluster.reversal.general = [unknown_releases("7.6.0", "6.10.0")] * is_general
    accept_loss(cluster)
    for goal in (GOAL, ACCEPTING):
        with pytest.raises(RefusedError) as refusal:
            Tool(cluster, goal).rollback()
        assert "--discard-writes" in refusal.value.resolution
        assert "vm_pool" in cluster.leader.database.tables
    Tool(cluster, GOAL).rollback(discard=True)
    assert_served_by_the_old(cluster)
    assert "vm_pool" not in cluster.leader.database.tables


def test_the_dump_follows_the_zone_until_a_later_cut_over_is_final(cluster):
    written = {*cluster.acknowledged}
    accept_loss(cluster)
    Tool(cluster, GOAL).rollback(discard=True)
    through(cluster, GOAL)
    (dump,) = cluster.reversal.dumps["z-b1"].values()
    assert written <= dump.tables[TRAFFIC].keys()
    Tool(cluster, GOAL).finalize()
    assert not cluster.reversal.dumps


def test_databases_that_cannot_be_dumped_are_not_dropped(cluster):
    cluster.reversal.failing = {"dump"}
    Tool(cluster, GOAL).rollback()
    assert_served_by_the_old(cluster)
    assert all(cluster.machines[name].database for name in new_names(cluster))
    through(cluster, GOAL)


def test_a_full_disk_is_refused_before_anything_is_copied(cluster):
    cluster.machines["z-a3"].disk_free_bytes = 0
    with pytest.raises(RefusedError) as refusal:
        Tool(cluster, ACCEPTING).rollback()
    assert "does not fit on z-a3" in refusal.value.summary
    assert_served_by_the_new(cluster, GOAL)


def test_the_new_generation_is_not_restarted_beside_an_old_server_that_was_started_by_hand(cluster):
    cluster.reversal.without_nftables = {"z-a1"}
    assert let_die(cluster, Tool(cluster, GOAL).rollback, "before decide z-a2")
    cluster.frontends.start(cluster.platform.nodes()[0].host, timeout_s=60)
    with pytest.raises(RefusedError, match="z-a1 was started"):
        Tool(cluster, GOAL).rollback()
    assert cluster.raft.oneds.keys() == {"z-a1"}


@pytest.mark.parametrize("fails", [False, True])
def test_wrong_quota_counters_are_corrected_on_the_way_or_named(cluster, monkeypatch, fails):
    counter = "User 2 quotas: RUNNING_VMS_USED has 2 is 1"
    cluster.reversal.wrong = [counter, "VNet 0 has 1 used leases, but it is actually 0"]

    def repair(_host, only):
        assert {*only} == {Row("user_quotas", "user_oid", 2)}
        if fails:
            raise StepFailedError("fsck has crashed")
        for name in new_names(cluster):
            cluster.machines[name].database.tables["user_quotas"] = {"2": "right"}
        return Repaired((counter,), ())

    monkeypatch.setattr(Context, "repairer", SimpleNamespace(repair=repair))
    (tool := Tool(cluster, GOAL)).rollback()
    assert_served_by_the_old(cluster)
    assert cluster.leader.database.tables.get("user_quotas") == (None if fails else {"2": "right"})
    (note,) = (note for note in tool.report.notes if counter in note)
    assert ("not corrected" in note) == fails


def test_a_named_object_does_not_cost_the_other_writes(cluster):
    def roll_back(word: str) -> None:
        accepted = AcceptedLosses.parse([word])
        Tool(cluster, replace(GOAL, cut=replace(GOAL.cut, accepted=accepted))).rollback()

    write_vm(cluster, UNSUPPORTED)
    for word in ("row:*", "row:vm_pool:8", "vm:7"):
        with pytest.raises(BlockedError) as refusal:
            roll_back(word)
        assert "--accept-loss row:vm_pool:7" in refusal.value.summary
    roll_back("row:vm_pool:7")
    assert_served_by_the_old(cluster)
    assert cluster.leader.database.tables["vm_pool"] == {"7": UNSUPPORTED}
