"""Keeps every acknowledged write, in spite of docs/opennebula.md, "Raft's faults".

The packet filter holds three invariants by itself, however late the supervisor is:

1. **A leader never steps down alive,** because it would acknowledge its waiting writes. Nothing
   that names another term reaches it.
2. **A follower that hears its leader ignores candidates.**
3. **No heartbeat confirms a tail that its sender may lack.** Records always pass, because they
   carry their predecessor's term. So Raft corrects the tail, and the supervisor deletes nothing.

These rules give the filter its parameters, and end the states in which it leaves a server:

- A leader is killed where it would have stepped down, once it has lost its quorum too.
- A server that has outbid a living leader is restarted in the leader's term.
- A follower does not stand for election while it is only slow, rejects heartbeats, or has a rival.
- No server stands before a leader has had the time to call it.

A quorum is judged by the answers to Raft's own calls. No server is killed for a silence alone.
"""

from collections.abc import Iterator

from onebaton.supervisor import actions
from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import (
    FRESH_S,
    NO_TERM,
    Filter,
    Log,
    Observation,
    Peer,
    Presence,
    Process,
    Role,
    Status,
)

#: After these parts of the election timeout, an election is near, and a leader's quorum is lost.
ELECTION_NEAR, QUORUM_LOST = 0.5, 0.8
#: MariaDB gets this long to answer, also after a crash. The statements of ``oned`` wait meanwhile.
HUNG_S = 30.0
#: No round of vote requests takes this long.
ROUND_S = 60.0
#: A server that has outbid the leader gets this long to correct itself.
OUTBID_S = 120.0
#: A start waits this long for the others' answers, and for the node to hide its disks.
ASKING_S, HIDING_S = 1.5, 60.0
#: A start is held after it has loaded drivers for so long. No election begins within 15 s.
LOADING_S = 5.0
#: A server that has skipped a record leads this long before it yields.
YIELD_S = 10.0
#: It asks for no votes until this many election timeouts have passed.
HANDICAP = 3.5
#: A zone that has lost its term continues this far above all terms that are left.
TERM_GAP = 1000
#: Of free space for the database: ``oned`` is stopped, and it may start again.
FULL_MIB, ROOM_MIB = 16, 32


def is_unsettled(seen: Observation) -> bool:
    """Whether the rules need the servers' status. Each such call adds two lines to ``oned.log``."""
    node = seen.node
    if not seen.peers or node.process is not Process.RUNNING:
        return node.process is Process.AT_GATE
    if _is_full(seen, FULL_MIB):
        return True
    if seen.leads:
        answering = (peer for peer in seen.peers if peer.presence is Presence.ANSWERS)
        longest_s = max([seen.no_quorum_s, *(peer.unconfirmed_s for peer in answering)])
        return longest_s >= ELECTION_NEAR * node.election_s
    is_stalled = seen.stalled_s >= 1.5 * node.heartbeat_s
    return seen.unheard_s >= seen.quiet_s or is_stalled or node.may_have_led


# The filter's parameters


def choose_filter(seen: Observation, present: Filter) -> Filter:
    log, peers = seen.log, frozenset(peer.address for peer in seen.peers)
    if log is None:
        return present
    # A server that has not voted for itself can lead in the next term at the earliest.
    has_stood = log.voted_for == seen.node.server_id or seen.role is Role.LEADER
    term = seen.term if has_stood else seen.term + 1
    if seen.role is Role.LEADER:
        return Filter(peers, term)
    distrusted = frozenset(peer.address for peer in seen.peers if _may_lack_tail(seen, log, peer))
    trusted_term = log.last_term if distrusted else 0
    return Filter(peers, term, distrusted, trusted_term, _list_refused(seen, log))


def _may_lack_tail(seen: Observation, log: Log, peer: Peer) -> bool:
    status = peer.status
    if status and status.last_term == log.last_term and status.last_index >= log.last_index:
        return False
    # A leader with a quorum confirms each record with its next heartbeat.
    is_stalled = seen.stalled_s >= 3 * seen.node.heartbeat_s
    # From five servers on, a leader can be elected without its predecessor and without this server.
    # The predecessor's record can then arrive just before a heartbeat, for instance after a freeze.
    return is_stalled or len(seen.peers) > seen.majority


