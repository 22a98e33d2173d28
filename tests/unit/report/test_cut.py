"""The cut-over in a rollout's report."""

from dataclasses import replace

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.desired import desired
from tests.fakes.planned.seen import PRIOR
from tests.fakes.planned.zone import zone
from tests.fakes.reporter import ListReporter
from tests.fakes.store import MemoryStore

from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.world import Health, World
from onebaton.core.state.journal import Journal
from onebaton.core.views import StepRow
from onebaton.output.report.cut import CutReport
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.rollout.events import EventStream, Observed, StepBegun
from onebaton.upgrade.rollout.steps.provision import Seed
from onebaton.upgrade.rollout.steps.step import Timed


def world(size: int, *, down: int = 0, last_cutover: CutoverRecord | None = PRIOR) -> World:
    """A new zone of so many servers."""
    seen = zone(desired(size), slot="b").observe()
    members = tuple(
        replace(m, health=Health.UNHEALTHY) if place >= size - down else m
        for place, m in enumerate(seen.members)
    )
    return replace(seen, members=members, last_cutover=last_cutover)


def follow(*seen: tuple[float, World]) -> CutReport:
    """A rollout that observed these, each at its moment."""
    clock = VirtualClock()
    report = CutReport(clock, seen[0][1], is_probed=True)
    for at, what in seen:
        clock.sleep(at - clock.now())
        report.on(Observed(what))
    return report


def taken(step: str, ended_at: float) -> StepRow:
    return StepRow(step, step, ended_at - 5.0, 5.0, "done")


def test_a_roll_reports_no_cut_over():
    assert (
        follow((90.0, world(3, last_cutover=None)), (120.0, world(3, last_cutover=None))).notes()
        == ()
    )


def test_time_without_redundancy_ends_with_the_join_of_the_third_server():
    report = follow(
        (90.0, world(3, last_cutover=None)),
        (104.0, world(1)),
        (115.0, world(2)),
        (126.0, world(3)),
        (140.0, world(3)),
    )
    cut, redundancy, kept = report.notes(
        (
            taken("cut-over:z-b1", 103.0),
            taken("join:z-b2", 114.0),
            taken("join:z-b3", 125.5),
            taken("restore:z-b1", 139.0),
        )
    )
    assert cut == "the cut (held stand-by): 2.5 s from its beginning to the first write"
    assert redundancy == "time without redundancy: 23 s"
    assert "z-a1, z-a2, z-a3" in kept
    assert "onebaton rollback" in kept
    assert "onebaton finalize" in kept


def test_only_the_timings_of_the_cut_are_kept():
    said = ListReporter()
    report = CutReport(VirtualClock(), world(3, last_cutover=None), is_probed=True)
    events = EventStream([report], Journal(MemoryStore(), VirtualClock(), "run"), said)
    events.emit(StepBegun(Seed("z-a2", ("z-b1",))))
    events.warn("a record was skipped")
    events.note("seeded")
    events.emit(StepBegun(CutOver("z-b1", "stand-by")))
    events.warn("vm 7 is in flight")
    events.emit(Timed("old servers stopped", 0.61))
    events.emit(Observed(world(1)))
    events.note("joined")
    assert [note for note in report.notes() if note.startswith("in the cut")] == [
        "in the cut: warning: vm 7 is in flight",
        "in the cut: old servers stopped: 0.61 s",
    ]
    # The operator sees all of it as it happens.
    assert {"seeded", "old servers stopped: 0.61 s", "joined"} <= {*said.notes, *said.details}


def test_three_servers_with_one_down_are_not_redundant():
    report = follow((104.0, world(2)), (115.0, world(3, down=1)), (130.0, world(3)))
    assert "time without redundancy: 28 s" in report.notes((taken("restart:z-b2", 130.0),))


def test_a_resumed_run_counts_from_the_first_write():
    report = follow((500.0, world(2)), (510.5, world(3)))
    assert "time without redundancy: 408 s" in report.notes((taken("join:z-b3", 510.0),))


def test_redundancy_from_an_earlier_run_is_not_measured_again():
    report = follow((900.0, world(3)), (910.0, world(3)))
    assert not any("redundancy" in note for note in report.notes())


@pytest.mark.parametrize(("size", "said"), [(1, "1 server "), (2, "2 servers ")])
def test_a_small_zone_has_no_redundancy(size, said):
    report = follow((104.0, world(1)), (110.0, world(size)))
    (note,) = (note for note in report.notes() if "redundancy" in note)
    assert said in note


@pytest.mark.parametrize("phase", [CutoverPhase.CUTTING, CutoverPhase.FINAL])
def test_no_rollback_is_offered_before_serving_or_after_finalizing(phase):
    last_cutover = replace(PRIOR, phase=phase)
    assert follow((104.0, world(3, last_cutover=last_cutover))).notes() == ()
