"""Rollouts that stop, wait, are watched, approved and killed between their stages, in memory."""

import itertools
from contextlib import suppress
from dataclasses import replace
from functools import partial

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, nobody_looks
from tests.fakes.simulated.cutover import assert_served_by_the_new, goal_of
from tests.fakes.simulated.cutover import zone as zone_to_cut
from tests.fakes.simulated.drivers import UNKNOWN_DRIVERS
from tests.fakes.simulated.stages import FakeHooks, Staging
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone
from tests.fakes.store import MemoryStore, notes_in

from onebaton.core.config.schema import HooksConfig, Stage, StagesConfig
from onebaton.core.errors import InterruptedRunError, OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.zone import Transient
from onebaton.core.views import ReportView
from onebaton.upgrade.rollout.stage_control.progress import Approval
from onebaton.upgrade.rollout.stages import CUT, ROLL

#: The simulated clock begins at 00:16 UTC on a Thursday.
SHUT = "Thu 01:00-05:00 UTC"


def run(cluster: SimulatedCluster, goal, staging: Staging) -> tuple[list[str], ReportView]:
    """One run; its steps, and what happened in it."""
    tool = Tool(cluster, goal, staging=staging)
    taken = tool.roll()
    assert tool.report is not None
    return taken, tool.report


def approve(staging: Staging, cluster: SimulatedCluster, by: str = "ada") -> None:
    note = notes_in(staging.store).stages
    progress = note.load()
    assert progress is not None
    waiting = progress.waiting
    assert waiting is not None
    approval = Approval(waiting.stage, by, cluster.clock.now(), waiting.run, waiting.steps)
    note.save(replace(progress, approval=approval))


# Until


@pytest.mark.parametrize("strategy", ["surge", "one-by-one"])
@pytest.mark.parametrize("stage", ROLL[:-1])
def test_a_roll_stops_after_a_stage_and_goes_on(strategy, stage: Stage) -> None:
    goal = desired(3, strategy)
    cluster = running_zone(goal)
    staging = Staging(until=stage)
    taken, report = run(cluster, goal, staging)
    assert report.ending == "stopped"
    assert "survives" in " ".join(report.notes)
    handed_over = any(step.startswith("hand-over") for step in taken)
    assert handed_over == (stage == "handed-over")
    if stage == "joined":
        joined = {s.name for s in cluster.servers.values()}
        assert {"z-b1", "z-b2", "z-b3"} <= joined
        assert cluster.leader is not None
        assert cluster.leader.machine == "z-a1"
        assert ("z-a2" in joined) == (strategy == "surge")
    if stage == "handed-over":
        # Nobody counts against the quorum who does not run.
        assert sorted(s.name for s in cluster.servers.values()) == ["z-b1", "z-b2", "z-b3"]
        assert len(cluster.platform.nodes()) == (6 if strategy == "surge" else 4)
    # Once more: it is where it was asked to stop.
    assert run(cluster, goal, staging)[0] == []
    cluster.clock.sleep(600.0)
    staging.until = None
    assert run(cluster, goal, staging)[1].ending == "finished"
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1


@pytest.mark.parametrize("stage", CUT[:-1])
def test_a_cut_over_stops_after_a_stage_and_goes_on(stage: Stage) -> None:
    goal = goal_of()
    cluster = zone_to_cut(goal)
    staging = Staging(until=stage)
    taken, report = run(cluster, goal, staging)
    assert report.ending == "stopped"
    assert ("cut-over:z-b1" in taken) == (stage == "cut")
    if stage == "cut":
        assert "resume at once" in report.notes[1]
    cluster.clock.sleep(900.0)
    staging.until = None
    run(cluster, goal, staging)
    assert_served_by_the_new(cluster, goal)
    # The copies went on following: what waited is not felt in the cut.
    assert cluster.longest_gap_s < 3.0


# Approvals


def test_it_waits_for_an_approval_and_for_no_other_than_of_what_is_left() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(approve=("handed-over",)))
    taken, report = run(cluster, goal, staging)
    assert taken[-1] == "join:z-b3"
    assert (report.ending, report.go_on) == ("waiting", "onebaton continue --config cluster.yaml")
    assert [n.event for n in staging.notices][-1] == "waiting"
    # Nobody approved it.
    taken, report = run(cluster, goal, staging)
    assert (taken, report.ending) == ([], "waiting")
    # It was approved, and then another server leads: nothing is left to hand over, and what is
    # left was not approved.
    approve(staging, cluster)
    cluster.kill("z-a1")
    cluster.clock.sleep(10.0)
    cluster.bring_back("z-a1")
    cluster.clock.sleep(30.0)
    taken, report = run(cluster, goal, staging)
    assert (taken, report.ending) == ([], "waiting")
    approve(staging, cluster, by="grace")
    taken, report = run(cluster, goal, staging)
    assert any(row.text == "retired was approved by grace" for row in report.stages)
    assert_rolled(cluster, goal)


