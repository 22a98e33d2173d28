"""The machines of a zone, with systemd's restarts, and the clients that write to them."""

import itertools
import math
import random
from collections import defaultdict
from collections.abc import Callable
from typing import Protocol

from tests.raft.clock import Clock, Program, Signal, Thread
from tests.raft.database import Database
from tests.raft.network import Failure, Firewall, Network
from tests.raft.oned import ELECTION_S, Answer, Oned, Replicate, Vote

from onebaton.supervisor.model import NO_TERM, Role

FIRST_TERM = 100
RESTART_S, BOOT_S, XMLRPC_TIMEOUT_S, FORWARD_S = 5.0, 3.0, 1.0, 15.0
TIMEOUT_STOP_S = 90.0
#: After the start of ``oned``, Raft's timer starts, and then the API opens.
TIMER_S, LISTEN_S = 3.0, (2.0, 9.0)


class Supervisor(Protocol):
    """Its constructor starts it."""

    program: Program

    def __init__(self, node: "Node") -> None: ...


class Node:
    def __init__(self, zone: "Zone", number: int, leader: int) -> None:
        self.zone, self.clock, self.id = zone, zone.clock, number
        self.address, self.election_s = f"192.0.2.{number + 1}", zone.election_s
        self.database = Database(
            FIRST_TERM, leader, zone.dice, holds_socket=zone.supervisor is not None
        )
        self.firewall = Firewall()
        self.peers: list[Node] = []
        self.oned: Oned | None = None
        self.supervisor: Supervisor | None = None
        #: Its systemd and its hooks.
        self.system = Program(zone.clock)
        self.gate: Signal | None = None
        self.is_on, self.has_vip = True, False
        #: How many faults falsify its ``one_auth``, filter its supervisor, or cut its power.
        self.wrong_logins = self.filters = self.power_cuts = 0
        self._listen_s = zone.dice.uniform(*LISTEN_S) + zone.loading_s
        self._served: dict[Signal, None] = {}
        self._grpc_calls: dict[Node, list[Signal]] = defaultdict(list)
        self._lost_calls: set[Node] = set()

    # Processes

    def start_supervisor(self) -> None:
        if self.zone.supervisor is not None:
            self.supervisor = self.zone.supervisor(self)

    def kill_supervisor(self) -> None:
        def restart() -> Thread:
            yield 1.5
            self.start_supervisor()

        if self.supervisor is not None:
            self.supervisor.program.is_alive, self.supervisor = False, None
            self.database.unlock_zone()
            self.system.step(restart())

    def _start_oned(self, after_s: float) -> Thread:
        yield after_s
        if self.zone.supervisor is not None:
            self.gate = Signal()
            yield self.gate
            self.gate = None
        yield TIMER_S
        while self.database.faults["down"] or self.database.faults["frozen"]:
            yield 1.0
        self.run_oned(self._listen_s)

    def run_oned(self, listens_after_s: float) -> Oned:
        def listen() -> Thread:
            yield listens_after_s
            oned.is_listening = not oned.is_stopping

        self.oned = oned = Oned(self)
        oned.step(oned.run_timer())
        oned.step(listen())
        return oned

    def kill_oned(self, failure: Failure = Failure.REFUSED) -> None:
        if self.oned is None:
            return
        if self.oned.role is Role.LEADER:
            self.note_leadership(is_leading=False)
        self.oned.is_alive, self.oned, self.has_vip = False, None, False
        served, self._served = self._served, {}
        for result in served:
            result.set(failure)
        self.system.step(self._start_oned(RESTART_S))

    def restart_oned(self) -> None:
        """``systemctl restart``. The unit kills a leader that the filter protects."""

        def lose_patience(oned: Oned) -> Thread:
            yield TIMEOUT_STOP_S
            if self.oned is oned:
                self.kill_oned()

        if self.firewall.has_led:
            self.kill_oned()
        elif self.oned is not None:
            self.oned.terminate()
            self.system.step(lose_patience(self.oned))

    def switch_off(self) -> None:
        self.power_cuts += 1
        self.system.is_alive = self.is_on = False
        self.kill_supervisor()
        self.kill_oned(Failure.UNREACHABLE)
        self.firewall, self.gate = Firewall(), None

    def switch_on(self) -> None:
        self.power_cuts -= 1
        if not self.power_cuts:
            self.system, self.is_on = Program(self.clock), True
            self.system.step(self._boot())

    def _boot(self) -> Thread:
        yield BOOT_S
        self.start_supervisor()
        yield from self._start_oned(0.5)

    def note_leadership(self, *, is_leading: bool) -> None:
        """Runs Raft's hook."""

        def hook(oned: Oned | None) -> Thread:
            yield 0.02
            if self.oned is oned and is_leading:
                self.take_vip()
            elif self.oned is oned:
                self.has_vip = False

        self.zone.note(f"server {self.id} {'leads' if is_leading else 'no longer leads'}")
        self.zone.has_kept_leader &= is_leading and not self.clock.now
        self.system.step(hook(self.oned))

    def take_vip(self) -> None:
        self.has_vip, self.zone.announced = True, self

    def note_failed_update(self, write: int, cause: str) -> None:
        self.zone.failed_updates[write] = cause
        self.zone.note(f"server {self.id} acknowledges write {write}, although {cause}")

    # Calls

    def accept(self, serve: Callable[[Oned], Thread], *, is_grpc: bool = False) -> Signal:
        def handle(oned: Oned) -> Thread:
            if not is_grpc:
                yield from oned.connections.take()
            result.set((yield from serve(oned)))
            del self._served[result]
            if not is_grpc:
                oned.connections.release()

        self._served[result := Signal()] = None
        self.oned.step(handle(self.oned))
        return result

    def logged_in(
        self, method: Callable[[Oned], Thread], refusal: object = Failure.DENIED
    ) -> Callable[[Oned], Thread]:
        """The method behind a login with this node's ``one_auth``."""
        is_valid = not self.wrong_logins

        def serve(oned: Oned) -> Thread:
            return (yield from method(oned)) if (yield from oned.sql()) and is_valid else refusal

        return serve

    def call_raft(self, peer: "Node", call: Vote | Replicate) -> Thread:
        method = Oned.answer_vote if isinstance(call, Vote) else Oned.answer_replicate
        refusal = Failure.DENIED if self.zone.has_grpc else Answer(False, NO_TERM)
        serve = self.logged_in(lambda oned: method(oned, call), refusal)
        if peer in self._lost_calls:
            self.reset_connections(peer)  # gRPC shares a connection, and now finds it dead
        deadline_s = math.inf if self.zone.has_grpc else XMLRPC_TIMEOUT_S
        answer = yield from self.zone.network.call(self, peer, serve, deadline_s, call)
        return answer if isinstance(answer, Answer) else None

    def note_grpc_call(self, peer: "Node", reply: Signal) -> None:
        self._grpc_calls[peer] = [*(one for one in self._grpc_calls[peer] if not one.is_set), reply]

    def note_lost_call(self, peer: "Node", reply: Signal, *, is_grpc: bool) -> None:
        """No answer will come. Only TCP's keep-alive, which gRPC does not use, finds that out."""
        if is_grpc:
            self._lost_calls.add(peer)
        else:
            self.clock.after(3.0, reply.set, Failure.UNANSWERED)

    def reset_connections(self, peer: "Node") -> None:
        self._lost_calls.discard(peer)
        for reply in self._grpc_calls.pop(peer, ()):
            reply.set(Failure.REFUSED)

    def forward(self, leader: "Node", write: int) -> Thread:
        if not self.firewall.lets_connect(leader):
            return False
        serve = serve_write(write)
        return (yield from self.zone.network.call(self, leader, serve, FORWARD_S)) is True


