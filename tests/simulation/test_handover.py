"""Running operations finish across a planned leader change, each with its driver's own result."""

import itertools
import json
import random
from dataclasses import replace

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_happen, nobody_looks
from tests.fakes.simulated.commands import Commands, commands, die
from tests.fakes.simulated.drivers import HELD_S, MESSAGES
from tests.fakes.simulated.operations import STATES
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_operations import CHANGES, begin_at, each_change, make_tool, recovered

from onebaton.context.notes import open_notes
from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError
from onebaton.upgrade.operations.handover.driver_results import StillRunningError

HOURS, STILL_RUNNING = 7200.0, 75
each_command = pytest.mark.parametrize(
    "words",
    [("rollout",), ("switchover",), ("replace", "z-a1", "--yes"), ("park", "z-a1", "--yes")],
)


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    cluster = running_zone(desired(3))
    cluster.write_every = 20  # these tests wait for hours
    return commands(tmp_path, cluster, monkeypatch, capsys)


def require_handed_over(cluster) -> None:
    cloud = cluster.cloud
    cloud.assert_settled()
    assert all(request.is_served for request in cloud.requests)
    actions = {text: count for text, count in cloud.performed.items() if text[0] != " "}
    assert actions == {f"deliver {request.id}": 1 for request in cloud.requests}
    assert cluster.drivers.spoolers == {}


def list_pending(zone: Commands) -> list[tuple[str, str]]:
    zone.run("status", "--json")
    return [(row["subject"], row["state"]) for row in json.loads(zone.out)["operations"]]


@each_command
def test_every_kind_is_handed_over_and_reported(zone: Commands, words):
    begin_at(zone.cluster, CHANGES["roll"], MESSAGES, lasts_s=200.0)
    assert zone.run(*words, "--json") == 0, zone.err
    require_handed_over(zone.cluster)
    notes = [note for note in json.loads(zone.out)["notes"] if note.startswith("handed over: ")]
    assert len(notes) == len(MESSAGES)


@each_change
def test_killed_at_any_point_after_the_kill_each_result_arrives_once(change):
    for number in itertools.count():
        tool, points = make_tool(change, hands_over=True), itertools.count()

        def point(_what: str, points=points, number=number) -> None:
            if next(points) == number:
                die()

        begin_at(tool.cluster, CHANGES[change], ["resize", "image"], then=point)
        try:
            tool.roll()
            break
        except DiedError:
            tool.cluster.at_point = nobody_looks
        tool.roll()
        require_handed_over(tool.cluster)
    assert number > 4


@each_change
def test_a_busy_cloud_leaves_only_services_to_the_recovery(change):
    tool = make_tool(change, hands_over=True)
    tool.cluster.cloud.users = random.Random(1)
    tool.roll()
    tool.cluster.cloud.assert_settled()
    assert all(request.is_served for request in tool.cluster.cloud.requests)
    assert [note for note in recovered(tool.report.notes) if "service" not in note] == []


@each_command
def test_a_long_backup_keeps_its_machine_and_the_same_command_continues(zone: Commands, words):
    cluster, machine = zone.cluster, zone.cluster.machines["z-a1"]
    cluster.cloud.begin("increment", HOURS)
    assert zone.run(*words) == STILL_RUNNING, zone.err
    assert (len(cluster.elections), cluster.machines["z-a1"] is machine) == (1, True)
    assert list_pending(zone) == [("VM 0 (increment) BACKUP", "running")]
    cluster.clock.sleep(HOURS)
    assert list_pending(zone) == [("VM 0 (increment) BACKUP", "undelivered")]
    assert zone.run(*words) == 0, zone.err
    assert (len(cluster.elections), list_pending(zone)) == (1, [])
    require_handed_over(cluster)


def test_a_long_backup_holds_up_neither_the_cut_nor_the_joins_nor_a_rollback():
    tool = make_tool("cut-over", hands_over=True)
    cluster = tool.cluster
    cluster.cloud.begin("backup", HOURS)
    with pytest.raises(StillRunningError):
        tool.roll()
    assert sorted(cluster.raft.oneds) == ["z-b1", "z-b2", "z-b3"]
    cluster.cloud.begin("resize", HOURS)
    with pytest.raises(StillRunningError):
        tool.rollback()
    assert cluster.leader.machine.startswith("z-a")
    cluster.clock.sleep(HOURS)
    tool.rollback()
    require_handed_over(cluster)