def test_an_approval_is_used_up() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(approve=("joined", "retired")))
    assert run(cluster, goal, staging)[1].ending == "waiting"
    approve(staging, cluster)
    taken, report = run(cluster, goal, staging)
    assert "hand-over:0:z-a1:z-b1" in taken
    assert report.ending == "waiting"
    assert cluster.leader is not None
    assert cluster.leader.machine == "z-b1"
    approve(staging, cluster)
    run(cluster, goal, staging)
    assert_rolled(cluster, goal)


def test_what_was_approved_and_begun_is_gone_on_with() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(approve=("handed-over",)))
    run(cluster, goal, staging)
    approve(staging, cluster)
    assert let_die(cluster, partial(run, cluster, goal, staging), "after delete_server")
    assert run(cluster, goal, staging)[1].ending == "finished"
    assert_rolled(cluster, goal)


def test_nobody_waits_while_the_old_leader_is_stopped_and_still_a_voter() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(approve=("retired",)))
    assert let_die(cluster, partial(run, cluster, goal, staging), "before delete_server 0")
    # Not even where what was noted is lost.
    staging.store.content.clear()
    staging.settings = StagesConfig(approve=("handed-over", "retired"), windows=(SHUT,))
    taken, report = run(cluster, goal, staging)
    assert taken == ["retire:0:z-a1"]
    assert report.ending == "waiting"
    assert "2 of 3 needed, 3 healthy seen" in report.notes[1]


def test_the_joins_after_a_cut_wait_for_nobody() -> None:
    goal = goal_of()
    cluster = zone_to_cut(goal)
    staging = Staging(StagesConfig(approve=("cut", "joined")))
    taken, report = run(cluster, goal, staging)
    assert taken[-1] == "hold:z-b1"
    assert report.title.endswith("is paused; the zone is running")
    assert "stand-by can wait" in report.notes[1]
    approve(staging, cluster)
    assert run(cluster, goal, staging)[1].ending == "finished"
    assert_served_by_the_new(cluster, goal)


# Running operations

RUNS = Transient("VM", 12, "web", "DISK_RESIZE")


def staged_zone(kind: str):
    """A zone that rolls, or is cut over, and cannot hand its operations over."""
    is_cut = kind == "cut-over"
    goal = goal_of() if is_cut else desired(3)
    cluster = zone_to_cut(goal) if is_cut else running_zone(goal)
    cluster.drivers.examination = UNKNOWN_DRIVERS
    return goal, cluster, assert_served_by_the_new if is_cut else assert_rolled


@pytest.mark.parametrize("kind", ["roll", "cut-over"])
def test_a_change_of_the_leader_waits_for_the_end_of_operations(kind) -> None:
    goal, cluster, assert_done = staged_zone(kind)
    ends = cluster.operations[RUNS] = cluster.clock.now() + 500.0
    moments: dict[str, float] = {}
    tool = Tool(cluster, goal, staging=Staging())
    tool.before = lambda action: moments.setdefault(
        action.id.partition(":")[0], cluster.clock.now()
    )
    tool.roll()
    changed = moments["hand-over" if kind == "roll" else "cut-over"]
    assert ends <= changed < ends + 20.0
    assert_done(cluster, goal)


@pytest.mark.parametrize("kind", ["roll", "cut-over"])
def test_it_asks_before_it_kills_operations_that_do_not_end(kind) -> None:
    goal, cluster, assert_done = staged_zone(kind)
    cluster.operations[RUNS] = float("inf")
    # That the stage may begin says nothing of what runs then.
    staging = Staging(StagesConfig(approve=("handed-over", "cut")))
    assert run(cluster, goal, staging)[1].ending == "waiting"
    approve(staging, cluster)
    begin = cluster.clock.now()
    _, report = run(cluster, goal, staging)
    assert cluster.clock.now() - begin > 600.0
    assert (report.ending, report.go_on) == ("waiting", "onebaton continue --config cluster.yaml")
    assert "would abort running operations: VM 12 (web) DISK_RESIZE" in report.notes[1]
    assert cluster.elections == []
    approve(staging, cluster)
    begin = cluster.clock.now()
    assert run(cluster, goal, staging)[1].ending == "finished"
    assert_done(cluster, goal)


def test_where_the_configuration_says_so_operations_are_killed_after_a_while() -> None:
    goal, cluster, assert_done = staged_zone("roll")
    cluster.operations[RUNS] = float("inf")
    begin = cluster.clock.now()
    assert (
        run(cluster, goal, Staging(StagesConfig(interrupt_after_s=900.0)))[1].ending == "finished"
    )
    assert cluster.clock.now() - begin > 900.0
    assert_done(cluster, goal)


