"""Operations whose drivers end with their leader: what is waited for, and what is recovered."""

import itertools
import json
import random

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.commands import Commands, commands, die
from tests.fakes.simulated.drivers import UNKNOWN_DRIVERS
from tests.fakes.simulated.operations import RECOVERABLE
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.upgrade.operations.recovery import StrandedError

FAILING = ("disk-attach", "snapshot")
CHANGES = {"roll": "before cut_off_leader z-a1", "cut-over": "before freeze"}
each_change = pytest.mark.parametrize("change", CHANGES)


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    return commands(tmp_path, make_tool("roll").cluster, monkeypatch, capsys)


def make_tool(change: str, *, hands_over: bool = False) -> Tool:
    goal = cutover.goal_of() if change == "cut-over" else desired(3)
    cluster = cutover.zone(goal) if change == "cut-over" else running_zone(goal)
    if not hands_over:
        cluster.drivers.examination = UNKNOWN_DRIVERS
    return Tool(cluster, goal)


def begin_at(cluster, moment: str, kinds=RECOVERABLE, lasts_s=8.0, *, outlives=False, then=None):
    """Users begin operations at this point of the run; ``then`` is given all later points."""

    def look(point: str) -> None:
        if point.startswith(moment):
            cluster.at_point = then or nobody_looks
            for kind in kinds:
                cluster.cloud.begin(kind, lasts_s, outlives=outlives)

    cluster.at_point = look


def fail_over(cluster) -> None:
    cluster.raft.oneds[cluster.leader.machine].term += 1
    cluster.clock.sleep(30.0)


def recovered(notes) -> list[str]:
    return [note for note in notes if note.startswith("interrupted: ")]


@each_change
@pytest.mark.parametrize("outlives", [False, True])
def test_each_kind_is_recovered_and_reported(change, outlives):
    tool = make_tool(change)
    cloud = tool.cluster.cloud
    begin_at(tool.cluster, CHANGES[change], outlives=outlives)
    tool.roll()
    cloud.assert_settled()
    failed = {request.kind for request in cloud.requests if not request.is_served}
    assert failed == {"image", *(() if outlives else FAILING)}
    assert len(recovered(tool.report.notes)) == len(RECOVERABLE)


@each_change
def test_a_cloud_that_is_never_idle_needs_no_approval(change):
    tool = make_tool(change)
    tool.cluster.cloud.users = random.Random(1)
    tool.roll()
    tool.cluster.cloud.assert_settled()
    assert (tool.report.ending, bool(recovered(tool.report.notes))) == ("finished", True)
    assert tool.cluster.cloud.paused_until == 0


@pytest.mark.parametrize("outlives", [False, True])
def test_killed_at_any_action_nothing_is_done_twice(outlives):
    for number in itertools.count():
        tool, points = make_tool("roll"), itertools.count()
        cluster = tool.cluster

        def point(what: str, points=points, number=number) -> None:
            if " for " in what and next(points) == number:
                die()

        begin_at(cluster, CHANGES["roll"], outlives=outlives, then=point)
        try:
            tool.roll()
            break
        except DiedError:
            cluster.at_point = nobody_looks
        tool.roll()
        cluster.cloud.assert_settled()
        once = ("onevm", "vm.recover", "vm.detach", "vm.backup")
        counts = [n for text, n in cluster.cloud.performed.items() if text.startswith(once)]
        assert set(counts) == {1}
        assert len(recovered(tool.report.notes)) == len(RECOVERABLE)
    assert number > 2 * len(RECOVERABLE)


@each_change
def test_an_operation_that_begins_at_the_last_moment_postpones_the_change(change):
    tool = make_tool(change)
    cloud = tool.cluster.cloud
    cloud.begin("migrate", 1.0)
    begin_at(tool.cluster, "after pause", ["resize"], lasts_s=100.0)
    tool.roll()
    cloud.assert_settled()
    assert [step.outcome for step in tool.report.steps].count("interrupted") == 1
    assert (cloud.requests[-1].is_served, recovered(tool.report.notes)) == (True, [])


