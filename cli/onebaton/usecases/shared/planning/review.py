"""How a rollout's plan was approved: as a reviewed file, or at the prompt."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import asdict, replace
from pathlib import Path

import onebaton
from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.model.world import World
from onebaton.core.state.store import DirectoryStore
from onebaton.output.review.artefact import AnyArtefact, Artefact, essence
from onebaton.output.review.compose import digest_rehearsal
from onebaton.output.review.guard import PlanGuard, PlanInputs
from onebaton.output.review.plan_file import PlanFile
from onebaton.upgrade.planner import PlanView, plan_roll
from onebaton.upgrade.rehearsal.rehearse import newest_rehearsal
from onebaton.upgrade.rollout.events import Event
from onebaton.upgrade.rollout.plan import Plan
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.plan import Decision, read_settings

#: In the state: a copy of the plan file that the latest rollout was run with.
KEPT_PLAN = "reviewed-plan.json"


class NoGuard:
    """In place of a :class:`PlanGuard`, if there is no reviewed plan to keep to."""

    hosts = None

    def decided(self, _world: World, plan: Plan) -> Plan:
        return plan

    def take(self, run: str) -> None: ...
    def on(self, event: Event) -> None: ...
    def finished(self) -> None: ...


@contextlib.contextmanager
def use_plan_options(context: Context, file: PlanFile[AnyArtefact] | None) -> Iterator[Context]:
    """A context with the options that the file of ``--plan`` was made with."""
    options = context.options
    if file is None:
        yield context
        return
    asked = file.artefact.asked
    differs = {
        "--version": options.version not in (None, asked.version),
        "--cut": options.cut not in (None, asked.cut),
        "--accept-loss": bool(options.accepted) and set(options.accepted) != set(asked.accepted),
    }
    if flags := ", ".join(filter(differs.get, differs)):
        raise UsageError(
            f"the plan {options.plan} contradicts {flags}",
            resolution="Leave the option out, or make another plan.",
        )
    digest = file.artefact.image.digest if isinstance(file.artefact, Artefact) else None
    with context.derive(**asdict(asked), image_digest=digest) as planned:
        yield planned


def keep_plan_file(context: Context) -> None:
    """The approval of a stage may come from another machine, which lacks the file."""
    if (path := context.options.plan) is not None:
        context.store.write(KEPT_PLAN, path.read_bytes())
    elif context.store.read(KEPT_PLAN) is not None:
        context.store.delete(KEPT_PLAN)


def fetch_plan_file(context: Context) -> Path | None:
    """A local copy of that file; ``None`` if the rollout was run without one."""
    if (content := context.store.read(KEPT_PLAN)) is None:
        return None
    DirectoryStore(context.config.local_directory).write(KEPT_PLAN, content)
    return context.config.local_directory / KEPT_PLAN


def require_trusted(
    context: Context, file: PlanFile[AnyArtefact] | None, planning: str, applying: str
) -> None:
    """Check the plan's signature and zone; the two commands are for messages."""
    plans, zone = context.config.plans, context.config.zone.name
    if file is None:
        if plans.require_signature:
            raise RefusedError(
                "only signed plans are carried out: plans.require_signature is set",
                resolution=f"Make a plan (`onebaton {planning} --out FILE --sign-key KEY`), then: "
                f"onebaton {applying} --plan FILE",
            )
        return
    artefact = file.artefact
    signer = file.require_trusted(plans.public_keys, required=plans.require_signature)
    if signer is not None:
        context.reporter.note(f"the plan is signed by {signer}")
    elif file.signatures:
        context.reporter.warn("the plan's signature is not checked: plans.public_keys is empty")
    if artefact.zone != zone:
        raise RefusedError(
            f"the plan is of the zone {artefact.zone}, and the configuration of {zone}",
            resolution="Use the configuration that the plan was made with.",
        )


def guard_plan(
    context: Context, file: PlanFile[Artefact] | None, world: World
) -> PlanGuard | NoGuard:
    """Ensure that exactly the file's plan is carried out; RefusedError if it must not be."""
    require_trusted(context, file, "plan", "rollout")
    if file is None:
        return NoGuard()
    options, artefact = context.options, file.artefact
    replan = f"{options.command_line('plan')} --out {options.plan}"
    guard = PlanGuard(
        file, context.store, context.clock, replan, lambda: _read_inputs(context, artefact)
    )
    guard.begin(world)
    short = essence(artefact).removeprefix("sha256:")[:12]
    context.reporter.note(f"carrying out the plan {short}, {len(artefact.steps)} steps")
    return guard


def confirm_plan(
    context: Context, decision: Decision, show: Callable[[PlanView], None]
) -> Decision:
    """Show the plan and ask, unless its next step must not wait; ask again if it has changed."""
    desired = decision.desired
    while decision.whole_plan.steps and not decision.staged.must_continue:
        context.reporter.progress("")
        show(decision.describe())
        context.confirm("carry out this plan", "")
        agreed, world = decision.plan, observe(context, with_rate=True)
        decision = replace(decision, world=world, plan=plan_roll(desired, world))
        if decision.plan.steps == agreed.steps:
            break
        context.reporter.warn("the zone changed meanwhile: this is the plan now")
    return decision


def _read_inputs(context: Context, artefact: Artefact) -> PlanInputs:
    """What the plan was based on besides the zone, as it is now."""
    planned, catalogue = artefact.image, context.catalogue
    image, revoked = catalogue.by_digest(planned.digest), catalogue.revoked().get(planned.digest)
    channel = catalogue.channel(planned.channel) if planned.channel is not None else None
    rehearsal = newest_rehearsal(context.store, image) if image and artefact.rehearsal else None
    return PlanInputs(
        onebaton=onebaton.__version__,
        settings=read_settings(context.options),
        known=image is not None,
        revoked=revoked.reason if revoked is not None else "",
        channel_digest=channel.digest if channel is not None else None,
        rehearsal=digest_rehearsal(rehearsal) if rehearsal is not None else "",
        state=context.platform.recorded(),
    )