def test_the_wait_for_operations_can_be_stopped_and_cut_short() -> None:
    goal, cluster, assert_done = staged_zone("cut-over")
    cluster.operations[RUNS] = float("inf")
    staging = Staging()
    tool = Tool(cluster, goal, staging=staging)
    sleep = cluster.clock.sleep

    def stopped(seconds: float) -> None:
        sleep(seconds)
        if "VM 12" in str(tool.reporter.waits[-1:]):
            tool.stop.set()

    cluster.clock.sleep = stopped
    with pytest.raises(InterruptedRunError) as error:
        tool.roll()
    cluster.clock.sleep = sleep
    assert "VM 12 (web) DISK_RESIZE" in error.value.message
    assert "onebaton continue" in str(error.value.resolution)
    assert cluster.elections == []
    approve(staging, cluster)
    assert run(cluster, goal, staging)[1].ending == "finished"
    assert_done(cluster, goal)


@pytest.mark.parametrize("kind", ["roll", "cut-over"])
def test_a_run_that_was_asked_to_stop_begins_no_failover(kind: str) -> None:
    goal, cluster, assert_done = staged_zone(kind)
    tool = Tool(cluster, goal)
    tool.before = lambda step: step.id.startswith(("hand-over", "cut-over")) and tool.stop.set()
    with pytest.raises(InterruptedRunError, match="stopped before the failover"):
        tool.roll()
    cluster.clock.sleep(1000.0)
    assert cluster.elections == []
    Tool(cluster, goal).roll()
    assert_done(cluster, goal)


def test_a_cut_that_was_begun_waits_for_no_operation() -> None:
    goal, cluster, assert_done = staged_zone("cut-over")

    def die(what: str) -> None:
        if what.startswith("after freeze"):
            cluster.operations[RUNS] = float("inf")
            raise DiedError

    cluster.at_point = die
    with pytest.raises(DiedError):
        run(cluster, goal, Staging())
    cluster.at_point = nobody_looks
    assert run(cluster, goal, Staging())[1].ending == "finished"
    assert_done(cluster, goal)


# Soaks


def test_the_zone_is_watched_after_a_stage() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(soak_s={"joined": 600.0, "retired": 300.0}))
    begin = cluster.clock.now()
    _, report = run(cluster, goal, staging)
    assert cluster.clock.now() - begin > 900.0
    assert [row.stage for row in report.stages if row.what == "soaked"] == ["joined", "retired"]
    assert_rolled(cluster, goal)


def test_one_unhealthy_sighting_stops_it_and_it_is_watched_anew() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(soak_s={"joined": 600.0}))
    broken = itertools.count()
    look = cluster.clock.sleep

    def sleep(seconds: float) -> None:
        look(seconds)
        noted = notes_in(staging.store).stages.load()
        if noted is not None and noted.soak is not None and next(broken) == 20:
            cluster.kill("z-b2")

    cluster.clock.sleep = sleep
    with pytest.raises(StepFailedError) as error:
        run(cluster, goal, staging)
    assert "after the stage joined" in error.value.message
    assert "z-b2" in error.value.details[0]
    cluster.clock.sleep = look
    assert cluster.elections == []
    cluster.bring_back("z-b2")
    cluster.clock.sleep(30.0)
    begin = cluster.clock.now()
    run(cluster, goal, staging)
    assert cluster.clock.now() - begin > 600.0
    assert_rolled(cluster, goal)


def test_a_soak_that_was_killed_goes_on_unless_an_election_took_place() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(soak_s={"joined": 600.0}), until="joined")
    run(cluster, goal, staging)
    staging.until = None
    sleep = cluster.clock.sleep

    def killed_after(times: int):
        left = itertools.count()

        def die(seconds: float) -> None:
            sleep(seconds)
            if next(left) == times:
                raise DiedError

        return die

    cluster.clock.sleep = killed_after(60)
    with pytest.raises(DiedError):
        run(cluster, goal, staging)
    cluster.clock.sleep = sleep
    noted = notes_in(staging.store).stages.load()
    assert noted is not None
    assert noted.soak is not None
    watched_s = cluster.clock.now() - noted.soak.since
    assert watched_s > 100.0
    again = cluster.copy()
    store = MemoryStore()
    store.content = dict(staging.store.content)
    # The rest of it.
    begin = cluster.clock.now()
    tool = Tool(cluster, goal, staging=staging)
    tool.before = lambda action: moments.setdefault(action.id, cluster.clock.now())
    moments: dict[str, float] = {}
    tool.roll()
    assert next(iter(moments.values())) - begin == pytest.approx(600.0 - watched_s, abs=6.0)
    # All of it.
    again.kill("z-a1")
    again.clock.sleep(10.0)
    again.bring_back("z-a1")
    again.clock.sleep(30.0)
    begin = again.clock.now()
    run(again, goal, Staging(staging.settings, store=store))
    assert again.clock.now() - begin > 600.0
    assert_rolled(again, goal)