def test_a_cut_that_is_rolled_back_gives_the_results_to_the_old_generation():
    tool = make_tool("cut-over", hands_over=True)

    def point(what: str) -> None:
        if what.startswith("before loosen"):
            raise StepFailedError("the fence cannot be removed")

    begin_at(tool.cluster, CHANGES["cut-over"], ["resize"], lasts_s=200.0, then=point)
    with pytest.raises(StepFailedError, match="was rolled back"):
        tool.roll()
    require_handed_over(tool.cluster)


def test_a_drivers_failure_reaches_its_user(zone: Commands):
    request = zone.cluster.cloud.begin("resize", 300.0)
    request.fails = True
    assert zone.run("switchover") == 0, zone.err
    assert (request.has_error, "its driver failed" in zone.err) == (True, True)


@pytest.mark.parametrize("is_asked_again", [False, True])
def test_an_object_that_has_moved_on_gets_no_result(zone: Commands, is_asked_again):
    cloud = zone.cluster.cloud
    request = cloud.begin("resize", HOURS)
    assert zone.run("switchover") == STILL_RUNNING
    zone.cluster.clock.sleep(HOURS)
    request.owner = cloud.tenure if is_asked_again else None
    assert zone.run("recover") == 0, zone.err
    assert ("its state has changed since" in zone.err, cloud.performed) == (True, {})


def test_results_without_their_list_of_operations_stay_on_the_former_leader(zone: Commands):
    cluster = zone.cluster
    cluster.cloud.begin("resize", HOURS)
    assert zone.run("switchover") == STILL_RUNNING
    cluster.clock.sleep(HOURS)
    ((name, spooler),) = cluster.drivers.spoolers.items()
    spooler.stamps = None
    zone.run("recover")
    assert f"stays in z-a1:/var/lib/onebaton/drivers/{name}" in " ".join(zone.err.split())
    assert ([*cluster.drivers.spoolers], cluster.cloud.performed["deliver 0"]) == ([name], 0)


def test_a_silent_machine_is_remembered_if_an_older_spool_lists_its_operations(zone: Commands):
    cluster = zone.cluster
    cluster.cloud.begin("migrate", HOURS)
    assert zone.run("switchover") == STILL_RUNNING
    note = open_notes(zone.store, zone.store).drivers
    (kept,) = note.load()
    note.save((kept, replace(kept, id="later")))
    cluster.machines["z-a1"].reachable = False
    assert zone.run("recover", "--yes") == 1
    assert [one.id for one in note.load()] == [kept.id, "later"]


def test_a_result_that_is_not_stored_is_neither_reported_nor_sent_again(zone: Commands):
    zone.cluster.cloud.begin("prolog", 300.0)
    zone.cluster.drivers.is_deaf = True
    assert zone.run("switchover") == 1
    assert ("has not stored" in zone.err, "handed over:" in zone.err) == (True, False)
    assert zone.cluster.cloud.performed == {"deliver 0": 1}


@pytest.mark.parametrize("returns", [False, True])
def test_nothing_is_repeated_while_the_former_leader_does_not_answer(zone: Commands, returns):
    cluster, machine = zone.cluster, zone.cluster.machines["z-a1"]
    cluster.cloud.begin("migrate", HOURS)
    cluster.cloud.begin("prolog", 2 * HOURS)
    assert zone.run("switchover") == STILL_RUNNING
    cluster.clock.sleep(HOURS)
    cluster.drivers.crash(machine)
    machine.reachable = False
    assert (zone.run("recover", "--yes"), cluster.cloud.performed) == (1, {})
    assert "--accept-loss results:z-a1" in " ".join(zone.err.split())
    machine.reachable = returns
    assert zone.run("recover", "--accept-loss", "results:z-a1") == (not returns), zone.err
    assert ("z-a1 could not be compared" in zone.err) == (not returns)
    cluster.cloud.assert_settled()
    assert cluster.cloud.performed["deliver 0"] == returns


def test_a_node_with_running_drivers_is_not_destroyed_even_without_the_record(zone: Commands):
    zone.cluster.cloud.begin("increment", HOURS)
    assert zone.run("replace", "z-a1", "--yes") == STILL_RUNNING
    zone.store.delete("kept-drivers.json")
    assert zone.run("replace", "z-a1", "--yes") == 4
    assert "drivers still work there" in zone.err


