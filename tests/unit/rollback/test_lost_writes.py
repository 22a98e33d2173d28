"""What an operator sees before a cut-over is rolled back or finalized."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.planned.seen import OLD, PRIOR, cut_over
from tests.fakes.planned.zone import zone

from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.cutover import CutoverPhase, WritesSinceCut
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.upgrade.cutover.finalize import describe_foreign_machines
from onebaton.upgrade.rollback import losses
from onebaton.upgrade.rollback.losses import NOTHING
from onebaton.upgrade.rollback.methods import is_undecided
from onebaton.upgrade.rollback.plan import choose_rollback
from onebaton.upgrade.rollback.sides import find_sides

SOME = WritesSinceCut(12, 1700000000.0, 1700000060.0, {"vm_pool": 2, "document_pool": 5})


class Log:
    """The one question that is asked of a stand-by here; ``answer`` may be an error."""

    def __init__(self, answer: WritesSinceCut | UnavailableError = SOME) -> None:
        self.answer = answer
        self.asked: list[tuple[str, int]] = []

    def written_since(self, host: SshTarget, index: int) -> WritesSinceCut:
        self.asked.append((host.name, index))
        if isinstance(self.answer, UnavailableError):
            raise self.answer
        return self.answer


def lost_writes(world: World, log: Log) -> tuple[str, ...]:
    record = replace(world.last_cutover, schema=Schema("6.8.0", "6.8.0"))
    return losses.lost_writes(find_sides(world, record), log)


def test_the_leader_is_asked_what_was_written_since_the_cut():
    log = Log()
    assert "12 log records" in lost_writes(cut_over(leader=1), log)[0]
    assert log.asked == [("z-b2", 1000)]


def test_without_a_leader_the_node_that_took_over_is_asked():
    world = cut_over()
    members = tuple(replace(m, raft=None) for m in world.members)
    log = Log()
    lost_writes(replace(world, members=members), log)
    assert log.asked == [("z-b1", 1000)]


def test_before_the_cut_was_known_nothing_can_have_been_written():
    cutting = replace(PRIOR, phase=CutoverPhase.CUTTING, cut_index=None, served_at=None)
    log = Log()
    assert lost_writes(replace(OLD, last_cutover=cutting), log) == (NOTHING,)
    assert log.asked == []


def test_a_rollback_that_was_begun_was_decided_on_already():
    begun = replace(PRIOR, phase=CutoverPhase.CUTTING)
    assert not is_undecided(replace(OLD, last_cutover=begun), begun)


def test_a_database_that_does_not_answer_is_no_reason_against_a_rollback():
    lines = lost_writes(cut_over(), Log(UnavailableError("no route")))
    assert lines == ("what was written since the cut is unknown: no route",)


def test_objects_that_cannot_be_compared_are_called_unknown():
    found = losses.compare(
        None, find_sides(replace(cut_over(), members=(), nodes=OLD.nodes), PRIOR)
    )
    (line,) = losses.describe_differences(found)
    assert line.endswith("is unknown: no new database can be read")


def test_a_rollback_that_was_killed_before_the_new_servers_stopped_is_decided_on_again():
    world = cut_over(last_cutover=replace(PRIOR, phase=CutoverPhase.CUTTING))
    assert "12 log records" in lost_writes(world, Log())[0]
    assert is_undecided(world, world.last_cutover)


def test_a_rollback_that_was_begun_needs_a_majority_of_the_old_servers():
    world = cut_over(last_cutover=replace(PRIOR, phase=CutoverPhase.CUTTING))

    def without(*names: str) -> World:
        facts = {name: one for name, one in world.node_facts.items() if name not in names}
        return replace(world, node_facts=facts)

    assert choose_rollback(without("z-a3")).servers == PRIOR.zone.servers
    with pytest.raises(RefusedError, match="2 problems block"):
        choose_rollback(without("z-a2", "z-a3"))
    with pytest.raises(RefusedError, match="1 problem blocks"):
        choose_rollback(replace(without("z-a3"), last_cutover=PRIOR))


def test_a_purged_log_is_reported_as_incomplete():
    lines = lost_writes(cut_over(), Log(replace(SOME, purged=True)))[0]
    assert "at least 12 log records" in lines
    assert "does not go back to the cut" in lines


def test_what_will_be_lost_is_counted_by_table():
    first, second = lost_writes(cut_over(), Log())
    assert "12 log records, from 2023-11-14 22:13:20 to 2023-11-14 22:14:20 UTC" in first
    assert "document_pool 5, vm_pool 2 (the probes" in second
    _, second = lost_writes(cut_over(), Log(replace(SOME, objects={"vm_pool": 2})))
    assert second == "changes lost, by table: vm_pool 2"


def test_no_loss_is_reported_without_writes():
    assert lost_writes(cut_over(), Log(WritesSinceCut(0, None, None, {}))) == (NOTHING,)


def test_foreign_machines_are_reported_to_stay():
    elsewhere = zone(desired(3), slot=None).observe().zone
    stay = describe_foreign_machines(cut_over(last_cutover=replace(PRIOR, zone=elsewhere)))
    assert len(stay) == 1
    assert all(f"one-{n} (10.0.1.{n})" in stay[0] for n in (1, 2, 3))
    assert describe_foreign_machines(cut_over()) == ()
