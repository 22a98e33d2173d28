"""Servers whose data differ, while clients write: found, never copied from, and repaired."""

import itertools
import json
from functools import partial
from types import SimpleNamespace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.commands import commands
from tests.fakes.simulated.divergence import OBJECTS, edit, lose_write, mark, skip, stop, write
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.upgrade.rollout.observed import choose_source
from onebaton.zone.divergence.model import COUNTS

SAME, NEW = desired(3, of=OLD), desired(3)
FOLLOWER, LEADER, OTHER = ALL = ("z-a1", "z-a2", "z-a3")
RECOVER = "`onebaton recover`"
each_marking = pytest.mark.parametrize("names", [(FOLLOWER,), (LEADER,), ALL], ids="+".join)
each_loss = pytest.mark.parametrize(
    "names", [(FOLLOWER,), (LEADER,), (FOLLOWER, OTHER), (LEADER, OTHER), ALL], ids="+".join
)


@pytest.fixture
def cluster() -> SimulatedCluster:
    return running_zone(SAME, leader=1)


@pytest.fixture
def zone(cluster, tmp_path, monkeypatch, capsys):
    return commands(tmp_path, cluster, monkeypatch, capsys)


def read_refusal(command) -> str:
    with pytest.raises(RefusedError) as error:
        command()
    return "\n".join(error.value.details)


def read_everywhere(cluster: SimulatedCluster, key: str, names=ALL) -> str | None:
    cluster.clock.sleep(1.0)
    (value,) = {cluster.machines[name].database.tables[OBJECTS].get(key) for name in names}
    return value


def assert_repaired(cluster: SimulatedCluster, lost, names=ALL) -> None:
    for name in lost:
        assert read_everywhere(cluster, f"{name}-real", names) == "renamed"
        assert read_everywhere(cluster, f"{name}-stray", names) == "first"
    assert not any(cluster.machines[name].database.marks for name in names)


def elect_again(cluster: SimulatedCluster) -> None:
    """The leader leads in a later term."""
    cluster.leader.term += 1
    cluster.clock.sleep(1.0)


# A harmless mark


@each_marking
@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
def test_a_mark_with_equal_data_does_not_stop_a_roll(names, strategy):
    goal = desired(3, strategy)
    cluster = running_zone(goal, leader=1)
    usual = Tool(cluster.copy(), goal).roll()
    assert Tool(mark(cluster, *names), goal).roll() == usual
    assert_rolled(cluster, goal)


@each_marking
@pytest.mark.parametrize("method", cutover.METHODS)
def test_a_mark_with_equal_data_stops_no_cut_over_and_no_rollback(names, method):
    goal = cutover.goal_of(method)
    cluster = mark(cutover.zone(goal), *names)
    assert "cut-over:z-b1" in Tool(cluster, goal).roll()
    cutover.assert_served_by_the_new(cluster.copy(), goal)
    record = cluster.leader.database.applied - 1
    Tool(mark(cluster, "z-b1", "z-b2", record=record), goal).rollback()
    cutover.assert_served_by_the_old(cluster)


@each_marking
def test_a_switchover_reseeds_no_server_with_equal_data(cluster, names):
    usual = Tool(cluster.copy(), SAME).switch_over(FOLLOWER)
    assert Tool(mark(cluster, *names), SAME).switch_over(FOLLOWER) == usual
    assert_rolled(cluster, SAME)


def test_a_switchover_with_marks_everywhere_is_resumed_after_a_kill_anywhere(cluster):
    start = mark(cluster, *ALL)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, partial(Tool(cluster, SAME).switch_over, FOLLOWER), number):
            break
        Tool(cluster, SAME).switch_over(FOLLOWER)
        assert_rolled(cluster, SAME)


def test_a_cut_over_with_marks_everywhere_is_resumed_after_a_kill():
    goal = cutover.goal_of()
    start = mark(cutover.zone(goal), *ALL)
    for number in itertools.count(step=3):
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, goal).roll, number):
            break
        Tool(cluster, goal).roll()
        cutover.assert_served_by_the_new(cluster, goal)