def _list_refused(seen: Observation, log: Log) -> frozenset[str]:
    timeouts = seen.unheard_s / seen.node.election_s
    if timeouts < ELECTION_NEAR:
        return frozenset()
    has_rivals = seen.can_be_outvoted and not seen.node.is_successor
    if log.has_skipped and has_rivals and timeouts < HANDICAP:
        return frozenset(peer.address for peer in seen.peers)
    # A candidate asks one server after another, and waits seconds for a silent one. Meanwhile the
    # other survivor reaches a higher term, and the two can outbid each other for minutes.
    silent = frozenset(peer.address for peer in seen.peers if peer.presence.is_silent)
    return silent if 1 + len(seen.peers) - len(silent) >= seen.majority else frozenset()


# A running server


def tend_server(seen: Observation) -> Iterator[Action]:
    """systemd starts a killed ``oned`` again."""
    if not seen.peers:
        return
    yield from _tend_leader(seen) if seen.leads else _tend_follower(seen)
    # A follower that was just seeded has a low term too, until its leader calls it.
    is_standing = seen.role in (Role.CANDIDATE, Role.LEADER)
    if seen.term == NO_TERM or (is_standing and seen.log and seen.term < seen.log.last_term):
        yield actions.Kill(reason="it has taken a failed login for term -1")
    if not seen.can_be_outvoted:
        return
    if seen.is_database_down:
        yield actions.Kill(reason="MariaDB does not answer", after_s=HUNG_S)
    if _is_full(seen, FULL_MIB) and len(seen.statuses) >= seen.majority:
        # One after another: if all disks are full, the later servers are needed, and stay.
        turn = sum(peer.address < seen.node.address for peer in seen.peers)
        yield actions.Kill(reason="the database's file system is full", after_s=2 * turn)


def _tend_leader(seen: Observation) -> Iterator[Action]:
    log, no_quorum_s, election_s = seen.log, seen.no_quorum_s, seen.node.election_s
    is_outbid = log is not None and any(status.term > seen.term for status in seen.statuses)
    is_challenged = is_outbid or seen.unchallenged_s < no_quorum_s - seen.quiet_s
    if is_challenged and no_quorum_s >= QUORUM_LOST * election_s:
        # The filter also notes the late answers of a follower that is about to confirm again.
        reason = "it has lost its quorum, and the others no longer follow it"
        yield actions.Kill(reason=reason, after_s=0.0 if is_outbid else 2 * FRESH_S)
    elif is_outbid:
        # Only an election lets a server without a working supervisor follow again.
        yield actions.Kill(reason="a server has stayed in a later term", after_s=OUTBID_S)
    for peer in seen.peers:
        # A call by gRPC has no deadline, so it waits forever for an answer that was lost.
        could_follow = peer.status is not None and peer.status.term <= seen.term
        if could_follow and peer.unconfirmed_s >= election_s:
            reason = "it runs, but confirms nothing"
            yield actions.Reconnect(peer.address, reason=reason, after_s=FRESH_S)
    if log is None or seen.role is not Role.LEADER:
        return
    if log.last_term < seen.term < NO_TERM:
        # Until then, the inherited records can still be replaced, and the followers' tails remain.
        yield actions.BeginTerm(reason="the log has no record of this term")
    is_followed = all(peer.unconfirmed_s < seen.quiet_s for peer in seen.peers)
    if log.has_skipped and not seen.node.has_yielded and is_followed and seen.can_be_outvoted:
        yield actions.StepDown(reason="it has skipped a log record", after_s=YIELD_S)


def _tend_follower(seen: Observation) -> Iterator[Action]:
    is_election_near = seen.unheard_s >= ELECTION_NEAR * seen.node.election_s
    if (leader := seen.find_leader()) is not None and leader.term < seen.term:
        yield actions.Kill(reason="it has outbid a leader that has a quorum", after_s=FRESH_S)
    elif seen.is_blocked and is_election_near:
        # Calls that wait together are answered in no order: it could accept a record, and vote for
        # a candidate that lacks it. Each of them would also keep one of oned's few connections.
        yield actions.Close(reason="it waits for its database")
        if not seen.is_warming_up:
            yield actions.Postpone(seen.term, -1, reason="it waits for its database")
    elif seen.is_rejecting and seen.unheard_s >= seen.quiet_s:
        leaders = (one.server_id for one in seen.statuses if one.role is Role.LEADER)
        reason = "the leader has yet to correct its log"
        yield actions.Postpone(seen.term, next(leaders, -1), reason=reason)
    elif is_election_near and seen.has_heard and (first := _find_rival(seen)) is not None:
        # All timers would expire together, and the loser would outbid the winner.
        yield actions.Postpone(seen.term, -1, reason=f"server {first} stands first")


