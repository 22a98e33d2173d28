"""The supervisor on a node of the model: its observer, rules and schedule, with modelled senses."""

import math

from tests.raft.clock import Clock, Program, Thread
from tests.raft.network import Failure, Firewall, Verdict
from tests.raft.oned import BROADCAST_S, ELECTION_S, Answer, Oned, Replicate, Vote
from tests.raft.zone import Node

from onebaton.supervisor import actions, model
from onebaton.supervisor.api import CONNECT_S, PING_S, STATUS_S
from onebaton.supervisor.model import NO_TERM, Filter, Log, Mode, Presence, Process, Status
from onebaton.supervisor.raft_rules import is_unsettled
from onebaton.supervisor.rules import decide
from onebaton.supervisor.schedule import STANDSTILL_S, Schedule
from onebaton.supervisor.zone_observer import (
    CHALLENGED,
    HEARD,
    REJECTED,
    Readings,
    ServerReading,
    ZoneObserver,
)

#: A round takes this long here. That is longer than on a node, and stands for its watchers' delays.
ROUND_S = (0.3, 0.7)
_PRESENCES = {
    True: Presence.ANSWERS,
    Failure.REFUSED: Presence.REFUSES,
    Failure.UNANSWERED: Presence.HANGS,
    Failure.UNREACHABLE: Presence.UNREACHABLE,
}


class ModelFirewall(Firewall):
    """What ``firewall.py`` loads into the kernel. It outlasts a supervisor that is killed."""

    def __init__(self, clock: Clock) -> None:
        self.clock, self.filter, self._stands = clock, Filter(), False
        self.notes: dict[str, float] = {}
        self.closed_at = -math.inf
        self._asked: dict[Node, list[float]] = {}

    @property
    def is_closed(self) -> bool:
        return self.clock.now - self.closed_at < 1.0

    def lets_connect(self, peer: Node) -> bool:
        return peer.address not in self.filter.refused

    def note_call(self, call: Vote | Replicate) -> None:
        self._stands |= isinstance(call, Vote) and bool(self.filter.peers)
        self.has_led |= isinstance(call, Replicate) and bool(self.filter.peers)

    def judge_call(self, peer: Node, call: Vote | Replicate) -> Verdict:
        now, chosen = self.clock.now, self.filter
        if self.has_led:
            self.notes[CHALLENGED] = now
            return Verdict.RESET
        if isinstance(call, Vote):
            if self.is_closed:
                return Verdict.RESET
            is_following = now - self.notes.get(HEARD, -math.inf) < 2 * BROADCAST_S
            return self._ignore(peer) if is_following else Verdict.PASS
        is_doubtful = peer.address in chosen.distrusted and call.term != chosen.trusted_term
        if (call.record is None and is_doubtful) or self.is_closed:
            self.notes[REJECTED] = now
            return Verdict.RESET
        return Verdict.PASS

    def _ignore(self, candidate: Node) -> Verdict:
        now = self.clock.now
        self._asked[candidate] = times = [*self._asked.get(candidate, [])[-2:], now]
        return Verdict.RESET if len(times) == 3 and now - times[0] < 2 else Verdict.DROP

    def lets_answer_out(self, answer: Answer) -> bool:
        if answer.is_success and self.filter.peers:
            self.notes[HEARD], self._stands = self.clock.now, False
        return not (answer.is_success and self.is_closed)

    def lets_answer_in(self, peer: Node, answer: Answer) -> bool:
        if answer.is_success:
            self.notes[peer.address] = self.clock.now
            self.has_led, self._stands = self.has_led or self._stands, False
            return True
        # XML-RPC names the cause of a refusal, and gRPC only the term.
        if peer.zone.has_grpc:
            is_kept = self.has_led and answer.term != self.filter.term
        else:
            is_kept = answer.term == NO_TERM or (self.has_led and answer.is_outdated)
        if is_kept:
            self.notes[CHALLENGED] = self.clock.now
        return not is_kept