@pytest.mark.parametrize(("command", "is_cleared"), [("doctor", 0), ("verify", 1), ("recover", 1)])
def test_status_doubts_a_marked_server_until_the_mark_is_cleared(zone, command, is_cleared):
    mark(zone.cluster, FOLLOWER)
    zone.run("status")
    assert "2 of 3 servers healthy" in zone.out
    assert "onebaton recover" in " ".join(zone.out.split())
    zone.run("status", "--json")
    (problem,) = json.loads(zone.out)["problems"]
    assert problem.startswith(f"{FOLLOWER}: it may have skipped log record")
    assert zone.run(command) == 0, zone.out + zone.err
    zone.run("status")
    assert f"{2 + is_cleared} of 3 servers healthy" in zone.out


# Finding a difference


@pytest.mark.parametrize("goal", [NEW, cutover.goal_of()], ids=["roll", "cut-over"])
@each_loss
def test_only_the_servers_that_lack_a_write_are_refused(names, goal):
    cluster = lose_write(mark(cutover.zone(goal), OTHER), *names)
    refusal = read_refusal(Tool(cluster, goal).roll)
    assert tuple(name for name in ALL if f"the data of {name} diverged" in refusal) == names
    assert f"{OBJECTS}:{names[0]}-real" in refusal
    assert tuple(cluster.machines) == ALL


def test_the_only_complete_server_is_the_source_and_stays(zone):
    cluster = lose_write(mark(zone.cluster, FOLLOWER), LEADER, OTHER)
    assert zone.run("doctor") == 4
    assert f"{FOLLOWER} diverged" not in zone.out
    assert "park" not in zone.out
    assert choose_source(Tool(cluster, SAME).ctx.observe()).host.name == FOLLOWER
    assert RECOVER in read_refusal(partial(Tool(cluster, SAME).park, FOLLOWER))


def test_nothing_is_copied_if_every_server_lacks_a_write(cluster):
    world = Tool(lose_write(cluster, *ALL), SAME).ctx.observe()
    assert RECOVER in read_refusal(partial(choose_source, world))


@pytest.mark.parametrize("name", [LEADER, FOLLOWER])
def test_doctor_and_verify_find_an_edit_without_a_mark(zone, name):
    edit(zone.cluster, name)
    assert zone.run("doctor") == 4
    assert f"{OBJECTS}:edited" in zone.out
    assert zone.run("verify") == 1
    assert RECOVER in zone.err


def test_a_rollout_that_meets_an_edit_advises_to_drop_nothing(zone):
    edit(zone.cluster, LEADER)
    assert zone.run("rollout", "--yes") == 1
    assert RECOVER in zone.err
    assert "drop" not in zone.err
    assert (zone.run("recover", "--yes"), zone.run("rollout", "--yes")) == (0, 0), zone.err
    assert read_everywhere(zone.cluster, "edited", zone.cluster.machines) == "by hand"


def test_a_later_mark_is_compared_again_in_the_same_run():
    cluster = mark(running_zone(NEW, leader=1), LEADER)
    let_happen(cluster, "after load z-b3", lambda: lose_write(cluster, LEADER))
    assert f"the data of {LEADER} diverged" in read_refusal(Tool(cluster, NEW).roll)


def test_the_other_follower_is_not_parked_while_one_lacks_a_write(cluster):
    lose_write(cluster, FOLLOWER)
    assert f"{FOLLOWER} diverged" in read_refusal(partial(Tool(cluster, SAME).park, OTHER))
    Tool(cluster, SAME).park(FOLLOWER)
    assert Tool(cluster, SAME).unpark(FOLLOWER)[0] == f"seed:{FOLLOWER}"
    assert_rolled(cluster, SAME)


