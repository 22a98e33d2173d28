"""The base class of all steps, and what they have in common.

A step names nodes and servers by what is known before it runs, so never by the id of a server that
has yet to join: the leader assigns that. Two steps are equal if they make the same change, even if
they copy data from another machine.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

from onebaton.core.concurrency.waiting import Pending, T, wait_for
from onebaton.core.config.schema import ClusterConfig, Gates, Stage, Timeouts
from onebaton.core.errors import RefusedError, UnavailableError, ZoneRefusal
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.node import Node, NodeSpec, NodeState, SshTarget, machine_of
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Quorum, RaftStatus, Server, Vip, xmlrpc_endpoint
from onebaton.core.ports import Clock, CutoverPorts, FrontEnds, Platform, Reporter, ZoneApi
from onebaton.core.state.store import Note
from onebaton.core.views import PartRow
from onebaton.upgrade.rollout.seeds import seeding_s
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.quiet import OperationGuard
from onebaton.zone.federation.role import Role
from onebaton.zone.localfiles.mover import Mover

REPLAN_REMEDY = "Run the same command again to plan from the current state."
#: How often a step, or its verification, is repeated after a connection has failed.
MAX_REPEATS = 3


class Applying(NamedTuple):
    """An event: a step has passed its check, and begins to change something."""

    step: Step


class Preparing(NamedTuple):
    """An event: a step that changes the leader begins or ends slow work, without any downtime."""

    is_over: bool


class Timed(NamedTuple):
    """An event: a part of the write downtime has ended."""

    part: str
    seconds: float

    def __str__(self) -> str:
        return f"{self.part}: {self.seconds:.2f} s"


@dataclass(frozen=True, slots=True)
class StepContext:
    """The configuration and the ports that steps work with.

    :param credentials: returns user and password for a new zone.
    :param removal_checks: the platform calls them when it has cleared a node for its destruction.
    :param require_lock: raises LockedError if another run took the lock of this one.
    :param require_lock_now: the same, without relying on an earlier check.
    :param require_no_stop: raises InterruptedRunError if the run was asked to stop. Call it before
        a downtime begins, because a cancelled job may be killed in the next seconds.
    :param watch: called between two polls of every wait; an exception ends the wait.
    """

    config: ClusterConfig
    accepted: AcceptedLosses
    credentials: Callable[[], tuple[str, Secret]]
    api: ZoneApi
    frontends: FrontEnds
    platform: Platform
    cutover: CutoverPorts
    cutover_note: Note[CutoverRecord]
    mover: Mover
    role: Role
    clock: Clock
    reporter: Reporter
    observe: Callable[[], World]
    removal_checks: list[Callable[[], None]]
    require_lock: Callable[[], None] = lambda: None
    require_lock_now: Callable[[], None] = lambda: None
    require_no_stop: Callable[[], None] = lambda: None
    watch: Callable[[], None] = lambda: None
    emit: Callable[[Applying | Preparing | Timed], None] = lambda _event: None
    guard: OperationGuard = field(default_factory=OperationGuard)

    @property
    def timeouts(self) -> Timeouts:
        """The configured deadlines, which include the deadline factor."""
        return self.config.timeouts

    @property
    def deadline_factor(self) -> float:
        return self.config.deadline_factor

    @property
    def gates(self) -> Gates:
        return self.config.rollout.gates

    @property
    def vips(self) -> tuple[Vip, ...]:
        """The zone's virtual IPs; clients write through the first."""
        return self.config.zone.vips

    @property
    def port(self) -> int:
        return self.config.zone.port

    def endpoint(self, address: str) -> str:
        return xmlrpc_endpoint(address, self.port)

    @property
    def vip_endpoint(self) -> str:
        return self.endpoint(self.vips[0].address)

    def timeout_ms(self, *, preferred: bool) -> int:
        """The election timeout of a server; ``preferred`` if that server is to lead next."""
        if preferred:
            return self.config.rollout.steered_election_timeout_ms
        return self.config.oned.election_timeout_ms

    def seed_s(self, source: SshTarget) -> float:
        """How long a seed may take; a large database gets more than is configured."""
        needed_s = seeding_s(self.frontends.facts(source).database_bytes)
        return max(self.timeouts.seed_s, needed_s * self.deadline_factor)

    def configure(
        self,
        host: SshTarget,
        server_id: int,
        servers: Sequence[Server] = (),
        *,
        preferred: bool = False,
    ) -> None:
        """Write ``oned.conf``; ``preferred`` sets the shorter election timeout, to win next."""
        self.frontends.configuration.configure(
            host,
            server_id=server_id,
            election_timeout_ms=self.timeout_ms(preferred=preferred),
            servers=servers,
        )

    def wait_for(
        self,
        what: str,
        poll: Callable[[], T | Pending],
        *,
        timeout_s: float,
        interval_s: float = 0.5,
        through_refusals: bool = False,
    ) -> T:
        """Poll as ``waiting.wait_for`` does, and retry if a server does not answer.

        :param through_refusals: also retry if a server refuses, as all do during an election.
            Otherwise a refusal, e.g. of a wrong password, ends the wait.
        """
        retried = (UnavailableError, ZoneRefusal) if through_refusals else (UnavailableError,)

        def attempt() -> T | Pending:
            try:
                result = poll()
            except retried as error:
                result = Pending(error.message, error.details)
            if isinstance(result, Pending):
                self.watch()
            return result

        return wait_for(
            what, attempt, self.clock, self.reporter, timeout_s=timeout_s, interval_s=interval_s
        )


