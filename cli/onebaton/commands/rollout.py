"""``plan``, ``rollout``, ``continue`` and ``abort``: the zone is brought onto an image, or back."""

from __future__ import annotations

import contextlib
import getpass
import os
import socket
import sys
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import Answer, Yes, command, confirm, new_app
from onebaton.errors import (
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    Status,
    UsageError,
)
from onebaton.model import Preview, Secret, StateIdentity, World
from onebaton.operation import (
    begin_change,
    follow_up_drivers,
    hold_lock,
    open_cluster,
    remove_probes_document,
    warn_of_operations,
)
from onebaton.views import ReportView

if TYPE_CHECKING:
    import threading
    from collections.abc import Iterator

    from onebaton.cluster import Cluster, Options
    from onebaton.config.schema import Event
    from onebaton.health.checkup import Checkup
    from onebaton.operation import Change
    from onebaton.planner import PlanView
    from onebaton.ports import Reporter
    from onebaton.review.artefact import Artefact
    from onebaton.review.guard import PlanGuard, PlanInputs
    from onebaton.review.plan_file import PlanFile
    from onebaton.rollout.boundaries import StageBoundaries
    from onebaton.rollout.notices import Notify
    from onebaton.rollout.plan import Plan
    from onebaton.rollout.runner import RunRecorder
    from onebaton.rollout.situation import DesiredState
    from onebaton.rollout.stage_progress import Progress

app = new_app()
#: How long the zone is watched for an election before a plan, in seconds: four heartbeats.
WATCHED_S = 2.0
HOUR_S = 3600.0
ROLLING = ("version", "cut", "accept_loss", "plan", "until", "break_lock", "json")


@command(app, "clone", "version", "cut", "accept_loss", "json", name="plan")
def make_plan(
    options: Options,
    *,
    out: Annotated[
        Path | None,
        typer.Option("--out", help="Write the plan to this file, for `rollout --plan`."),
    ] = None,
    markdown: Annotated[
        str | None,
        typer.Option(
            "--markdown", metavar="FILE", help="Write it as a comment for reviewers; - prints it."
        ),
    ] = None,
    sign_key: Annotated[
        str | None,
        typer.Option(
            "--sign-key",
            metavar="SOURCE",
            help="Sign the plan with this Ed25519 key (PEM): a file, or env:NAME.",
        ),
    ] = None,
    sign: Annotated[
        Path | None,
        typer.Option(
            "--sign", metavar="FILE", help="Only sign this plan, which was written before."
        ),
    ] = None,
) -> Answer:
    """Show what a rollout would do now, and why; change nothing.

    The status is 3 if there is something to do, 0 if not.
    """
    signs = sign is not None or sign_key is not None
    if signs and (sign_key is None or (out is None) == (sign is None)):
        raise UsageError(
            "--sign-key signs one file of a plan",
            resolution="Name a file to write (--out FILE), or one that is there (--sign FILE).",
        )
    if sign is not None:
        sign_plan(options, sign, sign_key)
        return Answer(None)
    if out is None and markdown is None:
        view, comment = show_plan(options), ""
    else:
        view, comment = write_plan(options, out, markdown, sign_key)
    status = Status.CHANGES_PENDING if view.steps else Status.OK
    return Answer(comment.rstrip("\n") if markdown == "-" else view, status)


def show_plan(options: Options) -> PlanView:
    """What a rollout would do now. There are no steps if there is nothing to do."""
    from onebaton.planner import describe_roll

    with open_cluster(options) as cluster:
        cluster.platform.check()
        world = cluster.observe()
        plan, checkup = decide_rollout(cluster, world)
        view = describe_roll(cluster.desired, world, plan)
        return _with_changes(view, checkup)


def _with_changes(view: PlanView, checkup: Checkup | None) -> PlanView:
    """Add what new nodes take over from the old machines, and what they would lack."""
    if checkup is None:
        return view
    return replace(view, carried=checkup.carried, warnings=(*view.warnings, *checkup.lost))


