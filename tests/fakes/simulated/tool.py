"""The tool as a run of it is wired, on a simulated cluster."""

import concurrent.futures
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from tests.fakes.desired import ELSEWHERE, STEERED_MS, image
from tests.fakes.reporter import ListReporter
from tests.fakes.simulated import cluster as simulated
from tests.fakes.simulated.cluster import NORMAL_MS, PASSWORD, TRAFFIC, USER, VIP, SimulatedCluster
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.stages import Staging
from tests.fakes.store import MemoryStore

from onebaton.config.schema import Gates, OnedConfig, Timeouts
from onebaton.cutover.rollback import plan_finalize, plan_rollback
from onebaton.errors import OnebatonError, UnavailableError
from onebaton.model import Image, Secret, Vip, World
from onebaton.planner import plan_roll
from onebaton.rollout.bootstrap import plan_bootstrap
from onebaton.rollout.boundaries import Run, StageBoundaries
from onebaton.rollout.plan import Plan
from onebaton.rollout.repair import plan_abort, plan_park, plan_replace, plan_swap_back, plan_unpark
from onebaton.rollout.runner import Clearance, Runner, RunRecorder
from onebaton.rollout.situation import DesiredState, Replacement
from onebaton.rollout.stage_progress import progress_of
from onebaton.rollout.steps.step import Step, StepContext
from onebaton.state.journal import Journal
from onebaton.zone.observe import Observer, observe_nodes

OLD, NEW = image("6.10.0"), image("6.10.5")
#: What goes on with a run, with it to its end, and what approves.
AGAIN = ("onebaton rollout --until joined", "onebaton rollout", "onebaton continue")


class AtOnce(concurrent.futures.Executor):
    """Questions are answered in the order in which they are asked, and without threads."""

    def __init__(self, **_: object) -> None:
        """As a pool is made; there is nothing to make."""

    def submit(self, fn, /, *args, **kwargs):
        answer = concurrent.futures.Future()
        try:
            answer.set_result(fn(*args, **kwargs))
        except OnebatonError as error:
            answer.set_exception(error)
        return answer


@dataclass
class Tool:
    """One run of the tool, on whatever stands now.

    :ivar staging: how a roll is staged, if it is.
    :ivar recorder: what happened in its last run.
    :ivar require_lock: raises an error if another run took its lock.
    """

    cluster: SimulatedCluster
    desired: DesiredState
    before: Callable[[Step], None] = lambda _action: None
    staging: Staging | None = None
    recorder: RunRecorder | None = None
    reporter: ListReporter = field(default_factory=ListReporter)
    stop: threading.Event = field(default_factory=threading.Event)
    require_lock: Callable[[], None] = lambda: None

    def bootstrap(self) -> list[str]:
        """Found the zone; ids of the steps taken."""
        return self._run(self._observe_any, lambda world: plan_bootstrap(self.desired, world))

    def roll(self) -> list[str]:
        """Roll it; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_roll(self.desired, world))

    def rollback(self) -> list[str]:
        """Take a cut-over back; ids of the steps taken."""
        return self._run(
            partial(self.observe, for_rollback=True),
            lambda world: plan_rollback(world) if world.last_cutover else Plan(),
        )

    def finalize(self) -> list[str]:
        """Make a cut-over final; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_finalize(world, self.desired.size))

    def abort(self) -> list[str]:
        """Go back to the generation that a roll began with; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_abort(self.desired, world))

    def swap_back(self) -> list[str]:
        """Undo a swap, ``desired`` being what it began with; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_swap_back(self.desired, world))

    def park(self, node: str) -> list[str]:
        """Take a server out of service; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_park(self.desired, world, node))

    def unpark(self, node: str) -> list[str]:
        """Bring it back; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_unpark(self.desired, world, node))

    def replace(self, replacement: Replacement) -> list[str]:
        """Replace a machine by a new one; ids of the steps taken."""
        goal = replace(self.desired, replacement=replacement)
        return self._run(self.observe, lambda world: plan_replace(goal, world))

    def observe(self, *, for_rollback: bool = False) -> World:
        addresses = [address for slot in self.desired.slots.values() for address in slot]
        return Observer(
            self.cluster.api,
            self.cluster.frontends,
            self.cluster.platform,
            endpoints=[endpoint(a) for a in (VIP, *addresses)],
            max_lag_records=self.desired.gates.max_lag_records,
            clock=self.cluster.clock,
            last_cutover=self.cluster.cutover_note.load(),
            for_rollback=for_rollback,
        ).look()

    def _observe_any(self) -> World:
        try:
            return self.observe()
        except UnavailableError:
            return observe_nodes(self.cluster.platform, self.cluster.frontends)

    @property
    def ctx(self) -> StepContext:
        """What its steps work with."""
        cluster = self.cluster
        return StepContext(
            api=cluster.api,
            frontends=cluster.frontends,
            platform=cluster.platform,
            clock=cluster.clock,
            reporter=self.reporter,
            observe=self.observe,
            vips=(Vip(VIP, 24, "eth0"),),
            port=2633,
            credentials=lambda: (USER, Secret(PASSWORD)),
            oned=OnedConfig(),
            steered_timeout_ms=STEERED_MS,
            timeouts=Timeouts(),
            gates=Gates(),
            standby=cluster.standby,
            cutover_note=cluster.cutover_note,
            max_outage_s=self.desired.cut.max_outage_s,
            require_lock=self.require_lock,
        )

    def _run(self, look, decide) -> list[str]:
        ctx = self.ctx
        recorder = self.recorder = RunRecorder("run", ctx.clock)
        runner = Runner(
            ctx=ctx,
            reporter=ctx.reporter,
            observe=look,
            decide=decide,
            journal=Journal(MemoryStore(), ctx.clock, "run"),
            stop=self.stop,
            resume_command="onebaton rollout",
            recorder=recorder,
        )
        reached = self._staged(ctx, recorder) if self.staging is not None else _go_on
        runner.run(before=self.before, reached=reached)
        return [step.step_id for step in recorder.steps]

    def _staged(
        self, ctx: StepContext, recorder: RunRecorder
    ) -> Callable[[World, Plan], Clearance]:
        staging = self.staging
        assert staging is not None
        image = self.desired.image
        between = StageBoundaries(
            run=Run("z", image.version, image.digest, *AGAIN, until=staging.until),
            recorder=recorder,
            settings=staging.settings,
            note=progress_of(staging.store),
            observe=self.observe,
            api=ctx.api,
            clock=ctx.clock,
            reporter=ctx.reporter,
            stop=self.stop,
            run_program=staging.hooks.run,
            notify=staging.notices.append,
        )
        return between.reached