def test_what_the_recovery_would_fail_is_waited_for():
    tool = make_tool("roll")
    cloud = tool.cluster.cloud
    early, migration = cloud.begin("image", 400.0), cloud.begin("migrate", 500.0)
    tool.roll()
    cloud.assert_settled()
    assert early.is_served
    assert f"VM {migration.id} " in recovered(tool.report.notes)[0]


def test_what_cannot_be_decided_is_named_until_it_is_ended(zone: Commands):
    cloud = zone.cluster.cloud
    begin_at(zone.cluster, CHANGES["roll"], ["resize", "prolog"])
    assert zone.run("rollout") == 1
    assert (
        "`onevm recover --failure 0`" in " ".join(zone.err.split()),
        "z-a1" in zone.cluster.machines,
    ) == (True, False)
    output = zone.out + zone.err
    assert (
        output.count(": undecided, because"),
        output.count("VM 1 (prolog) PROLOG: repeated"),
    ) == (1, 1)
    assert zone.run("report last", "--format", "json") == 0
    assert len(recovered(json.loads(zone.out)["notes"])) == 2
    assert (zone.run("rollout"), zone.run("recover")) == (1, 1)
    cloud.end_by_hand()
    assert (zone.run("rollout"), zone.run("recover")) == (0, 0)
    cloud.assert_settled()


def test_an_unreachable_host_is_never_guessed_about():
    tool = make_tool("roll")
    cloud = tool.cluster.cloud
    cloud.unreachable.add("kvm2")
    begin_at(tool.cluster, CHANGES["roll"], ["migrate", "boot"])
    with pytest.raises(StrandedError, match=r"VM 0 \(migrate\)") as error:
        tool.roll()
    assert "kvm2 does not answer" in error.value.details[0]
    assert [request.kind for request in cloud.list_stranded()] == ["migrate"]


def test_recover_after_an_unplanned_failover(zone: Commands):
    cloud = zone.cluster.cloud
    stranded = cloud.begin("prolog", 60.0)
    fail_over(zone.cluster)
    own = cloud.begin("prolog", 600.0)
    assert zone.run("doctor", "--json") == 0
    (row,) = (row for row in json.loads(zone.out)["rows"] if row["check"] == "stranded")
    assert (row["verdict"], row["evidence"]) == ("warning", "VM 0 (prolog) PROLOG")
    assert zone.run("recover") == 0, zone.err
    assert [text for text in cloud.performed if text.endswith(f" {own.id}")] == []
    assert (zone.run("recover"), "nothing to do" in zone.out) == (0, True)
    cloud.assert_settled()
    assert stranded.is_served


@pytest.mark.parametrize("words", [("switchover",), ("replace", "z-a1", "--yes")])
def test_other_leader_changes_recover_too(zone: Commands, words):
    begin_at(zone.cluster, CHANGES["roll"])
    assert zone.run(*words, "--json") == 0, zone.err
    zone.cluster.cloud.assert_settled()
    assert len(recovered(json.loads(zone.out)["notes"])) == len(RECOVERABLE)


def test_a_cut_that_is_rolled_back_recovers_what_it_interrupted():
    tool = make_tool("cut-over")

    def point(what: str) -> None:
        if what.startswith("before loosen"):
            raise StepFailedError("the fence cannot be removed")

    begin_at(tool.cluster, CHANGES["cut-over"], ["prolog"], then=point)
    with pytest.raises(StepFailedError, match="was rolled back"):
        tool.roll()
    tool.cluster.cloud.assert_settled()


def test_after_a_rollback_that_keeps_the_writes_operations_are_recovered():
    tool = make_tool("cut-over")
    tool.roll()
    tool.cluster.cloud.begin("terminate-hard", 600.0)
    tool.rollback()
    tool.cluster.cloud.assert_settled()


