"""Decides what is left of a rollout, and composes that for a review."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import onebaton
from onebaton.checks.cloud.removed import Departure
from onebaton.checks.health.check import DoctorInputs
from onebaton.checks.health.doctor import (
    diagnose,
    find_blockers,
    list_plan_warnings,
    without_busy_members,
)
from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import in_background
from onebaton.core.config.load import load
from onebaton.core.config.types import SecretSource
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.node import Preview
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import World
from onebaton.core.options import Options
from onebaton.core.state.secrets import resolve, withhold_secret_env
from onebaton.machines.definition.records import digest_overlay
from onebaton.machines.node_files.overlay.directory import read_overlay
from onebaton.maintenance.hypervisors.step import as_transitions
from onebaton.maintenance.hypervisors.upgrade import FleetUpgrade, can_reach_hosts
from onebaton.maintenance.hypervisors.waves import Wave, plan_after
from onebaton.output.review.artefact import Artefact, PlannedPlatform, PlanOptions
from onebaton.output.review.compose import (
    PlanRequest,
    Remarks,
    compose,
    describe_platform,
    first_nodes,
)
from onebaton.output.review.settings import settings_of
from onebaton.upgrade.cutover.duration import Durations
from onebaton.upgrade.operations.handover.limits import describe_fallback
from onebaton.upgrade.planner import PlanView, describe_roll, plan_roll
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.numbers import StepNumbers
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.stages import WINDOW_STAGES, StagedPlan, assign_stages
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.forecast import read_durations
from onebaton.usecases.shared.hypervisors.run import list_host_warnings, observe_hosts
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.check_inputs import collect_inputs
from onebaton.usecases.shared.planning.foreseen import refuse_foreseen
from onebaton.usecases.shared.planning.going_back import judge_going_back
from onebaton.usecases.shared.planning.removals import find_departures
from onebaton.usecases.shared.planning.workloads import advise_trials, judge_trials
from onebaton.usecases.shared.target.outdated import Differences, compare_repository
from onebaton.usecases.shared.target.renewal import plan_renewal
from onebaton.usecases.shared.target.target import Target

#: How long the zone is watched for an election before a plan, in seconds: four heartbeats.
WATCHED_S = 2.0
HOUR_S = 3600.0


@dataclass(frozen=True, slots=True)
class Decision:
    """A plan, and what it was decided on; ``examined`` is ``None`` if the doctor was not needed.

    :param plan: for the front-ends.
    :param waves: of the hypervisors: before the leader changes, and afterwards.
    :param preflight: what was read on the hypervisors for them.
    :param numbered: the ids of the steps as an earlier plan of this rollout has numbered them.
    :param effects: on VMs, templates and services, as far as they do not refuse the rollout.
    :param advice: what the operator could still do before the rollout.
    :param renewal: of secrets. It comes first, so that new nodes are copied from current ones.
    :param departures: what the old leader has only from inputs that the repository has removed.
    """

    desired: DesiredState
    world: World
    plan: Plan
    examined: DoctorInputs | None
    waves: tuple[Sequence[Wave], Sequence[Wave]] = ((), ())
    host_warnings: tuple[str, ...] = ()
    preflight: FleetUpgrade | None = None
    numbered: tuple[str, ...] = ()
    differences: Differences = field(default_factory=Differences)
    renewal: Plan = field(default_factory=Plan)
    durations: Durations = field(default_factory=Durations)
    effects: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()
    departures: tuple[Departure, ...] = ()

    @property
    def warnings(self) -> tuple[str, ...]:
        differences = self.differences
        return (
            *self.advice,
            *self.effects,
            *map(str, self.departures),
            *differences.warnings,
            *differences.follow_ups,
            *self.host_warnings,
            *self._describe_fallback(),
        )

    def _describe_fallback(self) -> list[str]:
        leader = self.world.leader
        if self.leader_change is None or leader is None or leader.version is None:
            return []
        text = describe_fallback(leader.version, self.desired.image.version)
        return [text] if text else []

    @property
    def staged(self) -> StagedPlan:
        return assign_stages(self.world, self.plan, self.desired.build)

    @property
    def leader_change(self) -> int | None:
        """The position of the step that changes the leader."""
        return next((n for n, s in enumerate(self.plan.steps) if s.stage in WINDOW_STAGES), None)

    @property
    def whole_plan(self) -> Plan:
        """The plan to show, with the waves in their places."""
        steps, at = self.plan.transitions, self.leader_change or 0
        end = len(steps)
        if Situation(self.desired, self.world).goes_back:
            # The cloud is verified with the older drivers, before the old nodes are destroyed.
            end -= self.staged.remaining.count("retired")
        early = as_transitions(self.waves[0], steps[at].before if steps else self.world.quorum)
        late = as_transitions(self.waves[1], steps[end - 1].after if steps else self.world.quorum)
        return Plan((*self.renewal, *steps[:at], *early, *steps[at:end], *late, *steps[end:]))

    @property
    def numbers(self) -> StepNumbers:
        return StepNumbers.resume(self.numbered, [step.id for step in self.whole_plan.steps])

    def describe(self) -> PlanView:
        view = describe_roll(self.desired, self.world, self.whole_plan)
        numbers = self.numbers
        steps = tuple(replace(row, number=numbers.reach(row.step_id)) for row in view.steps)
        view = replace(view, steps=steps, warnings=(*view.warnings, *self.warnings))
        view = replace(view, changes=self.differences.changes)
        view = replace(view, duration_s=self.durations.estimate_command([s.step_id for s in steps]))
        if self.examined is None:
            return view
        checkup, placement = self.examined.checkup, self.examined.placement
        return replace(
            view,
            carried=checkup.carried,
            jobs=checkup.jobs,
            warnings=(*view.warnings, *checkup.lost, *list_plan_warnings(self.examined)),
            hosts={name: placement.host_of[name] for name in placement.new},
        )


def decide(context: Context, target: Target, world: World) -> Decision:
    """Plan what is left of the rollout. Nothing may be changed before these checks have passed.

    :raises RefusedError: if another change is unfinished, or if the planner, the platform or the
        doctor finds a reason against the rollout.
    """
    decision = plan_steps(context, target, world)
    desired, plan = decision.desired, decision.plan
    require_platform(context, decision)
    examined, begun = _ask_doctor(context, desired, world, plan), context.notes.rollout.load()
    numbered = begun.steps if begun and begun.build == desired.build else ()
    return replace(decision, examined=examined, numbered=numbered)


def require_platform(context: Context, decision: Decision) -> None:
    """Refuse unless the platform can create the plan's first nodes."""
    nodes = first_nodes(decision.world, decision.plan)
    # While the zone has no leader, the hand-over comes first, and does not wait for the platform.
    if nodes is not None and without_busy_members(decision.desired, decision.world) is not None:
        context.platform.pending(nodes)