def decide_rollout(cluster: Cluster, world: World) -> tuple[Plan, Checkup | None]:
    """What is left of the rollout. Nothing may be changed before all checks here have passed.

    :returns: the plan, and what the doctor saw if it was asked.
    :raises RefusedError: if a rollout to another image or a replacement is half-done, or if the
        planner, the platform or the doctor finds a reason against the rollout.
    """
    from onebaton.health.doctor import without_busy_members
    from onebaton.review.compose import first_nodes

    plan = _plan_roll(cluster, world)
    nodes = first_nodes(world, plan)
    # While the zone has no leader, the hand-over comes first, and does not wait for the platform.
    if nodes is not None and without_busy_members(cluster.desired, world) is not None:
        cluster.platform.pending(nodes)
    return plan, _ask_doctor(cluster, world) if plan.steps else None


def _plan_roll(cluster: Cluster, world: World) -> Plan:
    from onebaton.planner import plan_roll
    from onebaton.rollout.gates import refuse_if_any

    desired = cluster.desired
    found = [*cluster.under_way.against_rollout(desired, world)]
    refuse_if_any(desired.zone, found, again="onebaton plan")
    return plan_roll(desired, world)


def _ask_doctor(cluster: Cluster, world: World) -> Checkup | None:
    """Examine the zone, but ignore what an interrupted step left: that step will repair it.

    :raises RefusedError: if there is a blocker.
    """
    from onebaton.health.check import DoctorInputs
    from onebaton.health.doctor import find_blockers, without_busy_members
    from onebaton.rollout.gates import refuse_if_any
    from onebaton.rollout.situation import Situation

    desired = cluster.desired
    seen = without_busy_members(desired, world)
    if seen is None:
        return None
    cluster.reporter.progress(f"examining the zone for {WATCHED_S:g} s")
    checkup = cluster.collect_checkup(seen, window_s=WATCHED_S)
    case = DoctorInputs(Situation(desired, seen), checkup, *cluster.monitored_and_hook)
    refuse_if_any(desired.zone, find_blockers(case), again="onebaton plan")
    return checkup


# A plan written down for review


def write_plan(
    options: Options, out: Path | None, markdown: str | None, sign_key: str | None
) -> tuple[PlanView, str]:
    """Write the plan and its comment; if no plan is possible, the comment says why.

    :param markdown: file of the comment; with ``-``, it is only returned.
    """
    from onebaton.planner import describe_roll
    from onebaton.review import plan_file
    from onebaton.review.comment import refusal_comment

    comment_file = Path(markdown) if markdown not in (None, "-") else None
    with open_cluster(options) as cluster:
        cluster.platform.check()
        try:
            world = cluster.observe()
            plan, artefact, checkup = _draw_up(cluster, world)
        except RefusedError as error:
            if comment_file is not None:
                # An older comment would be taken for this plan's.
                text = refusal_comment(cluster.config.zone.name, error)
                plan_file.write_text(comment_file, text)
            raise
        key = _private_key(cluster.reporter, sign_key)
        comment = _comment(cluster.options, artefact, out)
        if out is not None:
            digest = plan_file.write(out, artefact, key)
            cluster.reporter.note(f"wrote the plan {out}, {digest}")
        if comment_file is not None:
            plan_file.write_text(comment_file, comment)
        return _with_changes(describe_roll(cluster.desired, world, plan), checkup), comment


