"""Whole rehearsals in memory, on a living zone that must not notice."""

import re
from copy import deepcopy
from dataclasses import dataclass, field, replace

import pytest
from tests.fakes.desired import desired, image
from tests.fakes.reporter import ListReporter
from tests.fakes.simulated import cluster as simulated
from tests.fakes.simulated.cluster import TRAFFIC, SimulatedCluster, let_die
from tests.fakes.simulated.migrations import FakeMigrations, FakeMigrator
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.tool import OLD, Tool

from onebaton.checks.cloud.checks import make_failure
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.facts import PremigrationStage
from onebaton.core.model.image import Schema
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.node import NodeState, SshTarget
from onebaton.core.views import ObjectRow, RehearsalView
from onebaton.upgrade.rehearsal.rehearse import (
    DATABASES_AT_ONCE,
    SPARE_BYTES,
    Rehearsal,
    estimate_offline,
)
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState
from onebaton.upgrade.rollout.steps.step import Stopwatch

NEXT_SCHEMA = Schema("7.0.0", "7.0.0")
NEXT = image("7.0.2", schema=NEXT_SCHEMA)


@dataclass
class Stage:
    """A zone of three on the old image, and the tool."""

    cluster: SimulatedCluster
    migrations: FakeMigrations
    goal: DesiredState
    isolated: list = field(default_factory=list)
    lacking: list = field(default_factory=list)

    def rehearse(self, *accepted: str, keep: bool = False) -> RehearsalView:
        ctx = Tool(self.cluster, self.goal).ctx
        again = "onebaton rehearse --version 7.0.2"
        rehearsal = Rehearsal(
            ctx,
            self.migrations,
            self.goal,
            again,
            Stopwatch(ctx),
            self.isolate,
            -1,
            lambda *_: None,
            lambda *_: self.lacking,
        )
        return rehearsal.run(accepted=AcceptedLosses.parse(accepted).tables, keep=keep)

    def isolate(self, node: SshTarget, _server: SshTarget) -> None:
        machine = self.cluster.machines[node.name]
        if not any(machine is other for other in self.isolated):
            assert machine.database is None, "it was seeded before it was isolated"
            self.isolated.append(machine)

    def standing(self) -> tuple[object, ...]:
        """What a rehearsal must leave as it was."""
        raft = self.cluster.raft
        return (
            self.cluster.servers,
            {name: (oned.state, oned.term) for name, oned in raft.oneds.items()},
            self.cluster.elections,
            [n for n, m in self.cluster.machines.items() if m.holds_vip],
            [node.spec.name for node in self.cluster.platform.nodes()],
        )


def stage(migrator: FakeMigrator | None = None, *, of: str = "7.0.2", size: int = 3) -> Stage:
    goal = desired(size, of=NEXT if of == "7.0.2" else image(of))
    specs = replace(goal, size=size, image=OLD).specs("a")
    cluster = simulated.zone(
        [OLD, goal.image],
        size,
        addresses=[spec.address for spec in specs],
        names=[spec.name for spec in specs],
        specs=specs,
    )
    return Stage(cluster, FakeMigrations(cluster, migrator or FakeMigrator(NEXT_SCHEMA)), goal)


def test_production_does_not_notice_and_nothing_is_left():
    there = stage()
    before = there.standing()

    view = there.rehearse()

    assert there.standing() == before
    assert not there.migrations.left
    assert (view.verdict, view.from_schema, view.to_schema) == ("cut-over", "6.10.0", "7.0.0")
    assert view.image_digest == NEXT.digest
    assert view.node == "z-b1"
    assert view.source == "z-a2"  # a follower
    assert view.refusals == ()
    assert view.fsck_errors == 1
    assert view.peak_rss_bytes == 50_000_000
    assert view.migrators == there.migrations.migrator.files
    assert {t.name for t in view.tables if t.change == "new"} == {"plan_pool"}
    assert dict(view.pools)[TRAFFIC] > 0
    assert view.ahead_proven is True
    assert view.doubts == ()
    assert dict(view.brought_over)[TRAFFIC] > 0
    assert (view.way, view.batch_s) == ("stand-by", 1.5)
    expected = sum(part.seconds for part in estimate_offline(upgrade_s=4.0, start_s=5.0))
    assert view.forecast_s == pytest.approx(expected)
    # Clients went on writing meanwhile.
    assert len(there.cluster.acknowledged) > 50