def add_hosts(context: Context, decision: Decision, only: frozenset[int] | None = None) -> Decision:
    """Run the hypervisors' pre-flight, and plan their waves, if the rollout includes them."""
    world, release = decision.world, decision.desired.image.version
    if not (context.config.upgrades_hosts and can_reach_hosts(world)):
        return decision
    upgrade = observe_hosts(context, world, "plan", release, only=only)
    upgrade.check(world)
    early, late = list[Wave](), upgrade.plan(world)
    if decision.leader_change is not None:
        is_cut = any(step.restarts_zone for step in decision.plan.steps)
        if not is_cut and not world.kept_servers:  # a roll keeps no old front-end
            upgrade.goal = replace(upgrade.goal, defers_front_ends=False)
        drivers = upgrade.fleet.drivers if leader_of(world).version == release else release
        early, late = late, plan_after(upgrade.goal, upgrade.fleet, late, drivers)
    warnings = list_host_warnings(upgrade, [*early, *late])
    return replace(decision, waves=(early, late), host_warnings=warnings, preflight=upgrade)


def show_plan(context: Context) -> PlanView:
    world = observe(context, with_rate=True)
    return add_hosts(context, decide(context, Target(context), world)).describe()


def read_settings(options: Options) -> dict[str, str]:
    """The settings in the configuration file now: it may be changed while a rollout runs."""
    config = load(options.config, version=options.version, state=options.state)
    settings = settings_of(config, options.config.absolute().parent)
    if files := digest_overlay(read_overlay(config.configuration)):
        settings["configuration.files"] = files
    return settings