def _draw_up(cluster: Cluster, world: World) -> tuple[Plan, Artefact, Checkup | None]:
    """Decide as :func:`decide_rollout`, and put together what reviewers need to know.

    The platform is asked while the zone is watched.
    """
    from onebaton import __version__
    from onebaton.health.check import DoctorInputs
    from onebaton.health.doctor import diagnose
    from onebaton.parallel import meanwhile
    from onebaton.review.artefact import PlanOptions
    from onebaton.review.compose import compose, first_nodes
    from onebaton.rollout.situation import Situation

    def ask() -> tuple[StateIdentity | None, Preview]:
        preview = platform.preview(nodes) if nodes is not None else Preview(())
        return platform.recorded(), preview

    plan, platform = _plan_roll(cluster, world), cluster.platform
    nodes = first_nodes(world, plan)
    with meanwhile(ask) as asking:
        checkup = _ask_doctor(cluster, world) if plan.steps else None
        state, preview = asking.result()
    options, config, desired = cluster.options, cluster.config, cluster.desired
    case = (
        DoctorInputs(Situation(desired, world), checkup, *cluster.monitored_and_hook)
        if checkup
        else None
    )
    now = cluster.clock.now()
    artefact = compose(
        desired,
        world,
        plan,
        onebaton=__version__,
        asked=PlanOptions(options.version, options.cut, tuple(sorted(options.accepted))),
        settings=current_settings(options),
        channel=config.image.channel,
        platform=platform.kind,
        state=state,
        preview=preview,
        findings=diagnose(case) if case else (),
        carried=checkup.carried if checkup else (),
        created_at=now,
        expires_at=now + config.plans.max_age_hours * HOUR_S,
    )
    return plan, artefact, checkup


def current_settings(options: Options) -> dict[str, str]:
    """The settings in the configuration file now: it may be changed while a rollout runs."""
    from onebaton.config.load import load
    from onebaton.review.settings import settings_of

    config = load(options.config, version=options.version, state=options.state)
    return settings_of(config, options.config.absolute().parent)


def _comment(options: Options, artefact: Artefact, out: Path | None) -> str:
    from onebaton.review.comment import plan_comment

    if out is not None:
        options = replace(options, plan=out)
    ways_back = ["killed or stopped at any moment, the same command goes on"]
    if artefact.cut_way is None:
        ways_back += ["before the hand-over, `onebaton abort` goes back to the old generation"]
    else:
        ways_back += [
            "`onebaton rollback` brings the old generation back, and says first what it would lose",
            "`onebaton finalize` gives it up",
        ]
    return plan_comment(artefact, command=options.again("rollout"), ways_back=ways_back)


def sign_plan(options: Options, path: Path, sign_key: str | None) -> None:
    """Sign a plan that was written before; this replaces earlier signatures.

    :raises UnreadableError: if it is no plan.
    :raises RefusedError: if it was tampered with.
    """
    from onebaton.review import plan_file

    key = _private_key(options.reporter, sign_key)
    digest = plan_file.write(path, plan_file.read(path).artefact, key)
    options.reporter.note(f"signed the plan {path}, {digest}")


def _private_key(reporter: Reporter, text: str | None) -> Secret | None:
    """The key to sign a plan with, from ``env:NAME``, ``file:PATH`` or a path."""
    from onebaton.config.types import SecretSource
    from onebaton.state.secrets import keep_from_programs, resolve

    if text is None:
        return None
    kind, colon, rest = text.partition(":")
    if colon and kind == "env" and rest:
        source = SecretSource(env=rest)
    else:
        path = rest if colon and kind == "file" else text
        source = SecretSource(file=Path(path).expanduser().absolute())
    keep_from_programs(source)
    return resolve(source, key="--sign-key", reporter=reporter, whole=True)


# The rollout


@command(app, "clone", *ROLLING)
def rollout(options: Options, *, yes: Yes = False) -> Answer:
    """Bring the zone onto the configured image, step by step.

    On a terminal it shows its plan and asks first. If the database schema changes, this is a
    cut-over: it must have been rehearsed, and the old generation is kept until `onebaton finalize`.
    It can be stopped with ^C and killed at any moment: run it again, and it goes on. The status is
    3 if it waits for `onebaton continue`.
    """
    from onebaton.report.console import is_live

    asks = not yes and is_live(os.environ, sys.stdin, sys.stderr)
    return _answer(roll(options, asks=asks))


@command(app, *ROLLING, name="continue")
def go_on(
    options: Options,
    *,
    by: Annotated[
        str | None,
        typer.Option("--as", metavar="NAME", help="Who approves; by default user@machine."),
    ] = None,
) -> Answer:
    """Approve the next stage of a rollout that waits, and go on with the rollout.

    The approval is only for the steps that were left when the rollout stopped.
    """
    with open_cluster(options) as cluster, hold_lock(cluster, "continue"):
        _approve(cluster, by or f"{getpass.getuser()}@{socket.gethostname()}")
    return _answer(roll(options))


