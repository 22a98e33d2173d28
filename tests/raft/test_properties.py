"""The supervisor's rules on the model: a few hundred seeds, and the faults that once broke them."""

import re
from dataclasses import replace

import pytest
from tests.raft.faults import Fault, Kind, link_groups
from tests.raft.oned import ELECTION_S
from tests.raft.schedules import Schedule, judge, play
from tests.raft.supervisor import ModelSupervisor
from tests.raft.zone import Zone

ALL, FOLLOWERS = (0, 1, 2), (1, 2)
ONE_LINK = Fault(Kind.LINKS, 0, 45, links=link_groups((0,), (1,)))
PARTITION = Fault(Kind.LINKS, 0, 20, links=link_groups((0,), FOLLOWERS))
each_protocol = pytest.mark.parametrize("has_grpc", [True, False], ids=["gRPC", "XML-RPC"])


def busy(has_grpc: bool, *faults: Fault) -> Schedule:
    return Schedule(1, 3, has_grpc, 0.1, [*faults])


@pytest.mark.parametrize("first", range(0, 400, 50))
def test_random_faults_lose_no_write_and_cause_no_harm(first: int):
    for schedule in map(Schedule.of, range(first, first + 50)):
        assert judge(schedule, ModelSupervisor).violations == [], str(schedule)


@pytest.mark.parametrize(
    "seed",
    [629, 4865, 15481, 16861, 24348, 30402, 52045, 52197, 52769, 57411, 82947, 83814],
)
def test_schedules_that_once_failed(seed: int):
    schedule = replace(Schedule.of(seed), loading_s=0.0)
    assert judge(schedule, ModelSupervisor).violations == []
    assert [play(schedule, ModelSupervisor, timing).violations for timing in range(5)] == [[]] * 5


@pytest.mark.parametrize("seed", [5334, 33892])
def test_a_held_start_is_postponed_only_after_its_warm_up(seed: int):
    assert judge(Schedule.of(seed), ModelSupervisor).violations == []


@each_protocol
@pytest.mark.parametrize(
    "fault",
    [
        ONE_LINK,
        Fault(Kind.LOCKED_DATABASE, 0, 120, FOLLOWERS),
        Fault(Kind.FILTERED_SUPERVISOR, 0, 60, ALL),
        Fault(Kind.FROZEN_NODE, 0, 15, (1,)),
        Fault(Kind.KILLED_DATABASE, 0.1, 0, (1,)),
        Fault(Kind.KILLED_DATABASE, 0.1, 0, ALL),
    ],
    ids=str,
)
def test_the_leader_is_kept(has_grpc: bool, fault: Fault):
    outcome = judge(busy(has_grpc, fault), ModelSupervisor)
    assert (outcome.violations, outcome.zone.has_kept_leader) == ([], True)


@each_protocol
def test_a_long_dump_on_all_four_followers_keeps_the_leader(has_grpc: bool):
    schedule = Schedule(1, 5, has_grpc, 2.0, [Fault(Kind.LOCKED_DATABASE, 0, 120, (1, 2, 3, 4))])
    outcomes = [play(schedule, ModelSupervisor, timing) for timing in range(5)]
    assert [(one.violations, one.zone.has_kept_leader) for one in outcomes] == [([], True)] * 5


@each_protocol
@pytest.mark.parametrize(
    "faults",
    [
        [PARTITION],
        [Fault(Kind.WRONG_LOGIN, 0, 20, ALL)],
        [PARTITION, Fault(Kind.POWER_CUT, 18, 5, ALL)],
        [PARTITION, Fault(Kind.FROZEN_SUPERVISOR, 0, 25, ALL)],
        [Fault(Kind.LOCKED_DATABASE, 0, 3, (0,)), Fault(Kind.KILLED_DATABASE, 2, 0, (0,))],
    ],
    ids=lambda faults: str(faults[-1]),
)
def test_writes_are_kept_that_a_zone_without_supervisors_loses(has_grpc: bool, faults: list):
    schedule = busy(has_grpc, *faults)
    assert judge(schedule, ModelSupervisor).violations == []
    unsupervised = [play(schedule, None, timing) for timing in range(8)]
    assert any(one.startswith("loss") for outcome in unsupervised for one in outcome.violations)


@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("kind", [Kind.KILLED_ONED, Kind.POWER_CUT])
def test_a_failover_takes_one_election(size: int, kind: Kind):
    for seed in range(10):
        schedule = Schedule(seed, size, True, 0.1, [Fault(kind, 1, 10, (0,))])
        assert play(schedule, ModelSupervisor).pause_s < ELECTION_S + 1.5


@each_protocol
@pytest.mark.parametrize("size", [3, 5])
def test_a_slow_start_takes_one_attempt_and_no_election(has_grpc: bool, size: int):
    schedule = Schedule(1, size, has_grpc, 0.3, [Fault(Kind.POWER_CUT, 0, 5, (1,))], loading_s=40)
    outcome = play(schedule, ModelSupervisor)
    assert (outcome.violations, outcome.zone.has_kept_leader) == ([], True)
    assert not [text for _, text in outcome.zone.events if "Kill" in text]


def test_a_start_that_has_ended_under_the_lock_is_repeated_once_without_it():
    kills = [Fault(Kind.KILLED_ONED, at_s, 0, (1,)) for at_s in (0, 25)]
    outcome = play(Schedule(1, 3, True, 0.3, kills, loading_s=40), ModelSupervisor)
    names = [re.search(r": (Start|Hold|Kill)", text) for _, text in outcome.zone.events]
    assert " ".join(one[1] for one in names if one) == "Start Hold Start Kill Start Hold"
    assert (outcome.violations, outcome.zone.has_kept_leader) == ([], True)


def test_a_sound_zone_has_no_action_and_no_problem():
    zone = Zone(1, 3, ModelSupervisor, has_grpc=True)
    zone.network.step(zone.keep_writing(0.5))
    zone.clock.run(600)
    assert [text for at, text in zone.events if at > 1] == []
