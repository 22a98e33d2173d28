"""What the supervisor decides for each observation."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from onebaton.supervisor import actions
from onebaton.supervisor.model import (
    FRESH_S,
    NO_TERM,
    Comparison,
    Log,
    Mode,
    Observation,
    Peer,
    Process,
    Role,
    Status,
)
from onebaton.supervisor.rules import ELECTION_PATIENCE_S, NEEDED_S, decide, find_conflict

OWN, SECOND, THIRD = "10.0.0.1", "10.0.0.2", "10.0.0.3"
TERM = 7
SERVICES = ("opennebula-flow.service", "opennebula-gate.service")


def peer(address: str, role: Role = Role.FOLLOWER, term: int = TERM, **more: object) -> Peer:
    return Peer(address, Status(int(address[-1]), role, term), **more)


def silent(address: str, seconds: float = 60.0, **more: object) -> Peer:
    return Peer(address, absent_s=seconds, **more)


def refusing(address: str, **more: object) -> Peer:
    return Peer(address, is_refusing=True, **more)


FOLLOWER = Observation(
    Mode.MEMBER,
    OWN,
    server_id=1,
    election_s=5.0,
    process=Process.RUNNING,
    status=Status(1, Role.FOLLOWER, TERM),
    is_listening=True,
    log=Log(TERM, voted_for=2, last_applied=100, last_index=100),
    peers=(peer(SECOND, Role.LEADER), peer(THIRD)),
    free_mib=50_000,
    missing_services=SERVICES,
)
LEADER = replace(
    FOLLOWER,
    status=Status(1, Role.LEADER, TERM),
    peers=(peer(SECOND), peer(THIRD)),
    has_any_address=True,
    has_all_addresses=True,
    missing_services=(),
    running_services=SERVICES,
)
STARTING = replace(FOLLOWER, process=Process.AT_GATE, status=None, is_listening=False)
#: It has led in the term before, and has records that it never applied.
DEPOSED = replace(STARTING, log=Log(TERM - 1, 1, 100, 104, tail_term=TERM - 1))


def kinds(seen: Observation, **changes: object) -> list[type]:
    return [type(action) for action in decide(replace(seen, **changes))]


def only(seen: Observation, **changes: object) -> actions.Action:
    (action,) = decide(replace(seen, **changes))
    return action


@pytest.mark.parametrize("seen", [FOLLOWER, LEADER])
def test_a_sound_zone_is_left_alone(seen: Observation):
    assert decide(seen) == []


# A running server


@pytest.mark.parametrize("seen", [FOLLOWER, LEADER])
def test_a_server_that_is_cut_off_is_killed_before_the_others_elect_a_leader(seen: Observation):
    def decide_after(seconds: float) -> list[actions.Action]:
        return decide(replace(seen, peers=(silent(SECOND, seconds), silent(THIRD, seconds))))

    assert decide_after(2.0) == []
    kill = decide_after(seen.election_s - 1)[0]
    assert (type(kill), kill.after_s) == (actions.Kill, 0.0)


def test_one_lost_follower_is_only_isolated():
    isolate = only(LEADER, peers=(peer(SECOND), silent(THIRD)))
    assert (type(isolate), isolate.address) == (actions.Isolate, THIRD)


def test_servers_that_are_busy_but_send_packets_do_not_stop_a_leader_that_commits():
    assert kinds(LEADER, peers=(silent(SECOND, 0.5), silent(THIRD, 0.5)), idle_s=0.2) == []


def test_a_leader_whose_followers_have_stopped_is_killed():
    assert kinds(LEADER, peers=(refusing(SECOND), refusing(THIRD)), idle_s=2.0) == [actions.Kill]


def test_a_refused_login_says_nothing_about_the_quorum():
    peers = (Peer(SECOND, is_denying=True), Peer(THIRD, is_denying=True))
    assert kinds(LEADER, peers=peers, status=None, idle_s=60.0) == []
    assert kinds(STARTING, peers=peers) == [actions.Start]


def test_a_leader_of_an_earlier_term_is_killed_at_once():
    kill = only(LEADER, peers=(peer(SECOND, Role.LEADER, TERM + 1), silent(THIRD, 1.0)))
    assert (type(kill), kill.after_s) == (actions.Kill, 0.0)


def test_a_server_whose_database_is_down_is_killed_before_it_acknowledges_its_waiting_writes():
    assert kinds(LEADER, log=None, database_down_s=2.0) == []
    assert kinds(LEADER, log=None, database_down_s=4.0) == [actions.Kill]


def test_a_full_disk_stops_a_server_only_while_the_others_can_do_without_it():
    assert kinds(LEADER, free_mib=0) == [actions.Kill, actions.RaiseAlarm]
    assert kinds(LEADER, free_mib=0, peers=(peer(SECOND), refusing(THIRD))) == [actions.RaiseAlarm]


def test_a_leader_that_has_skipped_a_record_steps_down_once_and_only_in_a_whole_zone():
    skipped = replace(LEADER, log=replace(LEADER.log, has_skipped=True))
    assert kinds(skipped) == [actions.StepDown]
    assert kinds(skipped, has_yielded=True) == []
    assert kinds(skipped, peers=(peer(SECOND), refusing(THIRD))) == []


def test_a_server_that_has_skipped_a_record_asks_for_votes_only_if_no_other_wins():
    peers = (refusing(SECOND), peer(THIRD))
    skipped = replace(FOLLOWER, log=replace(FOLLOWER.log, has_skipped=True), peers=peers)
    assert only(skipped, leaderless_s=1.0).addresses == {SECOND, THIRD}
    assert only(skipped, leaderless_s=15.0, refused=frozenset({SECOND, THIRD})).addresses == set()


def test_no_other_server_can_take_an_invalid_term_from_this_one():
    def decide_in(term: int, *, is_closed: bool) -> list[type]:
        log, peers = Log(term, -1, 100, 100, last_term=TERM), (refusing(SECOND), peer(THIRD))
        return kinds(FOLLOWER, log=log, peers=peers, is_closed=is_closed)

    assert decide_in(NO_TERM, is_closed=False) == [actions.Close]
    for term in (NO_TERM, 0, TERM):
        assert decide_in(term, is_closed=True) == []
    assert decide_in(TERM + 1, is_closed=True) == [actions.Open]
    following = Log(TERM, 2, 100, 100, last_term=TERM)
    assert kinds(FOLLOWER, log=following, is_closed=True) == [actions.Open]
    assert decide_in(TERM - 1, is_closed=False) == []  # a server that was just seeded


@pytest.mark.parametrize("term", [NO_TERM, 0])
def test_a_start_does_not_wait_for_an_election_among_invalid_terms(term):
    def wait_with(term: int) -> float:
        second = Peer(SECOND, Status(2, Role.CANDIDATE, term, log_term=TERM - 1))
        third = Peer(THIRD, Status(3, Role.FOLLOWER, TERM, log_term=TERM - 1))
        return only(DEPOSED, peers=(second, third)).after_s

    assert wait_with(term) == NEEDED_S
    assert wait_with(TERM) == ELECTION_PATIENCE_S


def test_a_candidate_does_not_wait_for_a_silent_server():
    candidate = replace(FOLLOWER, status=Status(1, Role.CANDIDATE, TERM))
    assert only(candidate, peers=(silent(SECOND, 2.0), peer(THIRD))).addresses == {SECOND}


# A server's return


@pytest.mark.parametrize(
    ("returned", "is_harmless"),
    [
        (refusing(THIRD), True),
        (peer(THIRD, Role.FOLLOWER, TERM - 1), True),
        (peer(THIRD, Role.LEADER, TERM - 1), False),
        (peer(THIRD, Role.CANDIDATE, TERM + 3), False),
    ],
)
def test_an_isolated_server_gets_time_to_correct_itself(returned: Peer, is_harmless: bool):
    readmit = only(LEADER, peers=(peer(SECOND), replace(returned, is_isolated=True)))
    assert (type(readmit), readmit.after_s == 0) == (actions.Readmit, is_harmless)


def test_a_deposed_leader_starts_only_without_the_records_that_the_zone_lacks():
    assert kinds(DEPOSED) == [actions.Wait]
    delete = only(DEPOSED, comparison=Comparison(103))
    assert (type(delete), delete.first) == (actions.DeleteRecords, 103)
    assert kinds(DEPOSED, comparison=Comparison(None)) == [actions.Start]


def test_a_server_that_an_election_needs_starts_with_its_whole_log():
    assert kinds(DEPOSED, peers=(refusing(SECOND), peer(THIRD, Role.CANDIDATE))) == [actions.Start]


def later(commit: int) -> Peer:
    """A candidate with records of the term after the deposed leader's."""
    return Peer(THIRD, Status(3, Role.CANDIDATE, TERM + 1, commit, log_term=TERM))