def _go_on(_world: World, _plan: Plan) -> Clearance:
    return Clearance.GO


def running_zone(
    goal: DesiredState,
    size: int | None = None,
    *,
    own: bool = True,
    leader: int = 0,
    made_by: Callable[[Sequence[Image]], SimulatedCluster] = SimulatedCluster,
) -> SimulatedCluster:
    """A zone of the old image, on the platform's nodes or on somebody else's machines."""
    size = size or goal.size
    specs = replace(goal, size=size, image=OLD).specs("a") if own else ()
    names = [spec.name for spec in specs] or [f"one-{i + 1}" for i in range(size)]
    addresses = [spec.address for spec in specs] or list(ELSEWHERE[:size])
    cluster = simulated.zone(
        [OLD, NEW],
        size,
        addresses=addresses,
        names=names,
        specs=specs,
        leader=leader,
        made_by=made_by,
    )
    cluster.swaps = goal.strategy == "swap"
    return cluster


def assert_rolled(cluster: SimulatedCluster, goal: DesiredState) -> None:
    """The zone is the wanted generation and nothing else, and has every acknowledged write."""
    cluster.clock.sleep(1.0)
    cluster.traffic = False
    cluster.clock.sleep(2.0)
    nodes = cluster.platform.nodes()
    assert {n.spec.image_digest for n in nodes} == {goal.image.digest}
    assert len(nodes) == goal.size
    names = {n.spec.name for n in nodes}
    servers = cluster.servers
    assert {s.name for s in servers.values()} == names
    assert set(cluster.raft.oneds) == names
    leader = cluster.leader
    assert leader is not None
    assert [n for n, m in cluster.machines.items() if m.holds_vip] == [leader.machine]
    assert not cluster.late()
    assert len(set(cluster.acknowledged)) == len(cluster.acknowledged)
    for name in names:
        machine = cluster.machines[name]
        assert machine.database is not None
        assert set(cluster.acknowledged) <= machine.database.tables[TRAFFIC].keys()
        assert machine.database.checksums() == leader.database.checksums()
        assert machine.election_timeout_ms == NORMAL_MS
        # What each one knows in truth, whatever was written down about it.
        known = cluster.raft.oneds[name].servers.get(leader.server_id)
        assert known == servers[leader.server_id], name