def test_a_parked_server_is_a_witness_and_is_not_seeded_from_a_worse_one(cluster):
    lose_write(cluster, LEADER, OTHER)
    stop(cluster, FOLLOWER)
    cluster.machines[FOLLOWER].parked_at, cluster.machines[FOLLOWER].masked = 1.0, True
    assert RECOVER in read_refusal(partial(Tool(cluster, SAME).unpark, FOLLOWER))
    with pytest.raises(StepFailedError, match="could not be compared") as failure:
        Tool(cluster, SAME).recover()
    assert f"`onebaton unpark {FOLLOWER}`" in failure.value.resolution
    assert Tool(cluster, SAME).unpark(FOLLOWER) == [f"restart:{FOLLOWER}"]
    Tool(cluster, SAME).recover()
    assert_repaired(cluster, (LEADER, OTHER))


def fail(*_):
    raise UnavailableError("MariaDB does not answer")


def test_without_a_comparison_it_is_neither_accepted_nor_called_diverged(zone, monkeypatch):
    mark(zone.cluster, LEADER)
    monkeypatch.setattr(zone.cluster.databases, "open_snapshot", fail)
    for command, status in (("rollout --yes", 4), ("verify", 1), ("recover", 4)):
        assert zone.run(*command.split()) == status
        assert "could not be compared" in zone.err
    assert zone.cluster.machines[LEADER].database.marks


# The rollback


@pytest.mark.parametrize("stopped", [(), ("z-b2", "z-b3")], ids=["serving", "followers down"])
def test_no_rollback_takes_its_data_from_a_leader_that_lacks_a_write(stopped):
    goal = cutover.goal_of()
    Tool(cluster := cutover.zone(goal), goal).roll()
    stop(lose_write(cluster, "z-b1"), *stopped)
    for command in (Tool(cluster, goal).check_rollback, Tool(cluster, goal).rollback):
        assert "the data of z-b1 diverged" in read_refusal(command)
    Tool(cluster, goal).recover()
    Tool(cluster, goal).rollback()
    cutover.assert_served_by_the_old(cluster)
    assert read_everywhere(cluster, "z-b1-real") == "renamed"


def test_a_rollback_of_stopped_servers_takes_the_writes_from_a_complete_one():
    goal = cutover.goal_of()
    Tool(cluster := cutover.zone(goal), goal).roll()
    lose_write(cluster, "z-b1")
    cluster.traffic = True
    cluster.clock.sleep(0.3)
    stop(cluster, "z-b1", "z-b2", "z-b3")
    Tool(cluster, goal).rollback()
    cutover.assert_served_by_the_old(cluster)
    assert read_everywhere(cluster, "z-b1-real") == "renamed"


# The repair


@each_loss
@pytest.mark.parametrize("own", [True, False], ids=["nodes", "adopted"])
def test_one_recover_repairs_all_servers_without_an_election(names, own):
    cluster = running_zone(SAME, leader=1, own=own)
    servers = [*cluster.machines]
    lost = [servers[ALL.index(name)] for name in names]
    assert Tool(lose_write(cluster, *lost), SAME).recover() == ["rows:repair"]
    assert_repaired(cluster, lost, servers)
    assert not cluster.elections
    assert Tool(cluster, SAME).recover() == []


def test_the_replaced_versions_are_saved(zone):
    lose_write(zone.cluster, LEADER)
    assert zone.run("recover", "--yes") == 0, zone.err
    (key,) = zone.store.keys("replaced-rows/")
    assert key in "".join(zone.out.split())
    assert b"never accepted".hex() in zone.store.read(key).decode()


def test_a_killed_repair_is_completed_by_the_next(cluster):
    start = lose_write(cluster, *ALL)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, SAME).recover, number):
            break
        Tool(cluster, SAME).recover()
        assert_repaired(cluster, ALL)
    assert number > 2 * len(ALL)


@pytest.mark.parametrize("value", ["newer", "first"], ids=["another version", "the wrong version"])
def test_a_row_that_a_user_writes_meanwhile_is_not_overwritten(cluster, value):
    key = f"{FOLLOWER}-real"
    lose_write(cluster, FOLLOWER)
    change = OBJECTS, key, value
    let_happen(cluster, f"before repair {OBJECTS}:{key}", lambda: write(cluster, change))
    Tool(cluster, SAME).recover()
    assert read_everywhere(cluster, key) == value