class Step(ABC):
    """One change of the zone: its prediction, execution and verification.

    ``quorum_during`` and ``world_after`` are for the planner and talk to no machine; the other
    methods execute the step. Their ``world`` is the observation that the step begins with.
    """

    __slots__ = ()

    #: The stage of a rollout that it belongs to; ``None``: the same as the steps after it.
    stage: ClassVar[Stage | None] = None
    #: Whether it stops and starts the whole zone, so that the quorum cannot be kept.
    restarts_zone: ClassVar[bool] = False
    #: Whether the zone is down until it is done. It is planned alone, and waits for nothing.
    is_urgent: ClassVar[bool] = False

    @property
    @abstractmethod
    def id(self) -> str:
        """Stable name, e.g. ``join:z-b1``; the part before the colon is its kind."""

    @property
    def kind(self) -> str:
        return self.id.partition(":")[0]

    @abstractmethod
    def __str__(self) -> str:
        """A description for the operator."""

    def quorum_during(self, situation: Situation) -> Quorum:
        """The quorum at the worst moment of this step."""
        return situation.quorum

    def world_after(self, situation: Situation) -> World:
        """The predicted world after this step.

        Only the planner uses it, so a step that is always planned alone does not need it.
        """
        return situation.world

    def find_next_release(self, world: World) -> str:
        """The release that leads after a step that changes the leader; empty if it is unknown."""
        return ""

    def compare(self, ctx: StepContext, world: World) -> None:  # noqa: B027 - most steps have none
        """Do checks and copies that may take long, before a maintenance window is awaited."""

    def check(self, ctx: StepContext, world: World) -> bool:
        """Whether the step is still needed: an interrupted run may have completed it. Read-only.

        :raises RefusedError: if the step is not safe now.
        """
        return True

    @abstractmethod
    def apply(self, ctx: StepContext, world: World) -> None:
        """Make the change. Must be safe to retry after a crash at any point."""

    def verify(self, ctx: StepContext, world: World) -> str | None:
        """Wait until everything is as the next step needs it.

        :returns: what was proved, in a few words for the report's first line.
        :raises DeadlineError: on timeout.
        """
        return None


@dataclass(frozen=True, slots=True)
class FollowerStep(Step):
    """A step that stops a follower, which counts as a voter until it is deleted."""

    server: Server

    def quorum_during(self, situation: Situation) -> Quorum:
        is_down = any(m.server.id == self.server.id for m in situation.down)
        return situation.quorum if is_down else situation.quorum.stopping()

    def check(self, ctx: StepContext, world: World) -> bool:
        leader = leader_of(world).server
        require_leads(ctx, leader)
        if self.server.id == leader.id:
            raise RefusedError(f"{self.server.name} leads the zone")
        return True