def _answer(report: ReportView) -> Answer:
    if report.ending == "interrupted":
        stopped = InterruptedRunError(
            "stopped before all hypervisors were updated; the zone itself is complete",
            resolution=f"To go on: {report.go_on}",
        )
        return Answer(report, stopped)
    return Answer(report, Status.CHANGES_PENDING if report.ending == "waiting" else Status.OK)


def roll(options: Options, *, asks: bool = False) -> ReportView:
    """Carry out a rollout. If a reviewed plan is given, do exactly what it says.

    :param asks: show a plan that was not reviewed, and ask whether to carry it out.
    """
    from onebaton.cutover.cut import CutReport
    from onebaton.planner import plan_roll
    from onebaton.rollout.progress import goal_of
    from onebaton.rollout.stage_progress import is_unfinished

    def decide(world: World) -> Plan:
        plan = plan_roll(desired, world)
        return guard.decided(world, plan) if guard is not None else plan

    file = None
    if options.plan is not None:
        file, options = _read_plan(options, options.plan)
    with begin_change(options, "rollout") as change:
        cluster = change.cluster
        zone, world = cluster.config.zone.name, cluster.observe()
        guard = _guard(cluster, file, world)
        desired = cluster.desired
        # This comes before the probe, which must not write to the zone if there is nothing to do.
        plan, checkup = decide_rollout(cluster, world)
        if guard is not None:
            plan = guard.decided(world, plan)
        _require_stage(options, world, plan, desired.image.digest)
        if asks and guard is None:
            world, plan = _agree_on(cluster, world, plan, checkup)
        cut = CutReport(cluster.clock, cluster.reporter, world)
        is_cut_over = world.kept_servers or any(step.restarts_zone for step in plan.steps)
        title = f"zone {zone} {'cut over' if is_cut_over else 'rolled'} to {desired.image.version}"
        noted = cluster.rollout_note.load()
        is_begun = noted is not None and noted.digest == desired.image.digest
        progress = _progress(cluster, is_begun=is_begun)
        if (
            not plan.steps
            # A run may have been stopped while it updated the hypervisors.
            and not (is_begun and desired.syncs_hypervisors)
            and not (change.cloud is not None and change.cloud.is_due(world))
            and not is_unfinished(progress, desired.image.digest, cluster.config.stages)
        ):
            remove_probes_document(cluster)
            cluster.forget_rollout()
            if guard is not None:
                guard.finished()
            return change.report(title, nothing=cut.notes())
        if guard is not None:
            guard.take(change.run)
        goal = goal_of(desired, cluster.clock.now(), world, noted)
        cluster.rollout_note.save(goal)
        with _notifying(cluster, change.run, title) as notify:
            recorder = change.take_steps(
                cluster.look,
                decide,
                probed="servers",
                ctx=replace(cluster.ctx, reporter=cut),
                followers=(cut,) if guard is None else (cut, guard),
                staged=lambda stop, recorder: _boundaries(change, recorder, stop, notify),
            )
            if recorder.ending != "finished":
                title = f"zone {zone} on its way to {desired.image.version}: {recorder.ending}"
                return change.report(title, notes=recorder.said)
            outcome, followed = follow_up_drivers(cluster, recorder)
            notes = (*cut.notes(recorder.steps), *followed)
            if outcome == "interrupted":
                recorder.ending, recorder.go_on = "interrupted", options.again("rollout")
                return change.report(title, notes=notes)
            notes += change.verify_cloud()
            _notify(cluster, notify, change.run, "finished", title, *followed)
        cluster.forget_rollout()
        if guard is not None:
            guard.finished()
        left = (
            f"{name} is no node of this cluster: it stays as it is, stopped and masked"
            for name in (() if is_cut_over else goal.strangers)
        )
        return change.report(title, notes=(*notes, *left))


