"""Decides what the supervisor does. ``decide`` is a pure function of one observation.

OpenNebula's Raft loses writes in two ways (docs/opennebula.md, "A leader that is cut off"):

1. A leader that steps down acknowledges the writes that were waiting for a majority.
2. A follower applies its own records that the zone has never accepted, and skips the real ones.

Both happen when a server meets the zone again after an absence. So these hold:

- A server that has lost contact is killed before the others elect a leader.
- The others isolate an absent server, until it can neither depose a leader nor be deposed.
- Before ``oned`` starts, it gets rid of the records and the term that the zone does not have.

Whatever is unknown leads to no action.
"""

from collections.abc import Iterator

from onebaton.supervisor import actions
from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import (
    FRESH_S,
    NO_TERM,
    Log,
    Mode,
    Observation,
    Peer,
    Process,
    Role,
    Status,
)

#: As parts of the election timeout: a peer is isolated, and a server kills its own ``oned``.
ABSENT, CUT_OFF = 0.6, 0.8
#: Raft's hooks get this long to move the virtual IP and the services themselves.
HOOK_S = 2.0
#: An isolated server that has returned gets this long to correct itself. It may lack a supervisor.
GRACE_S = 10.0
#: With a tail, a start waits this long for the others' election; if they need it, only briefly.
ELECTION_PATIENCE_S, NEEDED_S = 20.0, 3.0
#: The drivers get this long to end after ``oned``.
REMAINS_S = 5.0
#: A start waits this long for the node to hide its disks.
HIDING_S = 60.0
#: A server that has skipped a record asks for no votes for this many election timeouts.
HANDICAP = 2.5
#: Of free space for the database: an alarm; ``oned`` is stopped; it may start again.
ALARM_MIB, FULL_MIB, ROOM_MIB = 1024, 16, 32


def decide(seen: Observation) -> list[Action]:
    """The actions, in their order."""
    has_raft = seen.server_id >= 0 and seen.role is not Role.SOLO
    is_member = seen.mode is Mode.MEMBER and has_raft
    decided: list[Action] = []
    if is_member and seen.process in (Process.RUNNING, Process.SUSPENDED):
        decided += _stop_harm(seen)
    decided += _guard_calls(seen) if is_member else _allow_calls(seen)
    if is_member:
        decided += _hide_disks(seen)
    if seen.process is Process.AT_GATE:
        decided += _prepare_start(seen) if is_member else [actions.Start(reason="it is asked to")]
    if is_member and seen.process is Process.ENDED:
        # systemd would wait 90 s for a driver that hangs. With version 1 of control groups, it does
        # so in a container even if none is left.
        decided.append(actions.KillRemains(reason="oned has ended", after_s=REMAINS_S))
        decided.append(actions.Reload(reason="it has not noticed the end of oned", after_s=1.0))
    if is_member or seen.mode is Mode.RETIRED:
        decided += _follow_role(seen)
    if seen.free_mib is not None and seen.free_mib < ALARM_MIB:
        decided.append(actions.RaiseAlarm(reason="the database's file system is nearly full"))
    return decided


# A running server


def _stop_harm(seen: Observation) -> Iterator[Action]:
    """Stop a harmful ``oned``, if the zone can go on without this server.

    systemd starts it again.
    """
    if not seen.can_be_outvoted:
        return
    cut_off_s = CUT_OFF * seen.election_s
    if seen.process is Process.SUSPENDED:
        yield actions.Kill(reason="it is suspended", after_s=ABSENT * seen.election_s)
    if seen.database_down_s >= cut_off_s:
        yield actions.Kill(reason="MariaDB does not answer")
    if _count_present(seen, cut_off_s) < seen.majority:
        yield actions.Kill(reason="it is cut off from the majority")
    answering = [peer for peer in seen.peers if peer.status is not None]
    if _is_full(seen, FULL_MIB) and len(answering) >= seen.majority:
        # One after another: if all disks are full, the later servers are needed, and stay.
        turn = sum(peer.address < seen.address for peer in seen.peers)
        yield actions.Kill(reason="the database's file system is full", after_s=turn)
    if seen.log is None:
        return
    # A leader without a quorum soon answers no call.
    if seen.role is Role.LEADER or (seen.role is None and seen.has_any_address):
        yield from _stop_leader(seen, seen.log)
    elif (leader := seen.find_leader(without=seen.address)) is not None:
        if _has_outbid(seen, seen.log, leader[1].term):
            yield actions.Kill(reason="it would depose the leader", after_s=FRESH_S)
        if seen.comparison is not None and seen.comparison.conflict is not None:
            yield actions.Kill(reason="it is starting with records that the zone does not have")
    elif _is_overtaken(seen, seen.log) and Role.LEADER not in seen.roles:
        # Right after an election, its log and its role can be older than the others' answers.
        yield actions.Kill(reason="it would apply outdated records", after_s=2 * FRESH_S)


