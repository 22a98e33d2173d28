"""Runs the production use cases on a simulated cluster, without the command line."""

import concurrent.futures
import contextlib
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from ipaddress import IPv4Address
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from tests.fakes.desired import ELSEWHERE, image
from tests.fakes.reporter import ListReporter
from tests.fakes.simulated import cluster as simulated
from tests.fakes.simulated.cluster import NORMAL_MS, PASSWORD, SOLO, TRAFFIC, SimulatedCluster
from tests.fakes.simulated.context import context_class, make_folder
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.stages import Staging
from tests.fakes.store import MemoryStore

from onebaton import usecases
from onebaton.context.context import Context
from onebaton.core.config.hypervisors import HostUpgradeConfig
from onebaton.core.config.inventory import VerifyConfig
from onebaton.core.config.load import load
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import OnebatonError
from onebaton.core.model.image import Image
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import World
from onebaton.core.options import HostRequest, Options
from onebaton.core.state.lock import this_process
from onebaton.core.util import signals
from onebaton.core.views import ReportView
from onebaton.machines.image.catalogue import Catalogue
from onebaton.output.report import kept
from onebaton.upgrade.rehearsal.rehearse import key_of, save_rehearsal
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.events import StepBegun
from onebaton.upgrade.rollout.steps.step import Step, StepContext
from onebaton.usecases.shared import observation
from onebaton.usecases.shared.change import change

OLD, NEW = image("6.10.0"), image("6.10.5")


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


@cache
def _base_config() -> ClusterConfig:
    with tempfile.TemporaryDirectory() as directory:
        return load(make_folder(Path(directory)))


@cache
def _catalogue(images: tuple[Image, ...]) -> Catalogue:
    catalogue = Catalogue(MemoryStore())
    for one in images:
        catalogue.add(replace(one, platform="fake"))
    return catalogue


@dataclass
class Tool:
    """One run of onebaton, whose configuration asks for the desired state.

    Each method named after a command returns the ids of the steps that it took.

    :ivar before: is called before each step that is probed.
    :ivar report: of its last run.
    :ivar require_lock: raises an error if another run took its lock.
    :ivar hosts: with them, the configuration has the section ``hypervisors`` of ``host_settings``.
    """

    cluster: SimulatedCluster
    desired: DesiredState
    before: Callable[[Step], None] = lambda _step: None
    staging: Staging = field(default_factory=lambda: Staging(store=None))
    report: ReportView | None = None
    reporter: ListReporter = field(default_factory=ListReporter)
    stop: threading.Event = field(default_factory=threading.Event)
    require_lock: Callable[[], None] = lambda: None
    hosts: SimulatedHosts | None = None
    host_settings: dict[str, object] = field(default_factory=dict)
    tracks_changes: bool = False

    def bootstrap(self) -> list[str]:
        return self._run(usecases.bootstrap.bootstrap)

    def roll(self) -> list[str]:
        return self._run(usecases.rollout.roll_out)

    def rollback(self, *, discard: bool = False) -> list[str]:
        return self._run(lambda context: usecases.rollback.roll_back(context, discard=discard))

    def verify(self) -> None:
        if (failure := usecases.verify.verify_cloud(self._context())[1]) is not None:
            raise failure

    def check_rollback(self) -> None:
        usecases.rollback_check.check_rollback(self._context())

    def recover(self, *use: str, rows: Sequence[str] = ()) -> list[str]:
        return self._run(usecases.recover.recover, use, (), rows)

    def finalize(self) -> list[str]:
        return self._run(usecases.finalize.finalize)

    def abort(self) -> list[str]:
        return self._run(usecases.abort.abort_rollout)

    def park(self, node: str) -> list[str]:
        return self._run(usecases.park.park, node)

    def unpark(self, node: str) -> list[str]:
        return self._run(usecases.park.unpark, node)

    def switch_over(self, node: str | None = None) -> list[str]:
        return self._run(lambda context: usecases.switchover.switch_over(context, node))

    def replace(self, node: str) -> list[str]:
        return self._run(usecases.replace.replace_node, node)

    def upgrade_hosts(self, request: HostRequest | None = None) -> list[str]:
        return self._run(usecases.hypervisors.upgrade_hosts, request or HostRequest())

    def observe(self) -> World:
        return observation.observe_once(self._context())

    def observe_after_election(self) -> World:
        return observation.observe(self._context())

    @property
    def ctx(self) -> StepContext:
        return change.make_step_context(self._context())

    def _run(self, use_case: Callable[..., ReportView], *arguments: object) -> list[str]:
        with (
            mock.patch.object(
                signals, "stop_on_signals", return_value=contextlib.nullcontext(self.stop)
            ),
            mock.patch.object(kept, "FORMATS", ("json",)),  # the others take long to render
        ):
            self.report = use_case(self._context(), *arguments)
        # The checks of the cloud are a row of the report, and no planned step.
        return [step.step_id for step in self.report.steps if not step.step_id.startswith("verify")]

    def _context(self) -> Context:
        cluster, staging, cut = self.cluster, self.staging, self.desired.cut
        store = staging.store or cluster.store
        if cut.rehearsal is not None:
            rehearsal = replace(cut.rehearsal, began_at=cluster.clock.now() - cut.rehearsal_age_s)
            save_rehearsal(store, key_of(f"1-{self.desired.image.version}"), rehearsal)
        simulated_context = context_class(
            cluster,
            config=self._configure(),
            password=Secret(PASSWORD),
            store=store,
            catalogue=_catalogue(cluster.images()),
            hold_lock=lambda _: contextlib.nullcontext(
                SimpleNamespace(require=self.require_lock, owner=this_process())
            ),
            open_probe=self._open_probe,
            open_webhook=lambda: contextlib.nullcontext(staging.notices.append),
            run_hook=staging.hooks.run,
            **(self.hosts.ports if self.hosts else {}),
        )
        options = Options(accepted=cut.accepted.words, until=staging.until)
        return simulated_context(options, self.reporter, lambda _question, _word: None)

    def _configure(self) -> ClusterConfig:
        base, desired = _base_config(), self.desired
        rollout = {
            "strategy": desired.strategy,
            "gates": desired.gates,
            "steered_election_timeout_ms": desired.preferred_timeout_ms,
            "track_changes": self.tracks_changes,
            "cut": desired.cut.method,
            "max_outage_s": desired.cut.max_outage_s,
        }
        solo = IPv4Address(SOLO) if SOLO in self.cluster.machines else None
        zone = {"size": desired.size, "single_server": solo}
        if self.cluster.other_zone is not None:
            zone |= self.cluster.other_zone.settings
        if self.hosts is not None:
            hosts = HostUpgradeConfig(**{"upgrade": True, "timeout_s": 20.0, **self.host_settings})
            verify = VerifyConfig(template="tiny", timeout_s=10.0)
            base = base.model_copy(update={"hypervisors": hosts, "verify": verify})
        return base.model_copy(
            update={
                "zone": base.zone.model_copy(update=zone),
                "image": base.image.model_copy(update={"version": desired.image.version}),
                "rollout": base.rollout.model_copy(update=rollout),
                "oned": desired.oned,
                "stages": self.staging.settings,
            }
        )

    @contextlib.contextmanager
    def _open_probe(self, **_: object) -> Iterator[object]:
        """The simulated cluster has its own clients."""

        def on(event: object) -> None:
            if isinstance(event, StepBegun):
                self.before(event.step)

        deaf = SimpleNamespace(on=lambda _event: None)
        yield SimpleNamespace(on=on, watch_vip_only=lambda: deaf, service_gaps=tuple, gaps=tuple)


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