def plan_steps(context: Context, target: Target, world: World) -> Decision:
    desired = target.choose(world)
    findings = [*context.notes.read_pending().against_rollout(desired, world)]
    refuse_if_any(desired.zone, findings, retry_command="onebaton plan")
    plan = plan_roll(desired, world)
    differences = compare_repository(context, target, world, plan)
    durations = read_durations(context, desired.cut.rehearsal)
    decision = Decision(desired, world, plan, None, differences=differences, durations=durations)
    if decision.staged.must_continue or target.compare(world).is_committed:
        return decision
    situation = Situation(desired, world)
    refuse_foreseen(context, situation)
    going_back = judge_going_back(context, situation, "onebaton plan")
    return replace(
        decision,
        effects=(*going_back, *judge_trials(context, situation)),
        advice=advise_trials(context, situation),
        departures=find_departures(context, situation),
        renewal=plan_renewal(context, world),
    )


def _ask_doctor(
    context: Context, desired: DesiredState, world: World, plan: Plan
) -> DoctorInputs | None:
    """Refuse for a blocker, but ignore what an interrupted step left: that step repairs it."""
    settled = without_busy_members(desired, world) if plan.steps else None
    if settled is None:
        return None
    context.reporter.progress(f"examining the zone for {WATCHED_S:g} s")
    inputs = collect_inputs(context, desired, settled, window_s=WATCHED_S)
    refuse_if_any(desired.zone, find_blockers(inputs), retry_command="onebaton plan")
    return inputs


def compose_plan(context: Context, world: World) -> tuple[Decision, Artefact]:
    """As :func:`decide`, with the platform's preview, which is made while the zone is watched."""

    def ask_platform() -> PlannedPlatform:
        preview = platform.preview(nodes) if nodes is not None else Preview(())
        return describe_platform(platform.kind, platform.recorded(), preview)

    platform, options = context.platform, context.options
    decision = plan_steps(context, Target(context), world)
    desired, plan = decision.desired, decision.plan
    nodes = first_nodes(world, plan)
    with in_background(ask_platform) as asking:
        examined = _ask_doctor(context, desired, world, plan)
        previewed = asking.result()
    situation, now = Situation(desired, world), context.clock.now()
    decision = add_hosts(context, replace(decision, examined=examined))
    request = PlanRequest(
        onebaton=onebaton.__version__,
        options=PlanOptions(options.version, options.cut, tuple(sorted(options.accepted))),
        settings=read_settings(options),
        channel=context.config.image.channel,
        created_at=now,
        expires_at=now + context.config.plans.max_age_hours * HOUR_S,
    )
    remarks = Remarks(
        findings=diagnose(replace(examined, situation=situation)) if examined else (),
        carried=examined.checkup.carried if examined else (),
        jobs=examined.checkup.jobs if examined else (),
        changes=decision.differences.changes,
        warnings=decision.warnings,
    )
    artefact = compose(
        desired, world, decision.whole_plan, request=request, platform=previewed, remarks=remarks
    )
    return decision, artefact


def read_key(context: Context, text: str | None) -> Secret | None:
    """The key to sign a plan with, from ``env:NAME``, ``file:PATH`` or a path."""
    if text is None:
        return None
    if text.startswith("env:") and (name := text.removeprefix("env:")):
        source = SecretSource(env=name)
    else:
        source = SecretSource(file=Path(text.removeprefix("file:")).expanduser().absolute())
    withhold_secret_env(source)
    return resolve(source, key="--sign-key", reporter=context.reporter, whole=True)
