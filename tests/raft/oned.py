"""One run of ``oned``: the Raft of ``RaftManager``, ``ReplicaThread``, ``LogDB`` and ``ZoneAPI``.

The model keeps their faults (docs/opennebula.md, "Raft's faults"), and leaves out the purge of the
log, changes of the server list, and federations.
"""

from typing import TYPE_CHECKING, NamedTuple

from tests.raft.clock import Program, Signal, Slots, Thread
from tests.raft.database import Record

from onebaton.supervisor.model import Role, Status

if TYPE_CHECKING:
    from tests.raft.zone import Node

ELECTION_S, BROADCAST_S, TICK_S, WARM_UP_S, STOP_S = 5.0, 0.5, 0.05, 15.0, 6.0
#: The vendor's settings. A node with a supervisor has no limit of SQL errors.
MAX_CONN, ERRORS_LIMIT = 15, 25


class Vote(NamedTuple):
    term: int
    candidate: int
    last_index: int
    last_term: int


class Replicate(NamedTuple):
    """Without a record, it is a heartbeat."""

    term: int
    leader: int
    commit: int = 0
    index: int = 0
    record: Record | None = None
    previous_term: int = 0


class Answer(NamedTuple):
    is_success: bool
    term: int
    is_outdated: bool = False


class Oned(Program):
    def __init__(self, node: "Node") -> None:
        super().__init__(node.clock)
        self.node, self.database, self.dice = node, node.database, node.zone.dice
        self.term, self.voted_for = self.database.term, self.database.voted_for
        self.role, self.leader, self.commit = Role.FOLLOWER, -1, 0
        self.peers = node.peers
        self.heard_at = self.clock.now + WARM_UP_S
        self.is_listening = self.is_reconciling = self.is_stopping = False
        self.log_mutex, self.connections, self.errors = Slots(), Slots(MAX_CONN), 0
        self.next: dict[Node, int] = {}
        #: The missing confirmations of each record that somebody waits for.
        self.requests: dict[int, tuple[int, Signal]] = {}
        self._wakers: dict[Node, Signal] = {}
        self._load_index()

    def _load_index(self) -> None:
        self.last_index, self.applied = len(self.database.log) - 1, self.database.last_applied
        self.last_term = self.database.log[-1].term

    def sql(self, *, is_write: bool = False) -> Thread:
        is_done = yield from self.database.run(is_write=is_write)
        self.errors = 0 if is_done else self.errors + 1
        if self.errors > ERRORS_LIMIT and self.node.zone.supervisor is None:
            self.terminate()
        return is_done

    def terminate(self) -> None:
        """SIGTERM. A candidate does not leave its loop, so it never exits."""

        def stop() -> Thread:
            yield 0.01
            self.is_listening = False
            while self.role is Role.CANDIDATE:
                yield 1.0
            if self.role is Role.LEADER:
                yield from self.follow(0)
            yield STOP_S
            self.node.kill_oned()

        if not self.is_stopping:
            self.is_stopping = True
            self.step(stop())

    # The log

    def _setup_index(self) -> Thread:
        yield from self.log_mutex.take()
        if (yield from self.sql()):
            self._load_index()
        self.log_mutex.release()

    def _read_last(self) -> Thread:
        yield from self.log_mutex.take()
        self.log_mutex.release()
        return self.last_index, self.last_term

    def _store_term(self) -> Thread:
        state = self.term, self.voted_for
        if (yield from self.sql(is_write=True)):
            self.database.term, self.database.voted_for = state

    def _insert(self, record: Record, index: int | None = None) -> Thread:
        """Returns its index, or ``None``. A follower's record replaces all from its index on."""
        yield from self.log_mutex.take()
        index = self.last_index + 1 if index is None else index
        log = self.database.log
        is_stored = (yield from self.sql(is_write=True)) and index <= len(log)
        if is_stored and index < len(log) and log[index].term == record.term:
            log[index] = record  # it was received twice
        elif is_stored:
            log[index:] = [record]
            self.last_index, self.last_term = index, record.term
        self.log_mutex.release()
        return index if is_stored else None

    def _apply(self, commit: int) -> Thread:
        """Apply the records up to that index, without asking which leader wrote them."""
        yield from self.log_mutex.take()
        log = self.database.log
        while self.applied < min(commit, len(log) - 1) and (yield from self.sql(is_write=True)):
            self.applied += 1
            log[self.applied].is_applied = True
            self.database.rows.add(log[self.applied].write)
        self.log_mutex.release()

    # Elections

    def run_timer(self) -> Thread:
        while not self.is_stopping:
            left_s = self.heard_at + self.node.election_s - self.clock.now
            if self.role is Role.FOLLOWER and left_s <= 0:
                self.role = Role.CANDIDATE
                yield from self._stand()
            else:
                wait_s = 0.0 if self.role is Role.LEADER else min(left_s, self.node.election_s)
                yield (wait_s or BROADCAST_S) + self.dice.random() * TICK_S

    def _stand(self) -> Thread:
        yield from self.database.await_zone()
        # A server that cannot read its zone counts no servers, and so needs no vote.
        peers = self.node.peers if (yield from self.sql()) else []
        while self.role is Role.CANDIDATE:
            self.peers, self.leader = peers, -1
            self.term, self.voted_for = (self.term + 1) % 2**32, self.node.id
            term, missing = self.term, (len(peers) + 1) // 2
            yield from self._store_term()
            last = yield from self._read_last()
            for peer in peers:
                answer = yield from self.node.call_raft(peer, Vote(self.term, self.node.id, *last))
                if answer is not None and not answer.is_success and answer.term > term:
                    yield from self.follow(answer.term)
                    return
                missing -= answer is not None and answer.is_success
                if missing == 0:
                    break
            if missing == 0:
                yield from self._lead()
            elif self.role is Role.CANDIDATE:
                self.voted_for = -1
                yield from self._store_term()
                yield self.dice.random() * self.node.election_s

    def _lead(self) -> Thread:
        yield from self._setup_index()
        if self.role is Role.CANDIDATE:
            self.begin_term()

    def begin_term(self) -> None:
        self.role, self.leader, self.commit = Role.LEADER, self.node.id, self.applied
        self.is_reconciling = self.applied < self.last_index
        first = self.last_index + (not self.is_reconciling)
        self.next = dict.fromkeys(self.peers, first)
        self._wakers = {peer: Signal() for peer in self.peers}
        self.node.note_leadership(is_leading=True)
        for peer in self.peers:
            self.step(self._send_heartbeats(peer, self.term))
            self.step(self._send_records(peer, self.term))
        if self.is_reconciling:
            self.step(self._reconcile(first))

    def _reconcile(self, index: int) -> Thread:
        """It counts copies of a record of an earlier term, which Raft forbids."""
        yield from self._await_majority(index)
        self.is_reconciling = False

    def follow(self, term: int) -> Thread:
        yield from self._setup_index()
        if self.role is Role.LEADER:
            self.node.note_leadership(is_leading=False)
            self.heard_at = self.clock.now - self.dice.random() * BROADCAST_S
        self.role, self.leader, self.commit = Role.FOLLOWER, -1, self.applied
        requests, self.requests = self.requests, {}
        for _, done in requests.values():
            done.set()
        if term > self.term:
            self.term, self.voted_for = term, -1
            yield from self._store_term()

    # The leader's threads

    def _leads_in(self, term: int) -> bool:
        return self.role is Role.LEADER and self.term == term

    def _send_heartbeats(self, peer: "Node", term: int) -> Thread:
        yield self.dice.random() * 0.05  # its thread starts, and connects
        while self._leads_in(term):
            due = self.clock.now + BROADCAST_S + self.dice.random() * TICK_S
            answer = yield from self.node.call_raft(peer, Replicate(term, self.leader, self.commit))
            if answer is not None and not answer.is_success and answer.term > term:
                yield from self.follow(answer.term)
            yield max(0.0, due - self.clock.now)

    def _send_records(self, peer: "Node", term: int) -> Thread:
        retry_s, log = 0.1, self.database.log
        while self._leads_in(term):
            if (index := self.next[peer]) > self.last_index:
                self._wakers[peer] = Signal()
                yield self._wakers[peer]
                continue
            answer = None
            if (yield from self.sql()) and self._leads_in(term):
                call = Replicate(
                    term, self.leader, self.commit, index, log[index], log[index - 1].term
                )
                answer = yield from self.node.call_raft(peer, call)
            if answer is None:
                retry_s = min(3.2, 2 * retry_s)
                self._wakers[peer] = Signal()
                self.clock.after(retry_s, self._wakers[peer].set)
                yield self._wakers[peer]
                continue
            retry_s = 0.1
            if answer.is_success:
                yield from self._read_last()
                self._confirm(peer, index, term)
            elif answer.term > term:
                yield from self.follow(answer.term)
            else:
                self.next[peer] = max(1, index - 1)

    def _confirm(self, peer: "Node", index: int, term: int) -> None:
        if not self._leads_in(term):
            return
        self.next[peer] = index + 1
        if index in self.requests:
            missing, done = self.requests.pop(index)
            if missing == 1:
                self.commit = index
                done.set()
            else:
                self.requests[index] = missing - 1, done

    def _await_majority(self, index: int) -> Thread:
        """Returns whether it has got one."""
        if self.role is not Role.LEADER:
            return False
        missing = (len(self.peers) + 1) // 2 - sum(index < one for one in self.next.values())
        for waker in self._wakers.values():
            waker.set()
        if missing > 0:
            self.requests[index] = missing, (done := Signal())
            yield done
        else:
            self.commit = index
        if self.role is not Role.LEADER:
            return False
        yield from self._apply(index)
        return True

    # The API. Each method is called after a successful login.

    def answer_vote(self, call: Vote) -> Thread:
        term = self.term
        last_index, last_term = yield from self._read_last()
        if call.term > term:
            yield from self.follow(call.term)
        is_outdated = call.term < term or (last_term, last_index) > (
            call.last_term,
            call.last_index,
        )
        if is_outdated or self.voted_for not in (-1, call.candidate):
            return Answer(False, term)
        self.voted_for = call.candidate
        yield from self._store_term()
        return Answer(True, term)

    def hear(self, term: int, leader: int) -> Thread:
        """The beginning of ``one.zone.replicate``, and all that an empty record does."""
        if term < self.term:
            return False
        if term > self.term or self.role is Role.CANDIDATE:
            yield from self.follow(term)
        self.leader, self.heard_at = leader, self.clock.now
        return True

    def answer_replicate(self, call: Replicate) -> Thread:
        term, log, record = self.term, self.database.log, call.record
        if not (yield from self.hear(call.term, call.leader)):
            return Answer(False, term, is_outdated=True)
        if record is None:
            index, _ = yield from self._read_last()  # without comparing the logs
        else:
            index = call.index
            is_read = yield from self.sql()
            if not is_read or index > len(log) or log[index - 1].term != call.previous_term:
                return Answer(False, term)
            if index < len(log) and log[index].term == record.term:
                return Answer(True, term)
            if (yield from self._insert(Record(record.term, record.write), index)) is None:
                return Answer(False, term)
        if call.commit > self.commit:
            self.commit = min(index, call.commit)
        yield from self._apply(self.commit)
        return Answer(True, term)

    def answer_status(self) -> Thread:
        yield from self.database.await_zone()  # for the caller's permissions
        last_index, last_term = yield from self._read_last()
        return Status(self.node.id, self.role, self.term, last_index, last_term)

    def answer_write(self, write: int) -> Thread:
        """Returns whether it is acknowledged. As in ``rename``, a failed update still is."""
        if self.role is Role.FOLLOWER and self.leader >= 0:
            return (yield from self.node.forward(self.node.zone.nodes[self.leader], write))
        if self.role is not Role.LEADER or self.is_reconciling or not (yield from self.sql()):
            return False
        yield 0.002
        if self.role is not Role.LEADER:
            self.node.note_failed_update(write, "it has stepped down")
        elif (index := (yield from self._insert(Record(self.term, write)))) is None:
            self.node.note_failed_update(write, "its database has failed")
        elif not (yield from self._await_majority(index)):
            self.node.note_failed_update(write, "it has stepped down")
        return True