def run_step(
    step: Step,
    ctx: StepContext,
    world: World,
    *,
    retry_command: str = "the same command",
    may_repeat: Callable[[UnavailableError], bool] = lambda _error: False,
) -> tuple[bool, str | None]:
    """Check, apply and verify a step; returns whether it was applied, and what was proved.

    :param may_repeat: whether to verify again after a lost connection.
    """
    try:
        is_needed = step.check(ctx, world)
    except RefusedError as error:
        raise RefusedError(
            f"the next step must not be taken now: {error.message}",
            details=[f"the step: {step}", *error.details],
            resolution=f"Check `onebaton status`. To plan again and resume: {retry_command}",
        ) from error
    if is_needed:
        ctx.emit(Applying(step))
        step.apply(ctx, world)
    for _ in range(MAX_REPEATS):
        try:
            return is_needed, step.verify(ctx, world)
        except UnavailableError as error:
            if not may_repeat(error):
                raise
    return is_needed, step.verify(ctx, world)


def leader_of(world: World) -> Member:
    if world.leader is None:
        raise RefusedError(
            "the zone has no leader, or more than one",
            resolution="Check `onebaton status`. If servers have stopped: `onebaton recover`.",
        )
    return world.leader


@contextmanager
def preparing(ctx: StepContext, next_leader: SshTarget) -> Iterator[None]:
    """Run the slow work before a leader change, and then let the next leader's services stand by.

    Meanwhile the probe writes less, so that the next leader does not fall behind.
    """
    ctx.emit(Preparing(is_over=False))
    yield
    ctx.frontends.service.prepare_services(next_leader)
    ctx.emit(Preparing(is_over=True))


def require_leads(ctx: StepContext, leader: Server) -> RaftStatus:
    status = ctx.api.raft_status(leader.endpoint)
    if not leader.leads_in(status.state):
        raise RefusedError(
            f"{leader.name} was expected to lead and is now a {status.state.name.lower()}",
            resolution=REPLAN_REMEDY,
        )
    return status


def member_named(world: World, name: str) -> Member:
    for member in world.members:
        if member.host.name == name:
            return member
    raise RefusedError(f"{name} is not a member of the zone", resolution=REPLAN_REMEDY)


def host_named(world: World, name: str) -> SshTarget:
    hosts = {node.spec.name: node.host for node in world.nodes}
    hosts |= {member.host.name: member.host for member in world.members}
    if name not in hosts:
        raise RefusedError(f"there is no machine called {name}", resolution=REPLAN_REMEDY)
    return hosts[name]


def inventory_sources(world: World, besides: Container[SshTarget] = ()) -> list[SshTarget]:
    """The machines that carried files are read from: those of healthy servers, the leader first."""
    healthy = (m for m in world.leader_first if m.health is Health.HEALTHY and m.facts is not None)
    return [member.host for member in healthy if member.host not in besides]


def host_of(world: World, server: Server) -> SshTarget:
    """Return the machine of a server, even if the server is no longer a member."""
    hosts = {member.server: member.host for member in world.members}
    return hosts.get(server) or machine_of(server, world.nodes)


@dataclass(slots=True)
class Stopwatch:
    """Records and reports how many seconds each part of a step took."""

    ctx: StepContext
    parts: list[PartRow] = field(default_factory=list)

    def note(self, what: str, seconds: float, kind: str = "", *, is_detail: bool = False) -> None:
        self.parts.append(PartRow(what, round(seconds, 2), kind=kind))
        report = self.ctx.reporter.detail if is_detail else self.ctx.reporter.note
        report(f"{what}: {seconds:.1f} s")

    def since(self, begin: float, what: str, kind: str = "", *, is_detail: bool = False) -> None:
        self.note(what, self.ctx.clock.monotonic() - begin, kind, is_detail=is_detail)


def desired_nodes(
    nodes: Iterable[Node], *, made: Iterable[NodeSpec] = (), gone: Container[str] = ()
) -> tuple[NodeSpec, ...]:
    """The list to give to the platform, so that it creates and destroys these nodes and no others.

    Nodes that vanished are left out, and the platform forgets them. If they were listed, it would
    create them again from their old image, with an empty disk.
    """
    specs = {n.spec.name: n.spec for n in nodes if n.state is not NodeState.VANISHED}
    specs |= {spec.name: spec for spec in made}
    return tuple(specs[name] for name in sorted(specs) if name not in gone)
