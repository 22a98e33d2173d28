"""The tool as a run of it is wired, on a simulated cluster."""

import concurrent.futures
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from tests.fakes.reporter import ListReporter
from tests.fakes.simulated import cluster as simulated
from tests.fakes.simulated.cluster import NORMAL_MS, PASSWORD, TRAFFIC, USER, VIP, SimulatedCluster
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.stages import Staging
from tests.fakes.store import MemoryStore
from tests.fakes.wanted import ELSEWHERE, STEERED_MS, image

from onebaton.config.schema import Gates, OnedConfig, Timeouts
from onebaton.cutover.rollback import plan_finalize, plan_rollback
from onebaton.errors import OnebatonError, UnavailableError
from onebaton.model import Image, Secret, Vip, World
from onebaton.planner import plan_roll
from onebaton.rollout.bootstrap import plan_bootstrap
from onebaton.rollout.boundaries import Boundaries, Run
from onebaton.rollout.plan import Plan
from onebaton.rollout.repair import plan_abort, plan_park, plan_replace, plan_swap_back, plan_unpark
from onebaton.rollout.runner import Chronicle, Clearance, Runner
from onebaton.rollout.situation import Condemned, Wanted
from onebaton.rollout.stage_progress import progress_of
from onebaton.rollout.steps.step import Site, Step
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
    :ivar chronicle: what happened in its last run.
    :ivar require_lock: raises an error if another run took its lock.
    """

    cluster: SimulatedCluster
    wanted: Wanted
    before: Callable[[Step], None] = lambda _action: None
    staging: Staging | None = None
    chronicle: Chronicle | None = None
    reporter: ListReporter = field(default_factory=ListReporter)
    stop: threading.Event = field(default_factory=threading.Event)
    require_lock: Callable[[], None] = lambda: None

    def bootstrap(self) -> list[str]:
        """Found the zone; ids of the steps taken."""
        return self._run(self._observe_any, lambda world: plan_bootstrap(self.wanted, world))

    def roll(self) -> list[str]:
        """Roll it; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_roll(self.wanted, world))

    def rollback(self) -> list[str]:
        """Take a cut-over back; ids of the steps taken."""
        return self._run(
            partial(self.observe, for_rollback=True),
            lambda world: plan_rollback(world) if world.prior else Plan(),
        )

    def finalize(self) -> list[str]:
        """Make a cut-over final; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_finalize(world, self.wanted.size))

    def abort(self) -> list[str]:
        """Go back to the generation that a roll began with; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_abort(self.wanted, world))

    def swap_back(self) -> list[str]:
        """Undo a swap, ``wanted`` being what it began with; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_swap_back(self.wanted, world))

    def park(self, node: str) -> list[str]:
        """Take a server out of service; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_park(self.wanted, world, node))

    def unpark(self, node: str) -> list[str]:
        """Bring it back; ids of the steps taken."""
        return self._run(self.observe, lambda world: plan_unpark(self.wanted, world, node))

    def replace(self, condemned: Condemned) -> list[str]:
        """Replace a machine by a new one; ids of the steps taken."""
        goal = replace(self.wanted, condemned=condemned)
        return self._run(self.observe, lambda world: plan_replace(goal, world))

    def observe(self, *, for_rollback: bool = False) -> World:
        addresses = [address for slot in self.wanted.slots.values() for address in slot]
        return Observer(
            self.cluster.api,
            self.cluster.frontends,
            self.cluster.platform,
            endpoints=[endpoint(a) for a in (VIP, *addresses)],
            max_lag_records=self.wanted.gates.max_lag_records,
            clock=self.cluster.clock,
            prior=self.cluster.priors.load(),
            for_rollback=for_rollback,
        ).look()

    def _observe_any(self) -> World:
        try:
            return self.observe()
        except UnavailableError:
            return observe_nodes(self.cluster.platform, self.cluster.frontends)

    @property
    def site(self) -> Site:
        """What its steps work with."""
        cluster = self.cluster
        return Site(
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
            priors=cluster.priors,
            max_outage_s=self.wanted.cut.max_outage_s,
            require_lock=self.require_lock,
        )

    def _run(self, look, decide) -> list[str]:
        site = self.site
        chronicle = self.chronicle = Chronicle("run", site.clock)
        runner = Runner(
            site=site,
            reporter=site.reporter,
            observe=look,
            decide=decide,
            journal=Journal(MemoryStore(), site.clock, "run"),
            stop=self.stop,
            hand_back="onebaton rollout",
            chronicle=chronicle,
        )
        reached = self._staged(site, chronicle) if self.staging is not None else _go_on
        runner.run(before=self.before, reached=reached)
        return [step.step_id for step in chronicle.steps]

    def _staged(self, site: Site, chronicle: Chronicle) -> Callable[[World, Plan], Clearance]:
        staging = self.staging
        assert staging is not None
        image = self.wanted.image
        between = Boundaries(
            run=Run("z", image.version, image.digest, *AGAIN, until=staging.until),
            chronicle=chronicle,
            settings=staging.settings,
            note=progress_of(staging.store),
            observe=self.observe,
            api=site.api,
            clock=site.clock,
            reporter=site.reporter,
            stop=self.stop,
            run_program=staging.hooks.run,
            notify=staging.notices.append,
        )
        return between.reached


def _go_on(_world: World, _plan: Plan) -> Clearance:
    return Clearance.GO


def running_zone(
    goal: Wanted,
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


def assert_rolled(cluster: SimulatedCluster, goal: Wanted) -> None:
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
