"""When a rollout checks the cloud: before a new node joins, and around the leader change.

The checks are not plan steps: the world does not show whether they passed, so each run repeats
them. After a failure, correct ``cluster.yaml`` and run again.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Protocol
from xml.etree.ElementTree import Element

from onebaton.checks.cloud.baseline import Baseline
from onebaton.checks.cloud.checks import NAMED, CloudError, Key, list_failures, list_remedies
from onebaton.checks.cloud.removed import Departure, Origins, Removal
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import RefusedError
from onebaton.core.model.facts import PremigrationStage
from onebaton.core.model.finding import Finding
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import CloudSurvey, Logins
from onebaton.core.model.world import Member, World
from onebaton.core.ports import Clock
from onebaton.core.series.faults import Pool
from onebaton.core.series.versions import version_key
from onebaton.core.state.store import Note
from onebaton.core.views import StepRow
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import served_cutover, stage_of
from onebaton.upgrade.rollout.recorder import RunRecorder
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.stages import StagedPlan
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision, Seed
from onebaton.upgrade.rollout.steps.step import StepContext, inventory_sources, leader_of

#: A zone with fewer servers survives no failure, and its next server must not wait for checks.
REDUNDANT = 3
#: A node that was updated this recently is not updated again before the leader changes.
FRESH_S = 30.0


@dataclass(frozen=True, slots=True)
class Findings:
    """The checks' failures, short labels of what was checked, and warnings of future failures.

    :param tolerated: failures that do not block, and checks that could not run.
    """

    failures: tuple[Finding, ...] = ()
    checked: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    tolerated: tuple[Finding, ...] = ()

    @property
    def losses(self) -> list[str]:
        """The items of the failures that an error names."""
        return [failure.id for failure in self.failures[:NAMED]]


@dataclass(frozen=True, slots=True)
class Generations:
    """What is compared before a rollback.

    :param new: the new leader, or another new node with a readable database.
    :param old: the old servers, their leader first.
    :param servers: their addresses or names, as their zone lists them.
    :param passed: the old leader's checks that passed before the cut.
    :param endpoint: the new leader's API, if there is a leader.
    """

    new: SshTarget
    old: Sequence[SshTarget]
    servers: frozenset[str]
    passed: frozenset[Key]
    endpoint: str | None


class Cloud(Protocol):
    """What the cloud depends on besides its database, as the front-ends see it."""

    def compare(
        self, ctx: StepContext, world: World, nodes: Sequence[SshTarget], gone: Collection[str] = ()
    ) -> tuple[Baseline, Findings]:
        """Find what works on the leader but not on these seeded nodes; publish their host keys.

        :param gone: the items that the nodes lack on purpose.
        """

    def read_origins(self, host: SshTarget, removal: Removal) -> Origins:
        """Read where a node's ports come from, and what it has of these inputs."""

    def list_hooks(self, leader: SshTarget) -> Mapping[str, str]:
        """The path of the program of each hook that runs on the leader, by its name."""

    def locate_images(self, leader: SshTarget) -> Mapping[str, tuple[str, str]]:
        """The directory of each datastore that has images, and where links lead from there."""

    def count_templates(self, leader: Member, name: str) -> int:
        """How many VM templates have this name."""

    def compare_files(self, ctx: StepContext, leader: SshTarget, node: SshTarget) -> list[Finding]:
        """Find the files and programs that the cloud needs, and that a rehearsal's node lacks."""

    def verify(
        self, ctx: StepContext, world: World, baseline: Baseline, *, strict: bool
    ) -> Findings:
        """Check all servers, the ports of the virtual IP, the monitoring, and the canary.

        :param strict: everything has to work; otherwise only what the baseline has.
        """

    def check_old_servers(self, generations: Generations, clock: Clock) -> Findings:
        """Find what works on a new node but not on the stopped old servers."""

    def survey(self, leader: Member, *, log_in: Logins) -> CloudSurvey:
        """List the drivers in use; with ``log_in``, also the software of the hypervisors."""

    def read_pool(self, leader: Member, pool: Pool) -> Iterator[Element]:
        """Yield the objects of a pool. Each is valid only until the next."""