def test_without_a_leader_a_tail_is_deleted_only_if_the_zone_has_accepted_records_beyond_it():
    delete = only(DEPOSED, peers=(refusing(SECOND), later(commit=105)))
    assert (type(delete), delete.first) == (actions.DeleteRecords, 101)
    patient = only(DEPOSED, peers=(refusing(SECOND), later(commit=104)))
    hasty = only(DEPOSED, peers=(silent(SECOND, 2.0), later(commit=104)))
    assert type(patient) is type(hasty) is actions.Start
    assert patient.after_s > 3 * DEPOSED.election_s > hasty.after_s


def test_a_server_that_has_started_with_such_a_tail_is_killed_before_the_election():
    running = replace(DEPOSED, process=Process.RUNNING)
    assert kinds(running, peers=(refusing(SECOND), later(commit=105))) == [actions.Kill]
    assert kinds(running, peers=(refusing(SECOND), later(commit=104))) == []


def test_a_new_leader_is_not_killed_for_what_was_read_before_its_election():
    before = replace(FOLLOWER, log=replace(FOLLOWER.log, last_index=101, tail_term=TERM))
    ahead = Peer(THIRD, Status(3, Role.FOLLOWER, TERM + 1, commit=105, log_term=TERM + 1))
    assert only(before, peers=(refusing(SECOND), ahead)).after_s > FRESH_S