def test_a_skipped_creation_and_a_stray_one_are_repaired(cluster):
    skip(cluster, LEADER, (OBJECTS, "real", "created"))
    cluster.machines[LEADER].database.put(OBJECTS, "stray", "never accepted")
    Tool(cluster, SAME).recover()
    assert [read_everywhere(cluster, key) for key in ("real", "stray")] == ["created", None]


def test_without_the_records_the_servers_that_are_not_wrong_decide(cluster):
    lose_write(cluster, LEADER)
    cluster.log_retention = 20
    cluster.clock.sleep(30)
    Tool(cluster, SAME).recover()
    assert_repaired(cluster, [LEADER])


def test_a_lost_machine_is_replaced_after_the_repair(zone):
    cluster = lose_write(zone.cluster, FOLLOWER)
    cluster.vanish(OTHER)
    assert RECOVER in read_refusal(partial(Tool(cluster, SAME).replace, OTHER))
    with pytest.raises(StepFailedError, match=f"{OTHER} could not be compared"):
        Tool(cluster, SAME).recover()
    Tool(cluster, SAME).replace(OTHER)
    assert_repaired(cluster, [FOLLOWER])


# Questions


@pytest.mark.parametrize(("name", "kept"), [(LEADER, "by hand"), (FOLLOWER, "first")])
def test_for_an_edit_the_leaders_version_is_proposed(zone, name, kept):
    cluster = mark(edit(zone.cluster, name), name)
    assert zone.run("recover") == 1
    assert "--yes`" in zone.err
    assert f"{name}: 'by hand'" in zone.err
    assert cluster.machines[name].database.tables[OBJECTS]["edited"] == "by hand"
    assert zone.run("recover", "--yes") == 0, zone.err
    assert read_everywhere(cluster, "edited") == kept


def test_an_edit_that_looks_like_a_stray_write_is_not_undone_unasked(zone):
    cluster = zone.cluster
    write(cluster, (OBJECTS, "real", "first"))
    skip(cluster, FOLLOWER, (OBJECTS, "real", "renamed"))
    edit(cluster, FOLLOWER)
    assert zone.run("recover") == 1
    assert f"{FOLLOWER}: 'by hand'" in zone.err
    assert cluster.machines[FOLLOWER].database.tables[OBJECTS]["edited"] == "by hand"
    assert zone.run("recover", "--yes", "--use-row", f"{OBJECTS}:edited@{FOLLOWER}") == 0, zone.err
    assert [read_everywhere(cluster, key) for key in ("real", "edited")] == ["renamed", "by hand"]


def test_recover_fails_if_a_server_cannot_be_compared(zone, monkeypatch):
    databases = zone.cluster.databases
    opens = databases.open_snapshot
    monkeypatch.setattr(
        databases, "open_snapshot", lambda h, *at: (fail if h.name == OTHER else opens)(h, *at)
    )
    assert zone.run("recover") == 1
    assert f"error: {OTHER} could not be compared" in zone.err


@pytest.mark.parametrize("table", COUNTS)
def test_the_mark_of_a_replaced_count_stays_until_nothing_is_given_out_twice(
    zone, monkeypatch, table
):
    cluster, twice = zone.cluster, ["VM 1 (a) and VM 2 (b) have the address 192.0.2.2"]
    repairer = SimpleNamespace(check=lambda _host: (), list_shared_addresses=lambda _host: twice)
    monkeypatch.setattr(Context, "repairer", repairer)
    leases = (
        "<A><AR_POOL><AR><ALLOCATED>{}</ALLOCATED></AR></AR_POOL><UPDATED_VMS>{}</UPDATED_VMS></A>"
    )
    write(cluster, (table, "7", leases.format("", "")))
    skip(cluster, LEADER, (table, "7", leases.format("0 1", "<ID>1</ID>")))
    elect_again(cluster)
    write(cluster, (table, "7", leases.format("0 2", "<ID>2</ID>")))
    assert (zone.run("verify"), zone.run("rollout"), zone.run("recover", "--yes")) == (1, 4, 1)
    assert zone.run("recover", "--use-row", f"*@{LEADER}") == 1
    assert twice.pop() in zone.err
    assert cluster.machines[LEADER].database.marks
    assert (zone.run("recover"), zone.run("status")) == (0, 0)
    assert not cluster.machines[LEADER].database.marks


