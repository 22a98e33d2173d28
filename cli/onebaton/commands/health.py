"""Shows the zone and its history: ``status``, ``doctor``, ``drift``, ``verify``, reports."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from onebaton.commands.options import Answer, Json, command, new_app
from onebaton.errors import RefusedError, Status, UsageError
from onebaton.operation import open_cluster, run_id
from onebaton.views import ReportView

if TYPE_CHECKING:
    from collections.abc import Callable

    from onebaton.cluster import Cluster, Options
    from onebaton.report.kept import KeptRow
    from onebaton.report.status import StatusView

app = new_app()
report_app = new_app(default="show")
app.add_typer(
    report_app,
    name="report",
    help="""List the reports of all runs, or show one.

    Without a command: `onebaton report show`, so that `onebaton report last` is enough.""",
)

#: Deadline of a call to an address where no server should answer, in seconds.
STRANGER_S = 2.0
#: Time between two looks of `status --watch`, in seconds.
WATCH_S = 2.0
Window = Annotated[
    float,
    typer.Option(
        "--window",
        min=0.0,
        max=300.0,
        help="Seconds to watch whether an election takes place; best longer than an election "
        "timeout.",
    ),
]


@command(app, "clone", "json")
def status(
    options: Options,
    *,
    watch: Annotated[
        bool, typer.Option("--watch", "-w", help="Look again every 2 seconds, until ^C.")
    ] = False,
) -> StatusView | Callable[[], None]:
    """Show the zone, its servers and their nodes, as they are now."""
    from onebaton.report.console import show_again

    def look_on() -> None:
        with open_cluster(options) as cluster:
            show_again(lambda: _look(cluster), every_s=WATCH_S)

    if watch:
        return look_on
    with open_cluster(options) as cluster:
        return _look(cluster)


def _look(cluster: Cluster) -> StatusView:
    from onebaton.backup.backup import latest
    from onebaton.clone.clone import clones_in, noted
    from onebaton.report.status import status_view

    world, vip = cluster.look(), cluster.config.zone.vip.to_model()
    under_way = cluster.under_way
    progress = cluster.stage_progress.load() if under_way.goal is not None else None
    itself = noted(cluster.store).load() if cluster.config.clone is not None else None
    return status_view(
        world,
        vip,
        cluster.clock.now(),
        under_way,
        cluster.revoked,
        waiting=progress.waiting if progress is not None else None,
        clones=clones_in(cluster.store),
        itself=itself,
        backup=latest(cluster.store).load(),
    )


@command(app, "clone", "version", "accept_loss", "json")
def doctor(options: Options, window: Window = 6.0) -> Answer:
    """Examine the zone and its machines before a rollout; change nothing.

    Shows what stands in the way, and the way out; with --verbose also what each check saw, and why
    it matters. The status is 4 if something stands in the way of a rollout, or if that could not be
    checked; otherwise 0, even with warnings.
    """
    from onebaton.health.check import DoctorInputs
    from onebaton.health.doctor import DoctorView, diagnose
    from onebaton.rollout.situation import Situation

    with open_cluster(options) as cluster:
        cluster.platform.check()
        desired, baked = cluster.desired_or_unbaked
        world = cluster.observe()
        options.reporter.progress(f"watching the zone for {window:g} s")
        checkup = cluster.collect_checkup(world, window_s=window)
        situation, address = Situation(desired, world), cluster.monitored_and_hook
        found = diagnose(DoctorInputs(situation, checkup, *address, baked, cluster.under_way))
        blocked = any(one.blocks for one in found)
        view = DoctorView(
            zone_name=world.zone.name,
            to_version=desired.image.version,
            observed_at=cluster.clock.now(),
            blocked=blocked,
            rows=found,
        )
    return Answer(view, Status.REFUSED if blocked else Status.OK)


@command(app, "version", "json")
def drift(options: Options) -> Answer:
    """Show where the zone differs from its configuration; change nothing.

    Looks at servers, nodes, images, Terraform's records, configuration files, versions and the
    virtual IP, and shows what was expected, what was found, and the way back. The status is 3 if
    there is a difference, or if something could not be checked; otherwise 0.
    """
    from onebaton.health.drift import DriftInputs, collect_drift_inputs, drift_view
    from onebaton.node.facts import Configurations

    with open_cluster(options) as cluster:
        cluster.platform.check()
        desired, _ = cluster.desired_or_unbaked
        unbaked = _why_unbaked(cluster)
        world = cluster.look()
        options.reporter.progress("reading the configuration files of the nodes")
        zone, channel = cluster.config.zone, cluster.config.image.channel
        vip, monitored_at = zone.vips[0], zone.monitored_at
        sight = collect_drift_inputs(
            DriftInputs(desired, world, vip, monitored_at, unbaked, channel, cluster.revoked),
            cluster.platform,
            Configurations(cluster.ssh, cluster.config),
            cluster.bounded_api(STRANGER_S, connect_timeout_s=STRANGER_S / 2),
        )
        has_inventory = cluster.config.inventory is not None
        sight = replace(sight, undecided=cluster.find_undecided(world), has_inventory=has_inventory)
        view = drift_view(sight, cluster.clock.now(), cluster.under_way)
    return Answer(view, Status.CHANGES_PENDING if view.rows else Status.OK)


@command(app, "accept_loss", "json")
def verify(options: Options) -> Answer:
    """Check that the cloud works, from every server.

    Checks the logins to the hypervisors and back, datastores, hooks, LDAP, the ports of the virtual
    IP and the monitoring. If verify.template is set, a canary VM is deployed, undeployed, resumed
    and terminated. The hypervisors get the ssh host keys of the nodes. The status is 1 if something
    does not work.
    """
    from onebaton.cloud.checks import CloudError
    from onebaton.rollout.runner import RunRecorder

    with open_cluster(options) as cluster:
        guard, zone = cluster.guard_cloud("verify"), cluster.config.zone.name
        if guard is None:
            raise RefusedError(
                f"{zone} is a clone: it has no hypervisors and no datastores",
                resolution="Name the cluster.yaml of the zone that it copies (--config).",
            )
        recorder = RunRecorder(run_id(cluster, "verify"), cluster.clock)
        try:
            guard.verify(cluster.look(), recorder, strict=True)
        except CloudError as error:
            recorder.ending = "failed"
            return Answer(recorder.view(f"zone {zone}: {error.message}", (), ()), error)
        proved = ", ".join(row.proved for row in recorder.steps)
        return Answer(recorder.view(f"zone {zone}: {proved}", (), guard.warnings))


def _why_unbaked(cluster: Cluster) -> str:
    """Why there is no wanted image; empty if there is one."""
    try:
        cluster.image  # noqa: B018 - looked for when it is first asked for
    except RefusedError as error:
        return error.message
    return ""


@command(report_app, name="list")
def list_kept(options: Options, *, json: Json = False) -> tuple[KeptRow, ...] | str:
    """List the reports of all runs, oldest first."""
    from onebaton.report.kept import list_reports

    with open_cluster(options) as cluster:
        reports = list_reports(cluster.store)
    return reports if reports or json else "no report is kept yet: each run keeps one at its end"


@command(report_app, name="show")
def report(
    options: Options,
    run: Annotated[
        str | None,
        typer.Argument(metavar="RUN", help="The run's id, or `last`; if left out, all are listed."),
    ] = None,
    *,
    form: Annotated[
        Literal["html", "md", "json"] | None,
        typer.Option("--format", help="Print the report in this format, not as a table."),
    ] = None,
    out: Annotated[
        Path | None, typer.Option("--out", help="File to write; its ending names the format.")
    ] = None,
    json: Json = False,
) -> ReportView | tuple[KeptRow, ...] | str | bytes | None:
    """Show the report of a run, or write it to a file."""
    from onebaton.report.kept import load, load_text, newest_run

    if run is None and (form is not None or out is not None):
        raise UsageError(
            "--format and --out are about one report",
            resolution="Name its run, or say `last`: onebaton report last --out report.html",
        )
    if run is None:
        return list_kept(options, json=json)
    chosen = form or _format_of(out)
    with open_cluster(options) as cluster:
        run = newest_run(cluster.store) if run == "last" else run
        if chosen is None:
            return load(cluster.store, run)
        content = load_text(cluster.store, run, chosen)
    if out is None:
        return content
    try:
        out.write_bytes(content)
    except OSError as error:
        raise UsageError(
            f"{out} cannot be written: {error.strerror}", resolution="Name another file."
        ) from None
    return None


def _format_of(out: Path | None) -> str | None:
    """The format that a file's ending names; UsageError if it names none."""
    if out is None:
        return None
    ending = out.suffix.removeprefix(".")
    if ending not in ("html", "md", "json"):
        raise UsageError(
            f"--out {out}: its ending names no format", resolution="Say --format html, md or json."
        )
    return ending