def test_a_term_is_lowered_only_if_no_other_server_has_the_vote():
    lower = only(STARTING, log=Log(TERM + 4, voted_for=1, last_applied=100, last_index=100))
    assert (type(lower), lower.term, lower.leader_id) == (actions.LowerTerm, TERM, 2)
    assert kinds(STARTING, log=Log(TERM + 4, voted_for=3, last_applied=100, last_index=100)) == [
        actions.Start
    ]


def test_a_start_waits_for_the_database_the_majority_and_free_space():
    assert kinds(STARTING, log=None, database_down_s=1.0) == [actions.Wait]
    assert kinds(STARTING, peers=(silent(SECOND, 2.0), silent(THIRD, 2.0))) == [actions.Wait]
    assert kinds(STARTING, free_mib=1) == [actions.Wait, actions.RaiseAlarm]


def test_a_driver_that_outlives_oned_does_not_delay_its_start():
    assert kinds(STARTING, process=Process.ENDED) == [actions.KillRemains, actions.Reload]
    assert kinds(STARTING, process=Process.ENDED, mode=Mode.RETIRED) == []


def test_a_zone_that_was_switched_off_starts():
    assert kinds(DEPOSED, peers=(refusing(SECOND), refusing(THIRD))) == [actions.Start]


@pytest.mark.parametrize(
    ("tail", "leaders", "conflict"),
    [
        ({5: 1, 6: 1}, {5: 1, 6: 1}, None),
        ({5: 1, 6: 1}, {5: 1, 6: 2}, 6),
        ({5: 1, 6: 1}, {5: 1}, 6),
        ({5: 1, 6: 1}, {}, 5),
        # The leader has purged them, so nothing is known.
        ({5: 1, 6: 1}, {900: 2, 901: 2}, None),
        # The leader has sent it meanwhile.
        ({5: 1, 6: 2}, {5: 1}, None),
    ],
)
def test_the_first_conflict(tail: dict, leaders: dict, conflict: int | None):
    assert find_conflict(tail, leaders, leaders_term=2) == conflict