def _stop_leader(seen: Observation, log: Log) -> Iterator[Action]:
    statuses = [peer.status for peer in seen.peers if peer.status is not None]
    loyal = [status for status in statuses if status.term <= log.term]
    unknown = sum(peer.is_denying for peer in seen.peers)
    if any(status.role is Role.LEADER and status.term > log.term for status in statuses):
        yield actions.Kill(reason="another server leads")
    elif 1 + len(loyal) + unknown < seen.majority and seen.idle_s >= FRESH_S:
        wait_s = CUT_OFF * seen.election_s - FRESH_S
        yield actions.Kill(reason="it leads without a quorum", after_s=wait_s)
    elif log.has_skipped and not seen.has_yielded and len(loyal) == len(seen.peers):
        yield actions.StepDown(reason="it has skipped a log record", after_s=GRACE_S)


def _count_present(seen: Observation, within_s: float) -> int:
    return 1 + sum(peer.absent_s < within_s for peer in seen.peers)


def _is_full(seen: Observation, least_mib: int) -> bool:
    return seen.free_mib is not None and seen.free_mib < least_mib


def _has_outbid(seen: Observation, log: Log, leaders_term: int) -> bool:
    """Whether only its own candidacy has raised its term. No other server counts on that vote."""
    return log.term > leaders_term and log.voted_for in (-1, seen.server_id)


def _list_later(seen: Observation, log: Log) -> list[Status]:
    """The other servers that have a record of a later term than the tail's."""
    others = (peer.status for peer in seen.peers if peer.status is not None)
    return [one for one in others if log.tail_term is not None and one.log_term > log.tail_term]


def _is_overtaken(seen: Observation, log: Log) -> bool:
    """Whether the zone has accepted a record beyond the tail.

    A majority without this server then has that record, and all before it. So the tail is not
    needed, whatever it holds.
    """
    return any(status.commit > log.last_index for status in _list_later(seen, log))


# A start


def _prepare_start(seen: Observation) -> Iterator[Action]:
    log, leader = seen.log, seen.find_leader()
    if log is None and seen.database_down_s > 0:
        yield actions.Wait(reason="MariaDB does not answer")
    elif log is None:
        yield actions.Start(reason="its log cannot be read", after_s=NEEDED_S)
    elif not seen.can_be_outvoted:
        yield actions.Start(reason="the zone cannot do without it")
    elif 1 + sum(not peer.is_silent for peer in seen.peers) < seen.majority:
        yield actions.Wait(reason="it is cut off from the majority")
    elif leader is not None:
        yield from _prepare_follower(seen, log, leader[0])
    else:
        yield _prepare_voter(seen, log)


def _prepare_voter(seen: Observation, log: Log) -> Action:
    """Without a leader, there is no log to compare the tail with."""
    if log.tail_term is None:
        return actions.Start(reason="no server leads", after_s=FRESH_S)
    if _is_overtaken(seen, log):
        return actions.DeleteRecords(log.last_applied + 1, reason="the zone has later records")
    # A server with an invalid term waits to learn the right one, perhaps from this server.
    voters = [one for one in seen.statuses.values() if one.log_term <= one.term < NO_TERM]
    could_vote = sum(not peer.is_silent for peer in seen.peers) >= seen.majority
    if len(voters) >= seen.majority or (could_vote and _list_later(seen, log)):
        return actions.Start(reason="the others elect no leader", after_s=ELECTION_PATIENCE_S)
    # The tail may have acknowledged writes, which only this server and a lost one have.
    return actions.Start(reason="an election needs it, with its whole log", after_s=NEEDED_S)


def _prepare_follower(seen: Observation, log: Log, address: str) -> Iterator[Action]:
    leader, comparison = seen.statuses[address], seen.comparison
    is_doubtful = log.tail_term is not None and log.tail_term < leader.term
    if _is_full(seen, ROOM_MIB):
        yield actions.Wait(reason="the database's file system is full")
    elif is_doubtful and comparison is None:
        yield actions.Wait(reason=f"its log has not been compared with that of {address}")
    elif comparison is not None and comparison.conflict is not None:
        reason = f"the leader {address} does not have them"
        yield actions.DeleteRecords(comparison.conflict, reason=reason)
    elif _has_outbid(seen, log, leader.term):
        yield actions.LowerTerm(leader.term, leader.server_id, reason=f"{address} leads in it")
    else:
        # It could be elected before its disks are hidden.
        wait_s = HIDING_S if seen.is_hiding else FRESH_S if seen.may_have_led else 0.0
        yield actions.Start(reason=f"it can follow {address}", after_s=wait_s)


def find_conflict(tail: dict[int, int], leaders: dict[int, int], leaders_term: int) -> int | None:
    """The first record of the tail that the leader's log replaces, or lacks at its end.

    :param tail: the term of each record, by index.
    :param leaders: the same for as many of the leader's records, from the tail's first index on.
    """
    for index, term in sorted(tail.items()):
        is_purged = index not in leaders and any(later > index for later in leaders)
        if is_purged or term >= leaders_term:
            return None
        if leaders.get(index) != term:
            return index
    return None