def _agree_on(
    cluster: Cluster, world: World, plan: Plan, checkup: Checkup | None
) -> tuple[World, Plan]:
    """Show the plan, and ask whether to carry it out, unless its next step must not wait.

    :returns: the zone after the answer, and the plan; if that changed meanwhile, it is asked again.
    :raises InterruptedRunError: if the answer is no.
    """
    from onebaton.planner import describe_roll, plan_roll
    from onebaton.report.tables import print_tables
    from onebaton.rollout.stages import itinerary

    desired = cluster.desired
    while plan.steps and not itinerary(world, plan, desired.image.digest).must_continue:
        cluster.reporter.progress("")
        print_tables(_with_changes(describe_roll(desired, world, plan), checkup), sys.stderr)
        sys.stderr.write("\n")
        confirm("carry this plan out")
        agreed, world = plan, cluster.observe()
        plan = plan_roll(desired, world)
        if plan.steps == agreed.steps:
            break
        cluster.reporter.warn("the zone changed meanwhile: this is the plan now")
    return world, plan


# By a plan that was reviewed


def _read_plan(options: Options, path: Path) -> tuple[PlanFile, Options]:
    """Read the plan to carry out, and take over the options that it was made with.

    :raises UnreadableError: if it cannot be read.
    :raises RefusedError: if it was tampered with.
    :raises UsageError: if the command line contradicts it.
    """
    from onebaton.review import plan_file

    file = plan_file.read(path)
    asked = file.artefact.asked
    said = {
        "--version": options.version not in (None, asked.version),
        "--cut": options.cut not in (None, asked.cut),
        "--accept-loss": bool(options.accepted) and set(options.accepted) != set(asked.accepted),
    }
    if any(said.values()):
        words = ", ".join(word for word, differs in said.items() if differs)
        raise UsageError(
            f"the plan {path} says something else than {words}",
            resolution="Leave that out: the plan says it. Or make another plan.",
        )
    return file, replace(
        options,
        version=asked.version,
        cut=asked.cut,
        accepted=asked.accepted,
        image_digest=file.artefact.image.digest,
    )


def _guard(cluster: Cluster, file: PlanFile | None, world: World) -> PlanGuard | None:
    """Makes sure that exactly the plan is carried out; ``None`` without a plan.

    :raises RefusedError: if the plan may not be carried out, or only signed plans are.
    """
    from onebaton.review.artefact import essence
    from onebaton.review.guard import PlanGuard

    options, plans = cluster.options, cluster.config.plans
    if file is None:
        if plans.require_signature:
            raise RefusedError(
                "only signed plans are carried out: plans.require_signature is set",
                resolution="Make a plan (`onebaton plan --out FILE --sign-key KEY`), then: "
                "onebaton rollout --plan FILE",
            )
        return None
    artefact = file.artefact
    signer = file.require_trusted(plans.public_keys, required=plans.require_signature)
    if signer is not None:
        cluster.reporter.note(f"the plan is signed by {signer}")
    elif file.signatures:
        cluster.reporter.warn("the plan's signature is not checked: plans.public_keys is empty")
    if artefact.zone != cluster.config.zone.name:
        raise RefusedError(
            f"the plan is of the zone {artefact.zone}, and the configuration of "
            f"{cluster.config.zone.name}",
            resolution="Name the configuration that the plan was made with.",
        )
    guard = PlanGuard(
        file,
        cluster.store,
        lambda: _around(cluster, artefact),
        cluster.clock,
        f"{replace(options, plan=None).again('plan')} --out {options.plan}",
    )
    guard.begin(world)
    short = essence(artefact).removeprefix("sha256:")[:12]
    cluster.reporter.note(f"carrying the plan {short} out, {len(artefact.steps)} steps")
    return guard