def serve_write(write: int) -> Callable[[Oned], Thread]:
    def serve(oned: Oned) -> Thread:
        return (yield from oned.sql()) and (yield from oned.answer_write(write))

    return serve


class Zone:
    """It begins with a leader, and all servers in step.

    :param timing: another number gives the same faults other latencies, timers and writes.
    :param loading_s: on slow machines, the drivers delay the API by so much more.
    :ivar acknowledged: the time at which the client of each write was told of its success.
    :ivar unreplicated: those writes that no majority had at that time.
    :ivar failed_updates: the cause, for each write that ``oned`` has logged an error for.
    """

    def __init__(
        self,
        seed: int,
        size: int,
        supervisor: type[Supervisor] | None,
        *,
        has_grpc: bool,
        timing: int = 0,
        election_s: float = ELECTION_S,
        loading_s: float = 0.0,
    ) -> None:
        self.clock, self.supervisor = Clock(), supervisor
        self.has_grpc, self.election_s, self.loading_s = has_grpc, election_s, loading_s
        # Until a supervisor acts, a zone without one takes the same course.
        self.dice, self.supervisors_dice, self._clients_dice = (
            random.Random(f"{seed} {timing} {number}")  # noqa: S311 - dice that can be thrown again
            for number in range(3)
        )
        self.network = Network(self.clock, lambda: 0.001 + self.dice.expovariate(100))
        self.has_kept_leader, self.is_writing = True, True
        self.acknowledged: dict[int, float] = {}
        self.unreplicated: list[int] = []
        self.failed_updates: dict[int, str] = {}
        self.events: list[tuple[float, str]] = []
        self.writes = itertools.count(1)
        first = seed % size
        self.nodes = [Node(self, number, first) for number in range(size)]
        #: The first leader, and then the others.
        self.by_role = self.nodes[first:] + self.nodes[:first]
        self.announced = self.by_role[0]
        for node in self.nodes:
            node.peers = [other for other in self.nodes if other is not node]
            node.run_oned(0.0).is_listening = True
        self.announced.oned.begin_term()
        for node in self.nodes:
            node.start_supervisor()

    def note(self, text: str) -> None:
        self.events.append((self.clock.now, text))

    def keep_writing(self, period_s: float) -> Thread:
        """Clients wait for as long as it takes. One in five does not use the virtual IP."""
        dice = self._clients_dice
        while self.is_writing:
            yield dice.expovariate(1 / period_s)
            direct, is_direct = dice.choice(self.nodes), dice.random() < 0.2
            if self.is_writing:
                self.network.step(self.write(direct if is_direct else None))

    def write(self, node: Node | None = None) -> Thread:
        write = next(self.writes)
        holders = (one for one in (self.announced, *self.nodes) if one.has_vip)
        node = node or next(holders, None)
        if node is None or node.oned is None or not node.oned.is_listening:
            return
        if (
            len(node.oned.connections.queue) < 15
            and (yield node.accept(serve_write(write))) is True
        ):
            self.acknowledged[write] = self.clock.now
            copies = sum(
                any(record.write == write for record in reversed(one.database.log))
                for one in self.nodes
            )
            if copies <= len(self.nodes) // 2:
                self.unreplicated.append(write)

    def list_unsound(self) -> list[str]:
        """Empty if all servers follow one leader, which alone has the virtual IP, and its log."""
        running = [node.oned for node in self.nodes if node.oned and not node.oned.is_stopping]
        leaders = [oned for oned in running if oned.role is Role.LEADER]
        if len(running) < len(self.nodes) or len(leaders) != 1:
            return [f"{len(running)} servers run, and {len(leaders)} lead"]
        (leader,) = leaders
        wanted = leader.term, leader.node.id, leader.last_index
        return [
            f"server {oned.node.id} is not in step"
            for oned in running
            if (oned.term, oned.leader, oned.applied) != wanted
            or oned.node.has_vip != (oned is leader)
        ]