# Raft's calls


def _guard_calls(seen: Observation) -> Iterator[Action]:
    for peer in seen.peers:
        is_absent = seen.can_be_outvoted and peer.absent_s >= ABSENT * seen.election_s
        if is_absent and not peer.is_isolated:
            yield actions.Isolate(peer.address, reason="it does not answer")
        elif peer.is_isolated and not is_absent:
            if _is_harmless(seen, peer):
                yield actions.Readmit(peer.address, reason="it is back")
            else:
                reason = "it is back, and has not corrected itself"
                yield actions.Readmit(peer.address, reason=reason, after_s=GRACE_S)
    refused, reason = _choose_refused(seen)
    if refused != seen.refused:
        yield actions.RefuseCalls(refused, reason=reason)
    if seen.log is not None:
        yield from _guard_term(seen, seen.log)


def _guard_term(seen: Observation, log: Log) -> Iterator[Action]:
    """Each caller would take the invalid term too, and the zone's terms would begin again at 0.

    This server learns the right one when it asks another for its vote.
    """
    leader = seen.find_leader()
    is_leaders = leader is not None and leader[1].term == log.term
    if log.term == NO_TERM and not seen.is_closed:
        yield actions.Close(reason="this server has taken a failed login for term -1")
    elif seen.is_closed and (log.last_term < log.term < NO_TERM or is_leaders):
        yield actions.Open(reason="this server has a valid term")


def _is_harmless(seen: Observation, peer: Peer) -> bool:
    if peer.status is None or seen.log is None:
        return peer.is_refusing
    if peer.status.term < seen.log.term:
        return peer.status.role is not Role.LEADER
    leader = seen.find_leader(without=peer.address)
    return leader is None or peer.status.term <= leader[1].term


def _choose_refused(seen: Observation) -> tuple[frozenset[str], str]:
    has_skipped = seen.log is not None and seen.log.has_skipped and not seen.is_successor
    is_election = 0 < seen.leaderless_s < HANDICAP * seen.election_s
    if has_skipped and is_election and seen.can_be_outvoted and seen.role is not Role.LEADER:
        everyone = frozenset(peer.address for peer in seen.peers)
        return everyone, "it has skipped a log record, so another server should win the election"
    # A candidate asks one server after another, and waits seconds for a silent one. Meanwhile the
    # other survivor reaches a higher term, and the two can outbid each other for minutes.
    silent = frozenset(p.address for p in seen.peers if p.is_silent and not p.is_isolated)
    if seen.role is Role.CANDIDATE and silent:
        return silent, "an election would wait for the answer"
    return frozenset(), "no election needs that"


def _allow_calls(seen: Observation) -> Iterator[Action]:
    reason = "this server is not supervised now"
    yield from (actions.Readmit(p.address, reason=reason) for p in seen.peers if p.is_isolated)
    if seen.refused:
        yield actions.RefuseCalls(frozenset(), reason=reason)
    if seen.is_closed:
        yield actions.Open(reason=reason)


# What only the leader has


def _follow_role(seen: Observation) -> Iterator[Action]:
    is_down = seen.process not in (Process.RUNNING, Process.SUSPENDED) and not seen.is_listening
    if is_down:
        yield from _give_up(seen, "oned does not run", 0.0)
    elif seen.mode is not Mode.MEMBER:
        return  # a planned step is stopping it
    elif seen.role in (Role.FOLLOWER, Role.CANDIDATE):
        yield from _give_up(seen, "this server does not lead", HOOK_S)
    elif (leader := seen.find_leader()) is not None and leader[0] == seen.address:
        yield from _serve(seen, leader[1].term)


def _give_up(seen: Observation, reason: str, after_s: float) -> Iterator[Action]:
    if seen.has_any_address:
        yield actions.DropAddresses(reason=reason, after_s=after_s)
    for unit in () if seen.is_successor else seen.running_services:
        yield actions.StopService(unit, reason=reason, after_s=after_s)


def _serve(seen: Observation, term: int) -> Iterator[Action]:
    if not seen.has_all_addresses:
        yield actions.TakeAddresses(reason="this server leads", after_s=HOOK_S / 2)
        return
    if returned := [peer.address for peer in seen.peers if peer.has_returned]:
        yield actions.Announce(reason=f"{', '.join(returned)} may have had it")
    # OneFlow resumes its services only at its start, so the inherited log has to be applied.
    if seen.log is not None and seen.log.tail_term in (None, term) and not seen.is_successor:
        for unit in seen.missing_services:
            yield actions.StartService(unit, reason="this server leads")


def _hide_disks(seen: Observation) -> Iterator[Action]:
    """Users can change the disks on the other leader. No VM may boot these after a failover."""
    leader = seen.find_leader()
    has_other_leader = leader is not None and leader[0] != seen.address
    if seen.may_have_led and has_other_leader and not (seen.has_any_address or seen.is_hiding):
        yield actions.HideDisks(reason="another server leads")