# What only the leader has


def test_the_leader_gets_the_virtual_ip_and_then_its_services():
    bare = replace(LEADER, missing_services=SERVICES, running_services=())
    assert kinds(bare, has_any_address=False, has_all_addresses=False) == [actions.TakeAddresses]
    assert kinds(bare, log=replace(LEADER.log, tail_term=TERM - 1)) == []
    assert tuple(action.unit for action in decide(bare)) == SERVICES


@pytest.mark.parametrize(
    "seen",
    [FOLLOWER, replace(STARTING, mode=Mode.RETIRED, process=Process.NONE, log=None, peers=())],
    ids=["follower", "parked"],
)
def test_no_other_node_keeps_them(seen: Observation):
    found = kinds(seen, has_any_address=True, running_services=SERVICES)
    assert found == [actions.DropAddresses, actions.StopService, actions.StopService]


def test_a_planned_successor_keeps_its_services_ready():
    assert kinds(FOLLOWER, running_services=SERVICES, is_successor=True) == []


def test_disks_are_hidden_only_if_another_server_leads():
    assert kinds(FOLLOWER, may_have_led=True) == [actions.HideDisks]
    assert kinds(LEADER, may_have_led=True) == []
    assert kinds(FOLLOWER, may_have_led=True, peers=(peer(SECOND), peer(THIRD))) == []


# Any observation

TERMS = st.integers(TERM - 1, TERM + 1)
SECONDS = st.sampled_from([0.0, 2.0, 60.0])
STATUSES = st.none() | st.builds(
    Status, st.just(2), st.sampled_from(Role), TERMS, st.integers(11, 13), TERMS
)


def peers_at(*addresses: str) -> st.SearchStrategy:
    return st.tuples(
        *(
            st.builds(Peer, st.just(address), STATUSES, st.booleans(), SECONDS, st.booleans())
            for address in addresses
        )
    )


def observations(**fixed: st.SearchStrategy) -> st.SearchStrategy:
    flags = ("is_listening", "has_any_address", "has_all_addresses", "may_have_led", "has_yielded")
    fields = {
        "mode": st.just(Mode.MEMBER),
        "process": st.sampled_from(Process),
        "status": STATUSES,
        "log": st.none()
        | st.builds(
            Log,
            TERMS,
            st.integers(-1, 3),
            st.just(9),
            st.just(12),
            st.none() | TERMS,
            st.booleans(),
        ),
        "peers": peers_at(SECOND, THIRD),
        "comparison": st.sampled_from([None, Comparison(None), Comparison(10)]),
        "database_down_s": SECONDS,
        "idle_s": SECONDS,
        "leaderless_s": SECONDS,
        "free_mib": st.sampled_from([None, 0, 50_000]),
        "running_services": st.just(SERVICES),
        **dict.fromkeys(flags, st.booleans()),
    }
    return st.builds(replace, st.just(FOLLOWER), **(fields | fixed))


@given(observations(mode=st.just(Mode.HANDS_OFF)) | observations(server_id=st.just(-1)))
def test_a_planned_step_or_a_server_without_raft_is_never_hindered(seen: Observation):
    assert {*kinds(seen)} <= {actions.Start, actions.Readmit, actions.RaiseAlarm}


@given(observations(peers=peers_at() | peers_at(SECOND)))
def test_a_server_that_the_zone_cannot_do_without_is_never_stopped(seen: Observation):
    assert not {*kinds(seen)} & {actions.Kill, actions.StepDown, actions.Isolate}


@given(observations())
def test_the_log_is_changed_only_before_a_start_and_if_a_majority_has_gone_on(seen: Observation):
    if {*kinds(seen)} & {actions.DeleteRecords, actions.LowerTerm}:
        assert seen.process is Process.AT_GATE
        commits = [peer.status.commit for peer in seen.peers if peer.status is not None]
        assert seen.find_leader() is not None or max(commits) > seen.log.last_index