def _around(cluster: Cluster, artefact: Artefact) -> PlanInputs:
    """What the plan was based on besides the zone, as it is now."""
    from onebaton import __version__
    from onebaton.cutover.rehearse import newest_rehearsal
    from onebaton.review.guard import PlanInputs
    from onebaton.state.store import digest_of

    desired = artefact.image
    image = cluster.catalogue.by_digest(desired.digest)
    held = cluster.catalogue.channel(desired.channel) if desired.channel is not None else None
    revoked = cluster.catalogue.revoked().get(desired.digest)
    rehearsal = None
    if image is not None and artefact.rehearsal is not None:
        rehearsal = newest_rehearsal(cluster.store, image)
    return PlanInputs(
        onebaton=__version__,
        settings=current_settings(cluster.options),
        known=image is not None,
        revoked=revoked.reason if revoked is not None else "",
        channel_digest=held.digest if held is not None else None,
        rehearsal=digest_of(asdict(rehearsal)) if rehearsal is not None else "",
        state=cluster.platform.recorded(),
    )


# Stages: where a rollout stops, who approves, who is notified


def _require_stage(options: Options, world: World, plan: Plan, digest: str) -> None:
    """Raise UsageError if this kind of rollout does not have the stage of ``--until``."""
    from onebaton.rollout.stages import itinerary

    stages = itinerary(world, plan, digest).stages
    if options.until is None or options.until in stages:
        return
    kind = "a cut-over" if "cut" in stages else "a roll"
    raise UsageError(
        f"--until {options.until}: this rollout is {kind}, which has no such stage",
        resolution=f"Its stages are {', '.join(stages)}.",
    )


def _progress(cluster: Cluster, *, is_begun: bool) -> Progress | None:
    """How far this rollout came; if it was not begun, notes of another one are forgotten."""
    progress = cluster.stage_progress.load()
    if not is_begun:
        cluster.stage_progress.forget()
        return None
    return progress


def _boundaries(
    change: Change, recorder: RunRecorder, stop: threading.Event, notify: Notify
) -> StageBoundaries:
    """What happens between the stages of this rollout: checks, pauses, approvals, hooks."""
    from onebaton.rollout.boundaries import Run, StageBoundaries, run_program

    cluster = change.cluster
    options, image = cluster.options, cluster.desired.image
    boundaries = StageBoundaries(
        run=Run(
            zone=cluster.config.zone.name,
            version=image.version,
            image_digest=image.digest,
            again=options.again("rollout"),
            beyond=replace(options, until=None).again("rollout"),
            approving=options.again("continue"),
            until=options.until,
        ),
        recorder=recorder,
        settings=cluster.config.stages,
        note=cluster.stage_progress,
        observe=cluster.look,
        api=cluster.api,
        clock=cluster.clock,
        reporter=cluster.reporter,
        stop=stop,
        run_program=partial(run_program, cluster.reporter),
        notify=notify,
    )
    if change.cloud is not None:
        boundaries.check_cloud = change.cloud.between_steps(cluster.desired, recorder, stop)
    return boundaries


def _approve(cluster: Cluster, by: str) -> None:
    """Note who approves the next stage of a rollout that waits; RefusedError if none waits."""
    from onebaton.rollout.stage_progress import Approval

    progress = cluster.stage_progress.load()
    waiting = progress.waiting if progress is not None else None
    if progress is None or waiting is None or cluster.rollout_note.load() is None:
        raise RefusedError(
            "no rollout waits for an approval",
            resolution=f"To begin one, or to go on: {cluster.options.again('rollout')}",
        )
    if progress.approval is not None:
        cluster.reporter.note(f"{waiting.stage} was approved by {progress.approval.by} already")
        return
    approval = Approval(waiting.stage, by, cluster.clock.now(), waiting.run, waiting.steps)
    cluster.stage_progress.save(replace(progress, approval=approval))
    count = len(waiting.steps)
    cluster.reporter.note(f"{by} approves the stage {waiting.stage}, with {count} steps left")


@contextlib.contextmanager
def _notifying(cluster: Cluster, run: str, title: str) -> Iterator[Notify]:
    """Notify the configured webhook when the run begins, and if it fails."""
    from onebaton.rollout.notices import Webhook
    from onebaton.state.secrets import resolve

    settings = cluster.config.notify
    url = None
    if settings.url is not None:
        try:
            url = resolve(settings.url, key="notify.url", reporter=cluster.reporter)
        except OnebatonError as error:
            # A rollout does not fail because a notice cannot be sent.
            cluster.reporter.warn(f"no notices of this run are sent: {error.message}")
    if url is None:
        yield lambda _notice: None
        return
    with Webhook(
        url,
        cluster.reporter,
        events=settings.events,
        timeout_s=settings.timeout_s,
        attempts=settings.attempts,
    ) as webhook:
        _notify(cluster, webhook.tell, run, "begun", f"begun: {title}")
        try:
            yield webhook.tell
        except OnebatonError as error:
            _notify(cluster, webhook.tell, run, "failed", error.message, *error.details)
            raise