def test_an_unreachable_node_that_was_receiving_a_disk_is_kept(zone: Commands, monkeypatch):
    monkeypatch.setitem(STATES, "epilog", "EPILOG_UNDEPLOY")
    cluster, machine = zone.cluster, zone.cluster.machines["z-a1"]
    cluster.cloud.begin("epilog", HOURS)
    assert zone.run("replace", "z-a1", "--yes") == STILL_RUNNING
    cluster.clock.sleep(HOURS)
    machine.reachable = False
    assert zone.run("replace", "z-a1", "--yes") == 4, zone.err
    assert "only copy of VM 0" in " ".join(zone.err.split())
    assert cluster.machines["z-a1"] is machine
    zone.run("replace", "z-a1", "--yes", "--accept-loss", "results:z-a1")
    assert cluster.machines["z-a1"] is not machine


def follow_call(patch, port, name: str, then) -> None:
    call = getattr(port, name)
    patch.setattr(port, name, lambda *args, **named: (call(*args, **named), then())[0])


def time_out(*_arguments):
    raise DeadlineError("timed out")


@each_command
def test_a_last_copy_that_outlasts_the_spooler_stops_before_the_kill(zone, monkeypatch, words):
    cluster = zone.cluster
    cluster.cloud.begin("backup", 500.0)
    with monkeypatch.context() as patch:
        follow_call(patch, cluster.drivers, "hold", lambda: cluster.clock.sleep(HELD_S + 1))
        assert zone.run(*words) == RefusedError.status, zone.err
    assert (cluster.leader.machine, cluster.elections) == ("z-a1", [])
    assert zone.run(*words) == 0, zone.err
    require_handed_over(cluster)


@pytest.mark.parametrize("change", [*CHANGES, "rollback"])
def test_no_server_is_stopped_for_a_leader_change_whose_spooler_is_gone(monkeypatch, change):
    tool = make_tool("roll" if change == "roll" else "cut-over", hands_over=True)
    cluster, run = tool.cluster, tool.roll
    if change == "rollback":
        tool.roll()
        run = tool.rollback
    leader, elections = cluster.leader, [*cluster.elections]
    machine = cluster.machines[leader.machine]
    cluster.cloud.begin("backup", 500.0)
    with monkeypatch.context() as patch:
        last_call = (
            (cluster.drivers, "keep") if change == "roll" else (cluster.standby, "arm_auto_restart")
        )
        follow_call(patch, *last_call, lambda: cluster.drivers.crash(machine))
        with pytest.raises(RefusedError):
            run()
    assert (cluster.leader is leader, cluster.elections) == (True, elections)
    run()
    require_handed_over(cluster)


def test_a_cut_whose_spooler_ends_at_the_last_moment_is_rolled_back_around_its_leader():
    tool = make_tool("cut-over", hands_over=True)
    cluster, leader = tool.cluster, tool.cluster.leader
    machine = cluster.machines[leader.machine]
    let_happen(cluster, f"before freeze {leader.machine}", lambda: cluster.drivers.crash(machine))
    with pytest.raises(StepFailedError, match="was rolled back"):
        tool.roll()
    assert cluster.raft.oneds[leader.machine] is leader


def test_a_spooler_that_may_or_may_not_have_started_stops_the_command(zone, monkeypatch):
    monkeypatch.setattr(zone.cluster.drivers, "keep", time_out)
    monkeypatch.setattr(zone.cluster.drivers, "cancel", time_out)
    assert (zone.run("switchover"), zone.cluster.elections) == (RefusedError.status, [])
    assert zone.run("switchover", "--interrupt-operations") == 0, zone.err


@pytest.mark.parametrize("unknown", ["machine", "listing"])
def test_a_node_on_which_a_backup_may_still_run_is_kept(zone: Commands, monkeypatch, unknown):
    cluster, machine = zone.cluster, zone.cluster.machines["z-a1"]
    cluster.cloud.begin("increment", HOURS)
    assert zone.run("replace", "z-a1", "--yes") == STILL_RUNNING
    if unknown == "machine":
        machine.reachable = False
    else:
        zone.store.delete("kept-drivers.json")
        monkeypatch.setattr(cluster.drivers, "list_running", time_out)
    assert zone.run("replace", "z-a1", "--yes") == RefusedError.status, zone.err
    assert (cluster.machines["z-a1"] is machine, "results:z-a1" in zone.err) == (True, True)
