"""Calls between servers, with TCP's delays as the image's settings give them."""

import math
from collections import Counter
from collections.abc import Callable
from enum import Enum, auto
from typing import TYPE_CHECKING

from tests.raft.clock import Clock, Program, Signal, Thread
from tests.raft.oned import Answer, Oned, Replicate, Vote

if TYPE_CHECKING:
    from tests.raft.zone import Node

#: The pauses before a connection is given up, and before data is.
CONNECT_RETRIES_S, DATA_RETRIES_S = (1.0, 2.0), (0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8)
#: gRPC waits this long for a server to greet it. The call itself has no deadline.
GREETING_S = 20.0


class Failure(Enum):
    REFUSED = auto()
    UNREACHABLE = auto()
    UNANSWERED = auto()
    DENIED = auto()


class Verdict(Enum):
    PASS = auto()
    DROP = auto()
    RESET = auto()


class Firewall:
    """A node's rules for Raft's calls. Without a supervisor, everything passes."""

    has_led = is_closed = False

    def lets_connect(self, _peer: "Node") -> bool:
        return True

    def note_call(self, _call: Vote | Replicate) -> None:
        pass

    def judge_call(self, _peer: "Node", _call: Vote | Replicate) -> Verdict:
        return Verdict.PASS

    def lets_answer_out(self, _answer: Answer) -> bool:
        return True

    def lets_answer_in(self, _peer: "Node", _answer: Answer) -> bool:
        return True


class Network(Program):
    """``blocked`` has the pairs of servers of which the first cannot call the second."""

    def __init__(self, clock: Clock, latency: Callable[[], float]) -> None:
        super().__init__(clock)
        self.latency = latency
        self.blocked: Counter[tuple[int, int]] = Counter()

    def reaches(self, source: "Node", target: "Node") -> bool:
        return target.is_on and not self.blocked.get((source.id, target.id))

    def call(
        self,
        source: "Node",
        target: "Node",
        serve: Callable[[Oned], Thread],
        deadline_s: float,
        raft: Vote | Replicate | None = None,
    ) -> Thread:
        """Returns the result of ``serve``, or a failure. Only gRPC has an infinite deadline."""
        for pause_s in CONNECT_RETRIES_S:
            if raft is not None and not source.firewall.lets_connect(target):
                return Failure.REFUSED
            if self.reaches(source, target):
                break
            yield min(pause_s, deadline_s)
            if (deadline_s := deadline_s - pause_s) <= 0:
                return Failure.UNREACHABLE
        else:
            return Failure.UNREACHABLE
        oned, reply = target.oned, Signal()
        if oned is None or not oned.is_listening:
            return Failure.REFUSED
        if deadline_s < math.inf:
            self.clock.after(deadline_s, reply.set, Failure.UNANSWERED)
        else:
            source.note_grpc_call(target, reply)
        self.step(self._exchange(source, oned, serve, raft, reply, is_grpc=deadline_s == math.inf))
        return (yield reply)

    def _exchange(
        self,
        source: "Node",
        oned: Oned,
        serve: Callable[[Oned], Thread],
        raft: Vote | Replicate | None,
        reply: Signal,
        *,
        is_grpc: bool,
    ) -> Thread:
        target, caller = oned.node, source.oned
        if raft is not None:
            yield self.latency()
            is_greeted = not is_grpc or (yield from self._await_greeting(oned))
            if not is_greeted or not caller.is_alive:
                reply.set(Failure.UNANSWERED)
                return
            source.firewall.note_call(raft)
        verdict = yield from self._deliver(source, target, raft)
        if verdict is Verdict.RESET and is_grpc:
            source.reset_connections(target)  # calls at the same time share one
        if verdict is not Verdict.PASS or not oned.is_alive:
            reply.set(Failure.UNANSWERED if verdict is Verdict.DROP else Failure.REFUSED)
            return
        result = yield target.accept(serve, is_grpc=is_grpc)
        if isinstance(result, Answer) and not target.firewall.lets_answer_out(result):
            result = Failure.REFUSED
        for pause_s in DATA_RETRIES_S:
            if result is Failure.UNREACHABLE:
                break  # its machine has lost power
            if self.reaches(source, target):
                is_let_in = not isinstance(result, Answer) or source.firewall.lets_answer_in(
                    target, result
                )
                reply.set(result if is_let_in else Failure.REFUSED)
                return
            yield pause_s
        source.note_lost_call(target, reply, is_grpc=is_grpc)

    def _await_greeting(self, oned: Oned) -> Thread:
        began = self.clock.now
        while oned.freezes and oned.is_alive:
            yield 0.2
            if self.clock.now - began > GREETING_S:
                return False
        return True

    def _deliver(self, source: "Node", target: "Node", raft: Vote | Replicate | None) -> Thread:
        """TCP repeats a request even if its caller has given up, or was killed."""
        verdict = Verdict.DROP
        for pause_s in DATA_RETRIES_S:
            if source.is_on and self.reaches(source, target):
                verdict = Verdict.PASS if raft is None else target.firewall.judge_call(source, raft)
            if verdict is not Verdict.PASS:
                yield pause_s  # the caller learns of a reset when it repeats the request
            if verdict is not Verdict.DROP:
                break
        return verdict