def test_after_discarded_writes_no_request_is_repeated():
    tool = make_tool("cut-over")
    cloud = tool.cluster.cloud
    tool.cluster.traffic = False
    tool.roll()
    cloud.begin("terminate-hard", 600.0)
    cloud.begin("snapshot", 600.0)
    with pytest.raises(StrandedError, match=r"VM 0 \(terminate-hard\)") as error:
        tool.rollback(discard=True)
    assert "may have been served already" in error.value.details[0]
    assert [request.kind for request in cloud.list_stranded()] == ["terminate-hard"]


def test_a_request_is_not_repeated_after_its_user_has_made_another(zone: Commands):
    cloud = zone.cluster.cloud
    request = cloud.begin("backup", 600.0)
    fail_over(zone.cluster)
    zone.killed("recover", at="after vm.recover for backup 0")
    request.serial += 1
    assert zone.run("recover") == 0, zone.err
    assert (request.has_error, cloud.performed["vm.backup 0"]) == (True, 0)


each_command = pytest.mark.parametrize(
    "words", [("switchover",), ("replace", "z-a1", "--yes"), ("park", "z-a1", "--yes")]
)


@each_command
@pytest.mark.parametrize("kind", ["increment", "poweroff"])
def test_other_leader_changes_wait_too(zone: Commands, words, kind):
    cloud = zone.cluster.cloud
    cloud.begin(kind, 400.0)
    begin_at(zone.cluster, "after pause", ["increment"], lasts_s=100.0)
    assert zone.run(*words) == 0, zone.err
    assert [request.is_served for request in cloud.requests] == [True, True]


@each_command
def test_only_the_operator_decides_to_interrupt(zone: Commands, words):
    zone.cluster.cloud.begin("increment", 5000.0)
    assert (zone.run(*words), zone.cluster.elections) == (4, [])
    assert "--interrupt-operations" in zone.err
    assert zone.run(*words, "--interrupt-operations") == 1
    assert "`onevm backup --reset -d 102 0`" in " ".join(zone.err.split())


@pytest.mark.parametrize("discard", [False, True])
def test_a_rollback_waits_and_is_refused_rather_than_interrupt(discard):
    tool = make_tool("cut-over")
    cloud, tool.cluster.traffic = tool.cluster.cloud, False
    tool.roll()
    cloud.begin("increment", 900.0)
    with pytest.raises(RefusedError, match=r"VM 0 \(increment\)"):
        tool.rollback(discard=discard)
    begin_at(tool.cluster, "after pause", ["increment"], lasts_s=100.0)
    tool.rollback(discard=discard)
    assert [request.is_served for request in cloud.requests] == [True, True]


@pytest.mark.parametrize("kind", ["poweroff", "increment"])
def test_a_cloud_that_is_never_idle_is_not_interrupted_without_a_decision(zone: Commands, kind):
    cluster = zone.cluster
    cloud, sleep = cluster.cloud, cluster.clock.sleep
    cloud.begin(kind, 60.0)

    def keep_busy(seconds: float) -> None:
        sleep(seconds)
        if cluster.leader and cloud.requests[-1].ends_at < cluster.clock.now() + 30.0:
            cloud.begin(kind, 60.0)

    cluster.clock.sleep = keep_busy
    assert (zone.run("switchover"), bool(cluster.elections)) == (4, False)


def test_a_broken_leader_can_be_replaced_without_a_long_wait(zone: Commands):
    def fail(*_, **__):
        raise UnavailableError("the database does not answer")

    cluster, begin = zone.cluster, zone.cluster.clock.now()
    cluster.cloud.list_running = fail
    assert (zone.run("switchover"), cluster.elections) == (4, [])
    cluster.cloud.pause = fail
    assert zone.run("switchover", "--interrupt-operations") == 0, zone.err
    assert cluster.clock.now() - begin < 200.0


@pytest.mark.parametrize("kind", ["migrate", "backup"])
def test_a_repetition_that_fails_is_reported_as_failed(zone: Commands, kind):
    zone.cluster.cloud.begin(kind, 100.0).fails = True
    fail_over(zone.cluster)
    assert zone.run("recover", "--json") == 0, zone.err
    (note,) = recovered(json.loads(zone.out)["notes"])
    assert ": failed, because its repetition failed" in note