def _find_rival(seen: Observation) -> int | None:
    """Just before the first election: another follower with a longer log, or else a lower id."""
    has_leader = any(one.role is Role.LEADER for one in seen.statuses)
    if seen.log is None or has_leader or seen.unheard_s >= QUORUM_LOST * seen.node.election_s:
        return None
    own = seen.log.last_term, seen.log.last_index, -seen.node.server_id
    ranks = [
        (one.last_term, one.last_index, -one.server_id)
        for one in seen.statuses
        if (one.role, one.term) == (Role.FOLLOWER, seen.term)
    ]
    first = max([own, *ranks])
    return None if first == own else -first[2]


def _is_full(seen: Observation, least_mib: int) -> bool:
    return seen.node.free_mib is not None and seen.node.free_mib < least_mib


def _has_invalid_term(state: Log | Status) -> bool:
    return not state.last_term <= state.term < NO_TERM


# A start


def prepare_start(seen: Observation) -> Action:
    log, leader = seen.log, seen.find_leader()
    if seen.is_database_down:
        return actions.Wait(reason="MariaDB does not answer")
    if log is None:
        return actions.Start(reason="its log cannot be read", after_s=2 * ASKING_S)
    if leader is not None and not _has_invalid_term(leader):
        return _prepare_follower(seen, log, leader)
    if _has_invalid_term(log):
        terms = [log.last_term, *(one.term for one in seen.statuses if not _has_invalid_term(one))]
        reason = "it has taken a failed login for term -1"
        return actions.SetTerm(max(terms) + TERM_GAP, -1, reason=reason, after_s=ASKING_S)
    return actions.Start(reason="no server leads without it", after_s=ASKING_S)


def _prepare_follower(seen: Observation, log: Log, leader: Status) -> Action:
    node, reason = seen.node, f"server {leader.server_id} leads"
    if _is_full(seen, ROOM_MIB):
        return actions.Wait(reason="the database's file system is full")
    if log.last_term > leader.term:
        # It would win the next election, and replace the zone's records by these.
        return actions.Wait(reason="it has records that no election explains; replace this node")
    if log.term > leader.term:
        wait_s = 0.0 if _are_votes_void(seen) else ROUND_S
        return actions.SetTerm(leader.term, leader.server_id, reason=reason, after_s=wait_s)
    # It could be elected before its disks are hidden.
    wait_s = HIDING_S if node.is_hiding else ASKING_S if node.may_have_led else 0.0
    return actions.Start(reason=reason, after_s=wait_s)


def _are_votes_void(seen: Observation) -> bool:
    """Whether no candidate can still count a vote that this server has given in a later term."""
    return all(
        peer.presence is Presence.REFUSES
        or (peer.status is not None and peer.status.role is not Role.CANDIDATE)
        for peer in seen.peers
    )


def hold_election(seen: Observation) -> Iterator[Action]:
    """The election timer runs before the API opens, so a slow start would outbid the leader."""
    node = seen.node
    is_starting = seen.is_member and node.process is Process.RUNNING and not seen.has_heard
    if not node.holds_election:
        # If the lock itself has broken a start, the next one has to succeed without it.
        may_hold = seen.log and seen.peers and not seen.has_ended_held
        if is_starting and node.is_loading and not seen.is_listening and may_hold:
            yield actions.HoldElection(reason="its API is not open yet", after_s=LOADING_S)
    elif not is_starting or seen.unheard_s >= node.election_s:
        yield actions.ReleaseElection(reason="its start is over")
    elif not (node.is_loading or seen.is_listening):
        yield actions.ReleaseElection(reason="it is being stopped", after_s=FRESH_S)