def test_the_estimate_includes_the_search_for_changed_files():
    plain, there = stage().rehearse(), stage()
    cluster = there.cluster
    cluster.disks.bring_back(cluster.leader.machine, "12", "data")
    cluster.disks.before_call = lambda *_: cluster.clock.sleep(7.0)
    view = there.rehearse()
    assert view.forecast_s == pytest.approx(plain.forecast_s + 7.0)
    assert view.forecast_ahead_s == pytest.approx(plain.forecast_ahead_s + 7.0)


def test_lost_rows_are_refused_with_their_counts():
    there = stage(FakeMigrator(NEXT_SCHEMA, empties=("user_pool",)))
    view = there.rehearse()
    (refusal,) = view.refusals
    assert "user_pool: 7 → 0" in refusal
    accepted = there.rehearse("user_pool")
    assert accepted.refusals == ()
    assert [t.name for t in accepted.tables if t.accepted] == ["user_pool"]


def test_what_is_not_migrated_row_by_row_is_found_out_and_the_offline_migration_is_named():
    there = stage(FakeMigrator(NEXT_SCHEMA, numbers=("user_pool",)))
    before = there.standing()

    view = there.rehearse()

    assert view.ahead_proven is False
    assert len(view.doubts) == 1
    assert "user_pool" in view.doubts[0]
    assert view.way == "offline"
    assert "user_pool" in view.why_this_way
    assert (view.batch_s, view.forecast_ahead_s) == (None, None)
    # It does not stop a cut-over, and what the whole copy showed counts.
    assert view.refusals == ()
    assert view.forecast_s is not None
    assert there.standing() == before


def test_a_migrator_that_cannot_do_without_a_row_leaves_the_offline_migration():
    there = stage(FakeMigrator(NEXT_SCHEMA, misses=("user_pool", "u0")))
    view = there.rehearse()
    assert view.ahead_proven is False
    assert "there is no u0 in user_pool" in view.doubts[0]
    assert view.forecast_ahead == ()
    assert view.way == "offline"
    assert dict(view.pools)[TRAFFIC] > 0


def test_a_method_that_is_asked_for_and_not_proved_is_none():
    there = stage(FakeMigrator(NEXT_SCHEMA, numbers=("user_pool",)))
    there.goal = replace(there.goal, cut=CutoverOptions(method="stand-by"))
    view = there.rehearse()
    assert view.way is None
    assert "user_pool" in view.why_this_way


def test_the_copies_hold_what_was_written_meanwhile():
    there = stage()
    view = there.rehearse()
    shipped = next(
        p.what for p in view.parts if p.what.startswith("catching up with the zone again")
    )
    (records,) = map(int, re.findall(r"\((\d+) records\)", shipped))
    # While a copy was premigrated, clients went on writing.
    assert records > 0
    assert view.log_index > 0


@pytest.mark.parametrize("has_two_free_slots", [False, True])
def test_a_kept_node_is_seeded_masked_and_used_again(has_two_free_slots):
    """The servers of an adopted zone are in neither slot."""
    there = stage()
    if has_two_free_slots:
        another = tuple(f"10.0.0.{number}" for number in (71, 72, 73))
        there.goal = replace(there.goal, slots={**there.goal.slots, "c": another})
    there.rehearse(keep=True)
    machine = there.cluster.machines["z-b1"]
    assert (machine.active, machine.masked) == (False, True)
    assert machine.database is not None
    assert not there.migrations.left

    view = there.rehearse()

    assert not any(part.what.startswith("seed") for part in view.parts)
    assert "z-b1" not in there.cluster.machines


def test_a_node_kept_from_another_image_is_replaced_and_seeded_anew():
    there = stage()
    there.rehearse(keep=True)
    before = there.cluster.machines["z-b1"]
    later = image("7.0.3", schema=NEXT_SCHEMA)
    there.cluster.take_in(later)
    there.goal = desired(3, of=later)

    view = there.rehearse(keep=True)

    assert any(part.what.startswith("seed") for part in view.parts)
    assert there.cluster.machines["z-b1"] is not before


def prepare(there: Stage, number: int, stage: PremigrationStage) -> None:
    """A new node whose copy was premigrated, as a rollout that was stopped leaves it."""
    cluster = there.cluster
    specs = [node.spec for node in cluster.platform.nodes()]
    cluster.platform.apply([*specs, there.goal.specs("b")[number]])
    cluster.clock.sleep(30.0)
    machine = cluster.machines[f"z-b{number + 1}"]
    source = cluster.machines["z-a2"].database
    assert source is not None
    machine.replica, machine.database = deepcopy(source), deepcopy(source)
    machine.stage = stage