@dataclass(slots=True)
class CloudGuard:
    """The checks of one run. ``retry_command`` is the command that repeats the run."""

    cloud: Cloud
    ctx: StepContext
    note: Note[Baseline]
    retry_command: str
    warnings: list[str] = field(default_factory=list)
    #: What the rollout's plan has named as going on purpose.
    departures: Sequence[Departure] = ()
    #: When each node was last updated and compared.
    _compared: dict[SshTarget, float] = field(default_factory=dict)

    def compare_new_nodes(self, desired: DesiredState, staged: StagedPlan) -> bool:
        """Compare the nodes that this run has not compared yet; return whether there were any."""
        if nodes := self._list_new(desired, staged, since=-math.inf):
            self._require_like_leader(desired, staged.world, nodes)
        return bool(nodes)

    def update_nodes(self, desired: DesiredState, staged: StagedPlan) -> None:
        """Right before the leader changes: update and compare the new nodes again."""
        since = self.ctx.clock.monotonic() - FRESH_S
        if nodes := self._list_new(desired, staged, since=since):
            self._require_like_leader(desired, staged.world, nodes)

    def _list_new(
        self, desired: DesiredState, staged: StagedPlan, *, since: float
    ) -> list[SshTarget]:
        """The seeded nodes that can be compared with the leader, and were not since that time."""
        steps, world = staged.plan.steps, staged.world
        situation = Situation(desired, world)
        if not steps or isinstance(steps[0], Provision | Seed | Destroy):
            return []
        if not situation.old_leads and len(world.members) < REDUNDANT:
            return []
        hosts = []
        for spec in situation.targets if situation.old_leads else situation.waiting:
            node, facts = situation.node_of(spec), situation.facts_of(spec)
            if node is not None and facts is not None and (facts.database or facts.premigrated):
                hosts.append(node.host)
        return [host for host in hosts if self._compared.get(host, -math.inf) <= since]

    def _update(self, world: World, nodes: Sequence[SshTarget]) -> None:
        """The operator may have changed the old servers, or cluster.yaml, since the seed."""
        ctx, leader = self.ctx, leader_of(world).host
        ctx.reporter.progress(f"copying secrets, files and configuration from {leader.name}")
        ctx.frontends.secrets.copy_secrets(leader, nodes)
        ctx.frontends.configuration.apply_inventory(inventory_sources(world, nodes), nodes)
        ctx.frontends.configuration.inherit_configuration(
            leader, nodes, accepted=ctx.accepted.items
        )

    def _require_like_leader(
        self, desired: DesiredState, world: World, nodes: Sequence[SshTarget]
    ) -> None:
        ctx = self.ctx
        outside = [*(m.server.address for m in world.members), *(vip.address for vip in ctx.vips)]
        with ExitStack() as stand_bys:
            for host in nodes:
                facts = world.node_facts.get(host.name)
                if facts is not None and stage_of(facts) is PremigrationStage.HELD:
                    stand_bys.enter_context(ctx.cutover.standby.suspended(host, outside=outside))
            self._update(world, nodes)
            gone = self._list_gone(nodes)
            baseline, findings = self.cloud.compare(ctx, world, nodes, gone)
        self._warn(findings.warnings)
        names = ", ".join(node.name for node in nodes)
        if findings.failures:
            raise RefusedError(
                f"the cloud would not work on {names}; the old generation still serves",
                details=[*list_failures(findings.failures)],
                resolution=f"{list_remedies(findings.failures)} Then: {self.retry_command}. "
                f"For another image, run `onebaton abort` before the bake. {_offer(findings)}",
                losses=findings.losses,
            )
        if findings.checked:
            self.ctx.reporter.note(f"checked from {names}: {', '.join(findings.checked)}")
        if Situation(desired, world).old_leads:
            release = leader_of(world).version or ""
            baseline = replace(baseline, digest=desired.build, release=release)
            self.note.save(self._with_unverified(baseline, world).without(gone))
        self._compared |= dict.fromkeys(nodes, ctx.clock.monotonic())

    def _list_gone(self, nodes: Sequence[SshTarget]) -> set[str]:
        units = frozenset(one.unit for one in self.departures if one.proof != "none")
        read = partial(self.cloud.read_origins, removal=Removal(units=units))
        seen = on_all(nodes if units else (), read).values()
        return {one.item for one in self.departures if all(map(one.is_shown_by, seen))}

    def _with_unverified(self, baseline: Baseline, world: World) -> Baseline:
        """A rollout that repairs a failed one has to restore what that one lost."""
        unverified = self.note.load()
        if unverified is None or not unverified.is_due(world):
            return baseline
        return replace(
            baseline,
            passed=tuple(sorted({*unverified.passed, *baseline.passed})),
            ports=tuple(sorted({*unverified.ports, *baseline.ports})),
            answered=tuple(sorted({*unverified.answered, *baseline.answered})),
            monitored=tuple(sorted({*unverified.monitored, *baseline.monitored})),
            sites=tuple((dict(baseline.sites) | dict(unverified.sites)).items()),
        )

    def has_compared(self, desired: DesiredState) -> bool:
        """Whether new nodes of this unfinished rollout have passed, in this run or an earlier."""
        noted = self.note.load()
        return noted is not None and noted.digest == desired.build and not noted.is_verified

    def is_due(self, world: World) -> bool:
        """Whether the cloud has not been verified since the leader changed."""
        baseline = self.note.load()
        return baseline is not None and baseline.is_due(world)

    def has_gone_back(self, world: World) -> bool:
        """Whether the leader runs an older release than the one that it was compared with."""
        baseline, release = self.note.load(), leader_of(world).version
        return bool(baseline and release and version_key(release) < version_key(baseline.release))

    def verify(
        self,
        world: World,
        recorder: RunRecorder,
        *,
        strict: bool = False,
        ctx: StepContext | None = None,
    ) -> None:
        """Verify the cloud, add that step to the report, and raise CloudError on failure."""
        clock, baseline = self.ctx.clock, self.note.load()
        started_at, begin = clock.now(), clock.monotonic()
        expected = baseline or Baseline()
        if world.leader is not None and world.leader.version:
            expected = expected.expect_of(world.leader.version)
        findings = self.cloud.verify(ctx or self.ctx, world, expected, strict=strict)
        unsynced, in_sync = self.ctx.role.reached_in(world).verify()
        checked = (*findings.checked, *filter(None, [in_sync]))
        findings = replace(findings, failures=(*findings.failures, *unsynced), checked=checked)
        self._warn(findings.warnings)
        if findings.failures or findings.checked:
            proved = "" if findings.failures else ", ".join(findings.checked)
            took_s = clock.monotonic() - begin
            row = StepRow("verify:cloud", "verify the cloud", started_at, took_s, "done", proved)
            recorder.steps.append(replace(row, outcome="failed") if findings.failures else row)
        is_due = baseline is not None and baseline.is_due(world)
        if findings.failures:
            kept = "The old machines are kept. " if is_due else ""
            is_cut = (record := served_cutover(world)) is not None and not record.is_rolled
            back = " `onebaton rollback` restores them." if kept and is_cut else ""
            raise CloudError(
                findings.failures,
                f"{kept}Then: {self.retry_command}.{back} {_offer(findings)}",
                findings.losses,
            )
        if baseline is not None and is_due:
            self.note.save(replace(baseline, is_verified=True))

    def warn_of_differences(self, world: World) -> None:
        """Give the hypervisors all host keys after a repair, and compare the nodes."""
        leader = world.leader
        if leader is None:
            return
        # A new leader's keys are given to the hypervisors in the same way as those of the others.
        nodes = [host for host in inventory_sources(world, [leader.host]) if host.identity]
        if nodes:
            _, findings = self.cloud.compare(self.ctx, world, nodes)
            self._warn(list_failures(findings.failures))

    def _warn(self, warnings: Iterable[str]) -> None:
        for warning in warnings:
            if warning not in self.warnings:
                self.warnings.append(warning)
                self.ctx.reporter.warn(warning)


def _offer(findings: Findings) -> str:
    options = offer_losses(findings.losses)
    return f"To proceed without these items, name them in inventory.dropped, or pass: {options}"
