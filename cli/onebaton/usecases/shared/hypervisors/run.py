"""What all commands that upgrade hypervisors share: the pre-flight, and taking the waves."""

import re
from collections.abc import Sequence
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import node_at
from onebaton.core.model.world import World
from onebaton.core.options import HostRequest
from onebaton.core.util.plural import plural
from onebaton.maintenance.hypervisors.record import Records
from onebaton.maintenance.hypervisors.step import WavePlan, as_transitions
from onebaton.maintenance.hypervisors.upgrade import FleetUpgrade
from onebaton.maintenance.hypervisors.waves import Goal, Wave, Work, warn_of_bridges
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.stage_control.boundaries import explain_closed
from onebaton.usecases.shared.change.change import Change, make_step_context
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.servers import park_server, unpark_server


def observe_hosts(
    context: Context,
    world: World,
    command: str,
    release: str | None,
    *,
    request: HostRequest | None = None,
    only: frozenset[int] | None = None,
    seen: FleetUpgrade | None = None,
) -> FleetUpgrade:
    """The parameters are those of :class:`Goal`; ``command`` resumes the run."""
    servers = (*(member.server for member in world.members), *world.kept_servers)
    is_adopted = any(node_at(server.address, world.nodes) is None for server in servers)
    kept = world.last_cutover.old_release if world.last_cutover and world.kept_servers else ""
    settings, request = context.config.host_upgrade, request or HostRequest()
    upgrade = FleetUpgrade(
        context.host_pool,
        context.host_machines,
        Records(context.store),
        Goal(settings, release, request, only, is_adopted, kept),
        context.config.verification,
        context.reporter,
        context.options.command_line(command),
        context.accepted.items,
    )
    if seen is not None:
        upgrade.reuse(seen)
    upgrade.observe(world)
    return upgrade


def list_host_warnings(upgrade: FleetUpgrade, waves: Sequence[Wave]) -> tuple[str, ...]:
    settings = upgrade.goal.settings
    warnings = [*upgrade.list_left(), *upgrade.list_side_effects()]
    warnings += warn_of_bridges(upgrade.fleet, waves)
    if waves and upgrade.verify.template is None and not settings.templates:
        warnings.append("no canary VM will test the hypervisors: set verify.template")
    return tuple(warnings)


def require_window(context: Context, wave: Wave, retry_command: str) -> None:
    """Drivers follow the leader at any time, and hosts that are out of service do not wait."""
    reason = explain_closed(context.config.stages.opened, context.clock.now())
    if reason is not None and not (wave.is_drivers_only or wave.is_resumed):
        raise RefusedError(
            "the hypervisors' upgrade needs a maintenance window, and none is open",
            details=[reason, f"it would begin with: {wave}"],
            resolution=f"In that window, run: {retry_command}",
        )


class HostRun:
    """Takes the waves as steps of a change, and is their ``Operator``.

    :ivar notes: for the report.
    """

    def __init__(self, change: Change) -> None:
        self._change, self._context = change, change.context
        self.notes: list[str] = []
        self.has_begun = False
        self._sound: set[int] = set()
        self._failure: StepFailedError | None = None

    def begin(
        self,
        release: str | None,
        *,
        request: HostRequest | None = None,
        only: frozenset[int] | None = None,
        seen: FleetUpgrade | None = None,
        world: World | None = None,
    ) -> tuple[World, FleetUpgrade]:
        """Observe the hosts, once what a killed run had begun has ended.

        ``seen`` and ``world`` are observations that the caller has just made.
        """
        self.has_begun = True
        context, command = self._context, self._change.command
        switchover, records = context.notes.switchover.load(), Records(context.store).hosts.values()
        if switchover is not None and any(switchover.leader in r.front_ends for r in records):
            self.park(switchover.leader)
            world = None
        # A former leader's drivers need the scripts and the libvirt that the hosts have now.
        if context.driver_results.finish(world):
            world = None
        world = world or observe(context)
        upgrade = observe_hosts(
            context, world, command, release, request=request, only=only, seen=seen
        )
        upgrade.sound = self._sound
        upgrade.wait_for_interrupted(make_step_context(context), world)
        return world, upgrade

    def take_waves(self, upgrade: FleetUpgrade) -> None:
        """The pre-flight must have passed."""

        def decide(world: World) -> Plan:
            upgrade.observe(world)
            waves = upgrade.plan(world)
            for wave in waves[:1]:
                require_window(self._context, wave, upgrade.retry_command)
            return WavePlan(as_transitions(waves, world.quorum, partial(upgrade.execute, self)))

        for effect in upgrade.list_side_effects():
            self.warn(effect)
        self._change.take_steps(decide, inherits_stop=True)
        for failure in upgrade.release_former_drivers():
            self.warn(failure)

    def conclude(self, upgrade: FleetUpgrade) -> None:
        """Note the result after the last waves of a command."""
        if done := upgrade.count_done():
            self.notes.append(f"{plural(done, 'hypervisor has', 'hypervisors have')} passed")
        self.notes += upgrade.list_left()
        self._failure = upgrade.find_failure()
        upgrade.records.is_rolling_back &= self._failure is not None
        upgrade.records.save()

    def prepare(
        self,
        release: str | None,
        only: frozenset[int] | None,
        seen: FleetUpgrade | None = None,
        world: World | None = None,
    ) -> FleetUpgrade:
        """Check the hosts and take their waves, as a part of a change of the front-ends."""
        world, upgrade = self.begin(release, only=only, seen=seen, world=world)
        upgrade.check(world)
        self.take_waves(upgrade)
        upgrade.protect_deferred(world)
        return upgrade

    def upgrade(
        self, release: str | None, only: frozenset[int] | None = None, *, notes: Sequence[str] = ()
    ) -> None:
        """The same as the last part; ``notes`` are for the report of a failure."""
        with self._change.reporting_failure(notes=notes):
            self.conclude(self.prepare(release, only))

    def require_no_failure(self, notes: Sequence[str] = ()) -> None:
        """Failures within the limit let a run continue, but not succeed."""
        with self._change.reporting_failure(notes=notes):
            if self._failure is not None:
                raise self._failure

    # The operator of the waves

    def park(self, node: str) -> None:
        park_server(self._change, node, may_switch_over=True)

    def unpark(self, node: str) -> None:
        unpark_server(self._change, node)

    def run_command(self, work: Work, release: str) -> None:
        settings = self._context.config.host_upgrade
        values = {"host": work.host.name, "address": work.machine.ssh.address, "version": release}
        fill = partial(re.compile(rf"\{{({'|'.join(values)})\}}").sub, lambda m: values[m[1]])
        variables = {f"ONEBATON_{name.upper()}": value for name, value in values.items()}
        what = f"hypervisors.command for {work.host.name}"
        command = [*map(fill, settings.command)]
        if status := self._context.run_hook(command, variables, settings.timeout_s, what):
            raise StepFailedError(f"hypervisors.command exited with status {status}")

    def warn(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)
            self._context.reporter.warn(text)
