"""The supervisor on a node of the model: its real rules and schedule, with modelled senses."""

from dataclasses import replace

from tests.raft.clock import Program, Thread
from tests.raft.network import Failure, Firewall, Verdict
from tests.raft.oned import Oned
from tests.raft.zone import Node

from onebaton.supervisor import actions
from onebaton.supervisor.model import (
    FRESH_S,
    Comparison,
    Log,
    Mode,
    Observation,
    Peer,
    Process,
    Status,
)
from onebaton.supervisor.rules import decide, find_conflict
from onebaton.supervisor.schedule import Schedule


class ModelFirewall(Firewall):
    def __init__(self) -> None:
        self.isolated, self.refused, self.is_closed = set(), frozenset(), False
        self.packets: dict[str, float] = {}

    def lets_connect(self, peer):
        return peer.address not in self.isolated and peer.address not in self.refused

    def judge_call(self, peer, call):
        self.packets[peer.address] = peer.clock.now
        is_rejected = call is not None and (self.is_closed or peer.address in self.isolated)
        return Verdict.RESET if is_rejected else Verdict.PASS

    def lets_answer_in(self, peer, _answer):
        return peer.address not in self.isolated


class ModelSupervisor:
    def __init__(self, node: Node) -> None:
        self.node, self.clock, self.program = node, node.clock, Program(node.clock)
        node.firewall = self.firewall = ModelFirewall()
        self.awake = self.applied_at = self.leader_at = self.database_at = self.clock.now
        self.answers = dict.fromkeys(node.zone.nodes, (self.clock.now, None))
        self.log = self.previous = None
        for target in node.zone.nodes:
            self.program.step(self._watch(target))
        self.program.step(self._run())

    def _watch(self, target: Node) -> Thread:
        node = self.node
        while True:
            answer = Failure.UNREACHABLE
            if target is node or not node.filters:
                serve = node.logged_in(Oned.answer_status)
                answer = yield from node.zone.network.call(
                    node, target, serve, 5.0 if node.zone.network.reaches(node, target) else 0.9
                )
            if answer not in (Failure.UNREACHABLE, Failure.UNANSWERED):
                self.answers[target] = self.clock.now, answer
            yield 0.5

    def _read_log(self) -> Log | None:
        database = self.node.database
        if database.faults["down"] or database.faults["frozen"]:
            return None
        log, applied = database.log, database.last_applied
        self.database_at = self.clock.now
        tail_term = log[applied + 1].term if applied + 1 < len(log) else None
        return Log(
            database.term, database.voted_for, applied, len(log) - 1, tail_term, False, log[-1].term
        )

    def _observe(self) -> Observation:
        node, now, log = self.node, self.clock.now, self._read_log()
        if log is None or self.log is None or log.last_applied != self.log.last_applied:
            self.applied_at = now
        self.log = log
        fresh = {
            one: answer if now - at < FRESH_S else None
            for one, (at, answer) in self.answers.items()
        }
        peers = tuple(
            Peer(
                one.address,
                fresh[one] if isinstance(fresh[one], Status) else None,
                fresh[one] is Failure.REFUSED,
                now
                - max(self.answers[one][0], self.awake, self.firewall.packets.get(one.address, 0)),
                one.address in self.firewall.isolated,
                fresh[one] is Failure.DENIED,
            )
            for one in node.peers
        )
        process = Process.AT_GATE if node.gate and not node.gate.is_set else Process.NONE
        if node.oned is not None:
            process = Process.SUSPENDED if node.oned.freezes else Process.RUNNING
        status = fresh[node] if isinstance(fresh[node], Status) else None
        if status and log and status.term < log.term:
            status = None
        seen = Observation(
            Mode.MEMBER, node.address, node.id, 5.0, process, status, fresh[node] is not Failure.REFUSED,
            log, peers, database_down_s=now - max(self.database_at, self.awake),
            idle_s=now - max(self.applied_at, self.awake), has_any_address=node.has_vip,
            has_all_addresses=node.has_vip, refused=self.firewall.refused, is_closed=self.firewall.is_closed,
        )  # fmt: skip
        leader = seen.find_leader(without=node.address)
        if (
            not seen.is_listening
            and leader
            and log
            and log.tail_term is not None
            and log.tail_term < leader[1].term
        ):
            first, theirs = log.last_applied + 1, node.zone.nodes[leader[1].server_id].database.log
            tail, leaders = (
                {i: one[i].term for i in range(first, len(one))}
                for one in (node.database.log, theirs)
            )
            seen = replace(
                seen, comparison=Comparison(find_conflict(tail, leaders, leader[1].term))
            )
        return seen

    def _run(self) -> Thread:
        schedule, last = Schedule(), self.clock.now
        while True:
            yield 0.25
            if self.clock.now - last > 2:
                self.awake = self.clock.now
                schedule.restart_waits()
            last = self.clock.now
            for action in schedule.choose(decide(self._observe()), last):
                self.node.zone.note(f"server {self.node.id}: {action}")
                self._take(action)

    def _take(self, action: actions.Action) -> None:
        node, firewall = self.node, self.firewall
        match action:
            case actions.Kill():
                node.kill_oned()
            case actions.Start():
                node.gate.set()
            case actions.DeleteRecords(first):
                del node.database.log[first:]
            case actions.LowerTerm(term, leader_id):
                node.database.term, node.database.voted_for = term, leader_id
            case actions.Isolate(address):
                firewall.isolated.add(address)
            case actions.Readmit(address):
                firewall.isolated.discard(address)
            case actions.RefuseCalls(addresses):
                firewall.refused = addresses
            case actions.Close() | actions.Open():
                firewall.is_closed = isinstance(action, actions.Close)
            case actions.TakeAddresses():
                node.take_vip()
            case actions.DropAddresses():
                node.has_vip = False