def test_a_limit_that_a_stale_leader_has_undone_is_no_count(zone):
    cluster, quota = zone.cluster, "<A><VM_QUOTA><VM><VMS>{}</VMS></VM></VM_QUOTA></A>".format
    write(cluster, ("user_quotas", "7", quota(-1)))
    skip(cluster, LEADER, ("user_quotas", "7", quota(5)))
    elect_again(cluster)
    write(cluster, ("user_quotas", "7", quota(-1)))
    assert zone.run("recover", "--yes") == 1
    assert "log: '5'" in zone.err


def test_the_operator_can_choose_another_version_than_the_leaders(zone):
    edit(zone.cluster, LEADER)
    assert zone.run("recover", "--use-row", "edited@nobody") == 2
    assert zone.run("recover", "--use-row", f"{OBJECTS}:*@{OTHER}") == 0, zone.err
    assert read_everywhere(zone.cluster, "edited") == "first"


def test_an_edit_is_not_taken_for_a_stray_write(zone):
    cluster = edit(lose_write(zone.cluster, LEADER), LEADER)
    assert zone.run("recover", "--yes") == 1
    assert read_everywhere(cluster, f"{LEADER}-real") == "renamed"
    assert cluster.machines[LEADER].database.tables[OBJECTS]["edited"] == "by hand"


@pytest.mark.parametrize(
    ("source", "kept"), [("log", "<B>2</B><C>1</C>"), (LEADER, "<B>1</B><C>2</C>")]
)
def test_a_write_that_a_stale_leader_has_undone_is_shown_for_a_choice(zone, source, kept):
    cluster = zone.cluster
    write(cluster, (OBJECTS, "7", "<A><B>1</B><C>1</C></A>"))
    skip(cluster, LEADER, (OBJECTS, "7", "<A><B>2</B><C>1</C></A>"))
    elect_again(cluster)
    write(cluster, (OBJECTS, "7", "<A><B>1</B><C>2</C></A>"))
    assert zone.run("recover", "--yes") == 1
    assert f"B: {LEADER}, {FOLLOWER}, {OTHER}: '1'; log: '2'" in zone.err
    assert zone.run("recover", "--use-row", f"{OBJECTS}:7@{source}") == 0, zone.err
    assert read_everywhere(cluster, "7") == f"<A>{kept}</A>"
    assert zone.run("verify") == 0, zone.err


def test_a_later_write_that_kept_the_skipped_one_is_no_question(cluster):
    write(cluster, (OBJECTS, "7", "<A><B>1</B><C>1</C></A>"))
    skip(cluster, FOLLOWER, (OBJECTS, "7", "<A><B>2</B><C>1</C></A>"))
    elect_again(cluster)
    write(cluster, (OBJECTS, "7", "<A><B>2</B><C>2</C></A>"))
    Tool(cluster, SAME).recover()
    assert not cluster.machines[FOLLOWER].database.marks


# A stopped zone


@pytest.mark.parametrize("names", [(FOLLOWER, OTHER), (LEADER, OTHER), ALL], ids="+".join)
def test_recover_starts_a_zone_whose_servers_have_merely_stopped(cluster, names):
    stop(lose_write(cluster, FOLLOWER), *names).clock.sleep(15)
    assert Tool(cluster, SAME).recover() == ["servers:start", "rows:repair"]
    assert_repaired(cluster, [FOLLOWER])
    assert_rolled(cluster, SAME)


def test_recover_starts_no_masked_server_and_no_minority(cluster):
    stop(cluster, *ALL)
    cluster.machines[LEADER].masked = cluster.machines[OTHER].masked = True
    with pytest.raises(OnebatonError):
        Tool(cluster, SAME).recover()
    assert not cluster.raft.oneds