def test_a_stand_by_where_the_rehearsal_takes_place_is_abandoned_and_others_stay():
    there = stage()
    prepare(there, 0, PremigrationStage.MIGRATED)
    prepare(there, 1, PremigrationStage.MIGRATED)

    view = there.rehearse(keep=True)

    assert any(part.what.startswith("seed") for part in view.parts)
    assert there.cluster.machines["z-b1"].stage is None
    assert there.cluster.machines["z-b2"].stage is PremigrationStage.MIGRATED


@pytest.mark.parametrize(
    ("phase", "way_out"),
    [(CutoverPhase.CUTTING, "onebaton rollout"), (CutoverPhase.SERVED, "onebaton finalize")],
)
def test_a_cut_over_that_is_not_final_has_the_addresses(phase, way_out):
    there = stage()
    zone = there.cluster.api.zone(endpoint("10.0.0.11"))
    there.cluster.cutover_note.save(
        CutoverRecord(zone, 0, "z-b1", OLD.schema, OLD.version, NEXT.digest, "offline", phase, 1.0)
    )
    before = there.standing()
    with pytest.raises(RefusedError) as caught:
        there.rehearse()
    assert way_out in caught.value.resolution
    assert "onebaton rollback" in caught.value.resolution
    assert there.standing() == before


def test_a_zone_of_one_server_can_be_rehearsed():
    there = stage(size=1)
    before = there.standing()
    view = there.rehearse()
    assert (view.verdict, view.ahead_proven) == ("cut-over", True)
    assert view.source == "z-a1"
    assert there.standing() == before


def test_the_same_schema_needs_no_cut_over():
    there = stage(FakeMigrator(Schema("6.10.0", "6.10.0")), of="6.10.5")
    view = there.rehearse()
    assert view.verdict == "roll"
    assert view.tables == ()
    assert "z-b1" not in there.cluster.machines


@pytest.mark.parametrize(
    ("migrator", "kind", "text"),
    [
        pytest.param(
            FakeMigrator(Schema("6.8.0", "6.8.0")), RefusedError, "newer", id="database newer"
        ),
        pytest.param(
            FakeMigrator(NEXT_SCHEMA, files=()), RefusedError, "no migrator", id="no migrator"
        ),
        pytest.param(
            FakeMigrator(NEXT_SCHEMA, fails=True), StepFailedError, "onedb upgrade", id="fails"
        ),
        pytest.param(
            FakeMigrator(NEXT_SCHEMA, starts=False), StepFailedError, "exited", id="does not start"
        ),
    ],
)
def test_what_the_next_release_cannot_do_is_said_and_nothing_is_left(migrator, kind, text):
    there = stage(migrator)
    before = there.standing()
    with pytest.raises(kind) as caught:
        there.rehearse()
    assert text in caught.value.message
    assert there.standing() == before


def test_an_onedb_that_cannot_tell_the_schema_ends_it():
    there = stage()
    before = there.standing()
    there.migrations.ask_version = lambda _host: (127, ["onedb: not found"])
    with pytest.raises(StepFailedError, match="cannot determine the schema") as caught:
        there.rehearse()
    assert caught.value.details == ("status 127", "onedb: not found")
    assert there.standing() == before


def test_a_disk_too_small_is_refused_before_anything_is_copied():
    there = stage()
    appeared = there.cluster.platform.apply

    def small(desired, *_):
        appeared(desired)
        for name, machine in there.cluster.machines.items():
            if name.startswith("z-b"):
                machine.disk_free_bytes = SPARE_BYTES

    there.cluster.platform.apply = small
    with pytest.raises(RefusedError) as caught:
        there.rehearse()
    assert "the disk of z-b1 is too small" in caught.value.message
    assert ("seed", "z-b1") not in there.cluster.frontends.calls
    assert "z-b1" not in there.cluster.machines


def test_the_database_of_a_kept_node_counts_as_free():
    there = stage()
    there.rehearse(keep=True)
    there.cluster.traffic = False
    there.cluster.clock.sleep(2.0)
    size, held = (there.migrations.database_bytes(SshTarget(name, "")) for name in ("z-a2", "z-b1"))
    free = SPARE_BYTES + DATABASES_AT_ONCE * size - held
    there.cluster.machines["z-b1"].disk_free_bytes = free
    assert there.rehearse().verdict == "cut-over"