# Windows


def test_leadership_changes_in_a_window_only() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = Staging(StagesConfig(windows=(SHUT,)))
    with pytest.raises(RefusedError) as error:
        run(cluster, goal, staging)
    assert error.value.details[0].startswith(f"the next one is {SHUT}, from Thu 1970-01-01 01:00")
    assert cluster.elections == []
    assert len(cluster.servers) == 6
    cluster.clock.sleep(2700.0)
    run(cluster, goal, staging)
    assert_rolled(cluster, goal)


def test_a_cut_that_was_begun_goes_on_outside_of_the_window_as_well() -> None:
    goal = goal_of()
    cluster = zone_to_cut(goal)
    staging = Staging(StagesConfig(windows=(SHUT,), approve=("joined",)))
    with pytest.raises(RefusedError, match="the stage cut needs a maintenance window"):
        run(cluster, goal, staging)
    assert cluster.elections == []
    staging.settings = StagesConfig(windows=("Thu 00:00-01:00 UTC",))
    assert let_die(cluster, partial(run, cluster, goal, staging), "after freeze")
    assert cluster.cutover_note.record is not None
    staging.settings = StagesConfig(windows=(SHUT,))
    with suppress(OnebatonError):
        run(cluster, goal, staging)
    # It was finished, or taken back: somebody serves.
    cluster.clock.sleep(5.0)
    assert cluster.leader is not None


# Hooks


def hooked(**statuses: int) -> Staging:
    stages = {stage: (stage,) for stage in ROLL}
    before = {stage: (f"before-{stage}",) for stage in ROLL}
    hooks = FakeHooks({name.replace("_", "-"): status for name, status in statuses.items()})
    settings = StagesConfig(hooks=HooksConfig(before=before, after=stages))
    return Staging(settings, hooks=hooks)


def moments_of(staging: Staging) -> list[tuple[str, str]]:
    return [(told["ONEBATON_MOMENT"], told["ONEBATON_STAGE"]) for told in staging.hooks.told]


@pytest.mark.parametrize("strategy", ["surge", "one-by-one"])
def test_hooks_are_run_before_and_after_each_stage(strategy) -> None:
    goal = desired(3, strategy)
    cluster = running_zone(goal)
    staging = hooked()
    run(cluster, goal, staging)
    assert moments_of(staging) == [(m, stage) for stage in ROLL for m in ("before", "after")]
    assert {told["ONEBATON_ZONE"] for told in staging.hooks.told} == {"z"}
    assert_rolled(cluster, goal)


def test_a_hook_that_fails_stops_it_and_is_run_again() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    staging = hooked(before_handed_over=7)
    with pytest.raises(RefusedError, match="before the stage handed-over exited with status 7"):
        run(cluster, goal, staging)
    assert cluster.elections == []
    staging.hooks.statuses = {"handed-over": 1}
    with pytest.raises(RefusedError, match="after the stage handed-over exited with status 1"):
        run(cluster, goal, staging)
    staging.hooks.statuses = {}
    run(cluster, goal, staging)
    assert moments_of(staging).count(("before", "handed-over")) == 2
    assert moments_of(staging).count(("after", "handed-over")) == 2
    assert moments_of(staging).count(("after", "joined")) == 1
    assert_rolled(cluster, goal)


# The tool dies between two stages


class DyingStore(MemoryStore):
    """Dies before or after one of its writes."""

    def __init__(self, at: int, *, after: bool) -> None:
        super().__init__()
        self._left = itertools.count()
        self._at, self._after = at, after

    def write(self, key: str, content: bytes) -> None:
        dies = next(self._left) == self._at
        if dies and not self._after:
            raise DiedError
        super().write(key, content)
        if dies:
            raise DiedError


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
def test_a_rollout_may_die_at_each_note_between_its_stages(after: bool) -> None:
    goal = desired(3)
    trunk = running_zone(goal)
    for at in itertools.count():
        cluster = trunk.copy()
        staging = hooked()
        staging.settings = staging.settings.model_copy(update={"soak_s": {"joined": 12.0}})
        staging.store = DyingStore(at, after=after)
        try:
            run(cluster, goal, staging)
        except DiedError:
            run(cluster, goal, staging)
            assert_rolled(cluster, goal)
            assert len(cluster.elections) == 1
            assert set(moments_of(staging)) == {
                (m, stage) for stage in ROLL for m in ("before", "after")
            }
        else:
            assert at > 9
            break