class ModelSupervisor:
    def __init__(self, node: Node) -> None:
        self.node, self.clock, self.program = node, node.clock, Program(node.clock)
        if not isinstance(node.firewall, ModelFirewall):
            node.firewall = ModelFirewall(node.clock)
        self.firewall, self.problem = node.firewall, ""
        self.readings = dict.fromkeys(node.zone.nodes, ServerReading())
        self._pinged: set[Node] = set()
        self.program.step(self._run())

    def _run(self) -> Thread:
        observer, schedule, last = ZoneObserver(), Schedule(), self.clock.now
        dice, is_asking, wants_own = self.node.zone.supervisors_dice, False, True
        while True:
            for target in self.readings:
                self._ask(target, wants_status=is_asking or (wants_own and target is self.node))
            if (now := self.clock.now) - last > STANDSTILL_S:
                schedule.restart_waits()
            last = now
            seen = observer.observe(self._read_node(), self._read_zone(), now)
            is_asking, wants_own = is_unsettled(seen), seen.status is None
            for action in schedule.choose(decide(seen), now):
                self.node.zone.note(f"server {self.node.id}: {action!r}")
                self._take(action)
            yield dice.uniform(*ROUND_S)

    # Senses

    def _ask(self, target: Node, *, wants_status: bool) -> None:
        node, reading, oned = self.node, self.readings[target], target.oned
        is_idle = (
            oned is not None
            and oned.is_listening
            and not (oned.freezes or oned.connections.is_full)
        )
        is_sure = is_idle and reading.presence is Presence.ANSWERS and self._reaches(target)
        if target not in self._pinged and not is_sure:
            self.program.step(self._ping(target))
        if wants_status and reading.waiting_since == math.inf and (oned or target is not node):
            self.program.step(self._read_status(target))

    def _reaches(self, target: Node) -> bool:
        node = self.node
        return target is node or (not node.filters and node.zone.network.reaches(node, target))

    def _call(self, target: Node, serve: object, deadline_s: float) -> Thread:
        if not self._reaches(target):
            yield CONNECT_S
            return Failure.UNREACHABLE
        return (yield from self.node.zone.network.call(self.node, target, serve, deadline_s))

    def _ping(self, target: Node) -> Thread:
        def answer(_oned: Oned) -> Thread:
            yield from ()
            return True

        self._pinged.add(target)
        presence = _PRESENCES[(yield from self._call(target, answer, PING_S))]
        self.readings[target] = self.readings[target]._replace(presence=presence)
        self._pinged.remove(target)

    def _read_status(self, target: Node) -> Thread:
        now, old = self.clock.now, self.readings[target]
        self.readings[target] = ServerReading(*old[:4], now)
        answer = Failure.REFUSED
        for deadline_s in STATUS_S:
            if target is not self.node and target.firewall.is_closed:
                break
            answer = yield from self._call(
                target, self.node.logged_in(Oned.answer_status), deadline_s
            )
            if answer is not Failure.UNANSWERED:
                break
        status = answer if isinstance(answer, Status) else None
        self.readings[target] = ServerReading(
            self.readings[target].presence, status, answer is Failure.DENIED, now
        )

    def _read_node(self) -> model.Node:
        node = self.node
        process = Process.AT_GATE if node.gate and not node.gate.is_set else Process.NONE
        return model.Node(
            Mode.MEMBER,
            node.address,
            node.id,
            max(ELECTION_S, node.election_s),
            BROADCAST_S,
            process if node.oned is None else Process.RUNNING,
            self.firewall.filter,
            is_loading=node.oned is not None
            and not (node.oned.is_listening or node.oned.is_stopping),
            holds_election=node.database.is_zone_locked,
            has_led=self.firewall.has_led,
            has_any_address=node.has_vip,
            has_all_addresses=node.has_vip,
            problem=self.problem,
        )

    def _read_zone(self) -> Readings:
        node, database, log = self.node, self.node.database, None
        if not (database.faults["down"] or database.faults["frozen"]):
            records, applied = database.log, database.last_applied
            tail_term = records[applied + 1].term if applied + 1 < len(records) else None
            log = Log(
                database.term,
                database.voted_for,
                applied,
                len(records) - 1,
                tail_term,
                last_term=records[-1].term,
            )
        peers = {peer.address: self.readings[peer] for peer in node.peers}
        return Readings(log, log is None, self.readings[node], peers, self.firewall.notes.copy())

    # Hands

    def _take(self, action: actions.Action) -> None:  # noqa: PLR0912 - one case for each action
        node = self.node
        match action:
            case actions.Kill():
                node.kill_oned()
            case actions.Start():
                node.gate.set()
            case actions.SetTerm(term, voted_for) if not node.database.faults["locked"]:
                node.database.term, node.database.voted_for = term, voted_for
            case actions.Postpone(term, leader_id):
                self._call_own(lambda oned: oned.hear(term, leader_id))
            case actions.HoldElection() if not node.database.faults["locked"]:
                node.database.is_zone_locked = True
            case actions.ReleaseElection():
                node.database.unlock_zone()
            case actions.BeginTerm():
                self._call_own(lambda oned: oned.answer_write(0))
            case actions.Reconnect(address):
                node.reset_connections(next(one for one in node.peers if one.address == address))
            case actions.SetFilter(wanted):
                self.firewall.filter = wanted
            case actions.Close():
                self.firewall.closed_at = self.clock.now
            case actions.EndProtection():
                self.firewall.has_led = False
            case actions.Report(problem):
                self.problem = problem
            case actions.TakeAddresses():
                node.take_vip()
            case actions.DropAddresses():
                node.has_vip = False

    def _call_own(self, method: object) -> None:
        node = self.node
        if node.oned is not None and node.oned.is_listening:
            node.accept(node.logged_in(method))
