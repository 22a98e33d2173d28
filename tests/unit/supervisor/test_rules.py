"""What the supervisor decides in the cases that ``tests/raft`` does not model, or seldom meets."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.unit.supervisor.observations import (
    FOLLOWER,
    LEADER,
    PEERS,
    SECOND,
    SERVICES,
    STARTING,
    TERM,
    THIRD,
    kinds,
    lost,
    only,
    peer,
    vary,
)

from onebaton.supervisor import actions
from onebaton.supervisor.model import (
    NO_TERM,
    Filter,
    Log,
    Mode,
    Observation,
    Peer,
    Presence,
    Process,
    Role,
    Status,
)
from onebaton.supervisor.raft_rules import (
    HUNG_S,
    OUTBID_S,
    ROUND_S,
    TERM_GAP,
    choose_filter,
    is_unsettled,
)
from onebaton.supervisor.rules import decide

STOPPED = Presence.REFUSES


def filter_of(seen: Observation, **changes: object) -> Filter:
    return choose_filter(vary(seen, **changes), seen.node.filter)


@pytest.mark.parametrize("seen", [FOLLOWER, LEADER])
def test_a_sound_zone_is_left_alone_and_not_asked_for_its_status(seen: Observation):
    assert decide(seen) == []
    assert not is_unsettled(seen)


def test_a_lost_follower_does_not_fill_the_logs_of_the_others():
    assert not is_unsettled(vary(LEADER, peers=(peer(SECOND), lost(THIRD))))


# A running server


def test_a_leader_that_is_cut_off_gives_up_its_services_and_is_killed_only_when_challenged():
    alone = vary(LEADER, peers=(lost(SECOND), lost(THIRD)))
    assert kinds(alone) == [actions.DropAddresses, actions.StopService, actions.StopService]
    assert actions.Kill in kinds(alone, unchallenged_s=0.5)
    assert kinds(LEADER, unchallenged_s=0.5, peers=(peer(SECOND), lost(THIRD))) == []


@pytest.mark.parametrize("presence", [Presence.ANSWERS, Presence.HANGS, STOPPED])
def test_a_leader_waits_for_followers_that_are_slow_or_stopped(presence: Presence):
    assert kinds(LEADER, peers=(lost(SECOND, presence), lost(THIRD, presence))) == []


def test_a_leader_ends_its_term_for_a_server_that_does_not_correct_its_own():
    kill = only(LEADER, peers=(peer(SECOND), peer(THIRD, Role.CANDIDATE, TERM + 9)))
    assert (type(kill), kill.after_s) == (actions.Kill, OUTBID_S)


def test_a_database_gets_time_to_restart():
    kill = only(LEADER, log=None, is_database_down=True)
    assert (type(kill), kill.after_s) == (actions.Kill, HUNG_S)


def test_a_full_disk_stops_a_server_only_while_the_others_can_do_without_it():
    assert kinds(LEADER, free_mib=0) == [actions.Kill, actions.RaiseAlarm]
    assert kinds(LEADER, free_mib=0, peers=(peer(SECOND), lost(THIRD, STOPPED))) == [
        actions.RaiseAlarm
    ]


def test_a_leader_that_has_skipped_a_record_steps_down_once_and_only_in_a_whole_zone():
    skipped = vary(LEADER, log=replace(LEADER.log, has_skipped=True))
    assert kinds(skipped) == [actions.StepDown]
    assert kinds(skipped, has_yielded=True) == []
    assert kinds(skipped, peers=(peer(SECOND), lost(THIRD, STOPPED))) == []


def test_a_server_that_has_skipped_a_record_asks_for_votes_only_if_no_other_wins():
    skipped = vary(FOLLOWER, log=replace(FOLLOWER.log, has_skipped=True))
    assert [filter_of(skipped, unheard_s=one).refused for one in (0.5, 4, 20)] == [
        set(),
        PEERS,
        set(),
    ]


def test_a_tail_that_waits_is_trusted_only_to_servers_that_have_it():
    log = Log(TERM, 2, last_applied=98, last_index=100, tail_term=TERM - 1, last_term=TERM - 1)
    behind = Peer(THIRD, status=Status(3, Role.FOLLOWER, TERM, 99, TERM - 1))
    stalled = vary(FOLLOWER, log=log, stalled_s=2.0, peers=(peer(SECOND), behind))
    assert filter_of(stalled) == Filter(PEERS, TERM + 1, frozenset({THIRD}), TERM - 1)
    assert filter_of(stalled, peers=(Peer(SECOND), Peer(THIRD))).distrusted == PEERS
    assert filter_of(stalled, stalled_s=0.5).distrusted == set()


def test_among_five_only_the_last_records_term_is_trusted_without_asking():
    peers = tuple(Peer(f"10.0.0.{number}") for number in range(2, 6))
    chosen = filter_of(FOLLOWER, peers=peers)
    assert (chosen.distrusted, chosen.trusted_term) == (chosen.peers, TERM)
    assert filter_of(FOLLOWER, peers=peers[:3]).distrusted == set()


@pytest.mark.parametrize(("vote_s", "wanted"), [(0.5, []), (2.0, [actions.EndProtection])])
def test_a_candidate_is_protected_until_its_vote_has_proved_too_few(vote_s: float, wanted: list):
    peers = peer(SECOND, unconfirmed_s=vote_s), lost(THIRD)
    status = Status(1, Role.CANDIDATE, TERM)
    assert kinds(FOLLOWER, has_led=True, status=status, peers=peers) == wanted


def test_a_server_without_a_valid_term_is_restarted_above_all_others():
    log = replace(FOLLOWER.log, term=NO_TERM)
    peers = (lost(SECOND, STOPPED), peer(THIRD, term=TERM + 5))
    assert kinds(FOLLOWER, log=log, peers=peers) == [actions.Kill]
    assert only(STARTING, log=log, peers=peers).term == TERM + 5 + TERM_GAP
    assert only(STARTING, log=log).term == TERM


def test_a_low_term_is_invalid_only_in_an_election():
    seeded = vary(FOLLOWER, log=replace(FOLLOWER.log, term=1))
    assert kinds(seeded, status=Status(1, Role.FOLLOWER, 1)) == []
    assert kinds(seeded, status=Status(1, Role.CANDIDATE, 1)) == [actions.Kill]


# A start


def test_a_term_is_lowered_only_when_no_candidate_can_count_the_vote():
    outbid = vary(STARTING, log=replace(STARTING.log, term=TERM + 4))
    assert only(outbid) == actions.SetTerm(TERM, 2, reason="server 2 leads")
    for other in (lost("10.0.0.5"), peer("10.0.0.5", Role.CANDIDATE, TERM + 2)):
        assert only(outbid, peers=(*outbid.peers, peer("10.0.0.4"), other)).after_s == ROUND_S


def test_a_slow_start_cannot_stand_for_election_until_a_leader_could_have_called():
    loading = vary(STARTING, process=Process.RUNNING, is_loading=True, has_heard=False)
    assert kinds(loading) == [actions.HoldElection]
    assert kinds(loading, is_loading=False) == kinds(loading, mode=Mode.HANDS_OFF) == []
    held = vary(loading, holds_election=True)
    listening = vary(held, is_loading=False, is_listening=True, unheard_s=1.0)
    assert kinds(held) == kinds(listening) == []
    for seen in (
        vary(listening, has_heard=True),
        vary(listening, unheard_s=5.0),
        vary(held, is_loading=False),
        vary(held, process=Process.AT_GATE),
        vary(held, mode=Mode.HANDS_OFF),
    ):
        assert actions.ReleaseElection in kinds(seen)


def test_a_start_waits_for_the_database_and_for_free_space():
    assert kinds(STARTING, log=None, is_database_down=True) == [actions.Wait]
    assert kinds(STARTING, free_mib=1) == [actions.Wait, actions.RaiseAlarm]


def test_a_server_that_has_led_without_an_election_stays_down():
    assert kinds(STARTING, log=replace(STARTING.log, last_term=TERM + 1)) == [actions.Wait]


def test_a_driver_that_outlives_oned_does_not_delay_its_start():
    assert kinds(STARTING, process=Process.ENDED) == [actions.KillRemains, actions.Reload]
    assert kinds(STARTING, process=Process.ENDED, mode=Mode.RETIRED) == []


# What only the leader has


def test_the_leader_gets_the_virtual_ip_and_then_its_services():
    bare = vary(LEADER, missing_services=SERVICES, running_services=())
    assert kinds(bare, has_any_address=False, has_all_addresses=False) == [actions.TakeAddresses]
    assert kinds(bare, log=replace(LEADER.log, tail_term=TERM - 1)) == []
    assert tuple(action.unit for action in decide(bare)) == SERVICES


@pytest.mark.parametrize(
    "seen",
    [FOLLOWER, vary(STARTING, mode=Mode.RETIRED, process=Process.NONE, log=None, peers=())],
    ids=["follower", "parked"],
)
def test_no_other_node_keeps_them(seen: Observation):
    found = kinds(seen, has_any_address=True, running_services=SERVICES)
    assert found == [actions.DropAddresses, actions.StopService, actions.StopService]


def test_a_planned_successor_keeps_its_services_ready():
    assert kinds(FOLLOWER, running_services=SERVICES, is_successor=True) == []


def test_a_leader_stays_protected_while_a_planned_step_stops_it():
    assert decide(Observation(vary(LEADER, mode=Mode.RETIRED).node)) == []


def test_disks_are_hidden_only_if_another_server_leads():
    assert kinds(FOLLOWER, may_have_led=True) == [actions.HideDisks]
    assert kinds(FOLLOWER, may_have_led=True, peers=(peer(SECOND, Role.LEADER), lost(THIRD))) == [
        actions.HideDisks
    ]
    assert kinds(LEADER, may_have_led=True) == []
    assert kinds(FOLLOWER, may_have_led=True, peers=(peer(SECOND), peer(THIRD))) == []


# Its own problems


@pytest.mark.parametrize(
    ("seen", "cause"),
    [
        (
            vary(LEADER, peers=(peer(SECOND), lost(THIRD, seconds=0.2))),
            f"cannot call the API of {THIRD}",
        ),
        (vary(FOLLOWER, peers=(lost(SECOND), lost(THIRD))), "check the firewall"),
        (vary(FOLLOWER, is_denied=True), "one_auth"),
        (vary(FOLLOWER, peers=(), has_foreign_peers=True), "IPv4"),
        (vary(FOLLOWER, unheard_s=60.0), "does not recognise"),
        (vary(LEADER, log=None), "MariaDB"),
    ],
)
def test_a_supervisor_that_cannot_do_its_job_only_says_so(seen: Observation, cause: str):
    report = only(seen)
    assert cause in report.problem
    assert kinds(seen, problem=report.problem) == []


def test_without_its_filter_it_stands_back():
    unguarded = vary(
        LEADER, filter=None, filter_error="no xt_string", peers=(lost(SECOND), lost(THIRD))
    )
    assert kinds(unguarded, unchallenged_s=0.0) == [actions.LoadFilter, actions.Report]


@pytest.mark.parametrize(
    "lacking",
    [{"has_any_address": False, "has_all_addresses": False}, {"missing_services": SERVICES}],
)
def test_without_its_filter_it_takes_no_server_for_a_leader_with_a_quorum(lacking: dict):
    unguarded = vary(LEADER, filter=None, filter_error="no xt_string", has_led=False)
    assert kinds(unguarded, **lacking) == [actions.LoadFilter, actions.Report]


def test_the_report_ends_with_the_problem():
    assert only(FOLLOWER, problem="anything").problem == ""


def test_a_write_that_a_leader_has_given_up_is_reported():
    assert kinds(LEADER, has_failed_update=True) == [actions.ReportFailedUpdate]


# Any observation

TERMS = st.integers(TERM - 1, TERM + 1)
SECONDS = st.sampled_from([0.0, 2.0, 60.0])
STATUSES = st.none() | st.builds(
    Status, st.just(2), st.sampled_from(Role), TERMS, st.integers(11, 13), TERMS
)


def peers_at(*addresses: str) -> st.SearchStrategy:
    presences = st.sampled_from(Presence)
    return st.tuples(
        *(st.builds(Peer, st.just(one), presences, STATUSES, SECONDS) for one in addresses)
    )


def observations(**fixed: st.SearchStrategy) -> st.SearchStrategy:
    flags = (
        *("is_listening", "is_blocked", "is_rejecting", "has_led"),
        *("has_any_address", "has_all_addresses", "may_have_led", "has_yielded"),
    )
    logs = st.builds(
        Log,
        TERMS,
        st.integers(-1, 3),
        st.just(9),
        st.just(12),
        st.none() | TERMS,
        st.booleans(),
        TERMS,
    )
    fields = {
        "process": st.sampled_from(Process),
        "is_database_down": st.booleans(),
        "status": STATUSES,
        "log": st.none() | logs,
        "peers": peers_at(SECOND, THIRD),
        "free_mib": st.sampled_from([None, 0, 50_000]),
        "running_services": st.just(SERVICES),
        **dict.fromkeys(("unheard_s", "unchallenged_s", "stalled_s"), SECONDS),
        **dict.fromkeys(flags, st.booleans()),
    }
    return st.builds(vary, st.just(FOLLOWER), **(fields | fixed))


@given(observations(mode=st.just(Mode.HANDS_OFF)) | observations(server_id=st.just(-1)))
def test_a_planned_step_or_a_server_without_raft_is_never_hindered(seen: Observation):
    assert {*kinds(seen)} <= {
        actions.Start,
        actions.EndProtection,
        actions.RaiseAlarm,
        actions.Report,
    }
    assert actions.SetFilter(Filter(), reason="Raft's state has changed") in decide(seen)


@given(observations(peers=peers_at()))
def test_the_only_server_is_never_stopped(seen: Observation):
    assert not {*kinds(seen)} & {actions.Kill, actions.StepDown}


@given(observations())
def test_the_term_is_changed_only_before_a_start(seen: Observation):
    assert actions.SetTerm not in kinds(seen) or seen.node.process is Process.AT_GATE