def _notify(
    cluster: Cluster, notify: Notify, run: str, event: Event, text: str, *details: str
) -> None:
    from onebaton.rollout.notices import Notice

    zone, now = cluster.config.zone.name, cluster.clock.now()
    notify(Notice(event, zone, run, now, text, details=details))


# Back to the old generation


def ask_abort(options: Options) -> str:
    """Say which machines an abort would destroy, or make anew."""
    from onebaton.report.status import describe_abort

    with open_cluster(options) as cluster:
        cluster.platform.check()
        world = cluster.look()
        begun = _begun(cluster, world)
        if begun is None:
            return ""
        plan = _plan_abort(cluster, begun, world)
        warn_of_operations(cluster, world, plan)
        return describe_abort(plan)


@command(app, "clone", "version", "accept_loss", "break_lock", "json", ask=ask_abort)
def abort(options: Options) -> ReportView:
    """Give up a half-done rollout, and go back to the old generation.

    The new servers leave the zone one at a time, and their nodes are destroyed. It is refused if
    the old generation cannot carry the zone any more; the message says what to run instead. A swap
    is taken back by another swap, as long as a machine of the old image is there. It can be stopped
    and killed at any moment: run it again, and it goes on.
    """
    from onebaton.rollout.progress import kept_generation

    with begin_change(options, "abort") as change:
        cluster = change.cluster
        world, zone = cluster.look(), cluster.config.zone.name
        begun = _begun(cluster, world)
        if begun is None:
            other = (cluster.under_way.half_done(world), *kept_generation(world.last_cutover))
            title = f"zone {zone}: no rollout is half-done"
            return change.report(title, nothing=[*filter(None, other)])
        change.carry_out(world, lambda world: _plan_abort(cluster, begun, world))
        cluster.forget_rollout()
        title = f"zone {zone}: the rollout to {begun.image.version} is given up"
        notes = change.introduce_nodes() if begun.strategy == "swap" else ()
        return change.report(title, notes=notes, nothing=("no node of it is left",))


def _begun(cluster: Cluster, world: World) -> DesiredState | None:
    """What the rollout under way was to reach; ``None`` if there is none.

    Its image need not be in the catalogue any more: nodes are known by its digest.
    """
    from onebaton.rollout.progress import goal_of, half_done

    goal, (desired, _) = cluster.rollout_note.load(), cluster.desired_or_unbaked
    if goal is None:
        # If the state was lost, so was the note, and with it whether the strategy was a swap.
        desired = replace(desired, strategy="surge")
        is_begun = half_done(goal_of(desired, 0.0), world) and cluster.replacement.load() is None
        return desired if is_begun else None
    known = cluster.catalogue.by_digest(goal.digest)
    image = known or replace(
        desired.image, name=goal.image, digest=goal.digest, version=goal.version
    )
    return replace(desired, image=image, strategy=goal.strategy)


def _plan_abort(cluster: Cluster, begun: DesiredState, world: World) -> Plan:
    """The steps that are left to go back; RefusedError if there is no safe way, or no old image."""
    from onebaton.rollout.repair import former_digest, plan_abort, plan_swap_back

    if begun.strategy != "swap":
        return plan_abort(begun, world)
    digest = former_digest(begun, world)
    image = cluster.catalogue.by_digest(digest)
    if image is None or not cluster.platform.image_present(image):
        raise RefusedError(
            "the image that the swap began with is not there any more",
            details=[digest],
            resolution="Go on with the rollout instead: `onebaton rollout`.",
        )
    return plan_swap_back(replace(begun, image=image, given_up=begun.image.digest), world)