def test_a_follower_that_is_down_shuts_the_gate():
    there = stage()
    there.cluster.kill("z-a3")
    with pytest.raises(RefusedError) as caught:
        there.rehearse()
    assert "z-a3" in caught.value.details[0]
    assert [n.spec.name for n in there.cluster.platform.nodes()] == ["z-a1", "z-a2", "z-a3"]


def test_a_member_that_vanishes_meanwhile_is_not_replaced():
    """Destroying the rehearsal's node asks the platform for all others: not with one missing."""
    there = stage()

    def vanish(what: str) -> None:
        if what == "after start_fenced z-b1":
            there.cluster.vanish("z-a3")

    there.cluster.at_point = vanish
    there.rehearse()

    states = {node.spec.name: node.state for node in there.cluster.platform.nodes()}
    assert states["z-a3"] is NodeState.VANISHED
    machine = there.cluster.machines["z-b1"]
    assert (machine.active, machine.masked) == (False, True)
    assert not there.migrations.left


def test_a_zone_that_is_there_already_has_nothing_to_rehearse():
    there = stage(of="6.10.0")
    with pytest.raises(RefusedError, match="in the zone already"):
        there.rehearse()


def _points() -> list[str]:
    there = stage()
    seen: list[str] = []
    there.cluster.at_point = seen.append
    there.rehearse()
    return seen


def test_killed_at_any_point_the_next_rehearsal_finds_and_clears_what_is_left():
    points = _points()
    assert any("start_fenced" in point for point in points)
    for number in range(len(points)):
        there = stage()
        before = there.standing()
        assert let_die(there.cluster, there.rehearse, number)
        # Whatever is left votes for nobody and holds nothing.
        assert there.standing()[:4] == before[:4]
        view = there.rehearse()
        assert view.refusals == (), points[number]
        assert there.standing() == before, points[number]
        assert not there.migrations.left, points[number]


def test_files_that_the_first_migration_creates_are_reported(monkeypatch):
    there = stage()
    files = {"one_auth": "digest"}
    migrate = there.migrations.migrator.migrate

    def migrate_and_create(tables):
        files["oneks_auth"] = "digest"
        return migrate(tables)

    monkeypatch.setattr(there.migrations.migrator, "migrate", migrate_and_create)
    monkeypatch.setattr(there.migrations, "secret_files", lambda _host: dict(files))

    assert there.rehearse().files == ("oneks_auth: new",)


def test_an_accepted_file_is_not_reported_as_a_table():
    view = stage().rehearse("/etc/one/sched.conf", "documents_pool")

    assert view.notes == ("documents_pool was accepted to lose rows and loses none",)


def test_findings_of_fsck_are_told_apart_and_ended_vms_are_named():
    caused, ended = (
        ("Host 0 RUNNING_VMS has 1 is 0",),
        (ObjectRow("vm_pool", 0, "legacy", "ended"),),
    )
    migrator = FakeMigrator(NEXT_SCHEMA, leaves=caused, ends=ended)
    view = stage(migrator).rehearse()
    assert (view.fsck_known, view.fsck_caused) == (migrator.inconsistencies, caused)
    assert (view.fsck_errors, view.refusals) == (2, ())
    assert view.name_removed("vm_import") == "vm 0 (legacy)"


def test_a_crash_of_fsck_fails_the_rehearsal():
    with pytest.raises(StepFailedError, match="onedb fsck of the copy ended with status 255"):
        stage(FakeMigrator(NEXT_SCHEMA, fsck_status=255)).rehearse()


def test_inner_parts_are_shown_only_with_verbose():
    there = stage()
    tool, reporter = Tool(there.cluster, there.goal), ListReporter()
    ctx = replace(tool.ctx, reporter=reporter)
    parts = there.migrations, there.goal, "", Stopwatch(ctx), there.isolate, -1
    rehearsal = Rehearsal(ctx, *parts, try_workloads=lambda *_: None, compare_files=lambda *_: ())
    parts = rehearsal.run(accepted=(), keep=False).parts
    notes, details = "\n".join(reporter.notes), "\n".join(reporter.details)
    assert "starting OpenNebula 7.0.2 in isolation" in notes
    assert "rows that test the sync" in details
    assert all((part.what in notes) != (part.what in details) for part in parts)


def test_a_file_that_the_node_lacks_blocks_the_rehearsal():
    there = stage()
    there.lacking.append(make_failure("reference:/etc/motd.guest", "z-b1", "needed by template 3"))
    (refusal,) = there.rehearse().refusals
    assert "/etc/motd.guest is missing on z-b1" in refusal
    assert "Sunstone" not in refusal
