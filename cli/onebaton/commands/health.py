"""The commands that look into a zone: ``status``, ``doctor``, ``drift``, ``exec`` and others."""

from pathlib import Path
from typing import Annotated, Literal

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app, pending_if

app = new_app()
report_app = new_app(default="show")
app.add_typer(
    report_app,
    name="report",
    help="""List the reports of all runs, or show one.

    Without a command: `onebaton report show`, so that `onebaton report last` is enough.""",
)
NO_REPORTS = "there is no report yet: each run keeps one at its end"


@command(app, "status")
def status(
    call: Call,
    *,
    watch: Annotated[
        bool, Option("--watch", "-w", help="Refresh every 2 seconds, until ^C.")
    ] = False,
) -> Answer:
    """Show the zone, its servers and their nodes. The exit status is 1 if there is a problem."""
    read = usecases.status.open_status(call.obj)
    return Answer(read if watch else read(), is_endless=watch)


@command(app, "doctor")
def doctor(
    call: Call,
    window: Annotated[
        float,
        Option(
            min=0.0,
            max=300.0,
            help="How many seconds to watch for an election. Use more than the election timeout.",
        ),
    ] = 6.0,
) -> Answer:
    """Examine the zone and its machines before a rollout; change nothing.

    Shows each blocker with its remedy; with --verbose also what each check saw, and why it matters.
    The exit status is 4 if something blocks a rollout, or if that could not be checked; otherwise
    0, even with warnings.
    """
    return Answer(usecases.doctor.examine(call.obj, window_s=window))


@command(app, "drift")
def drift(call: Call) -> Answer:
    """Show where the zone differs from its configuration; change nothing.

    Compares servers, nodes, images, Terraform's state, configuration files, versions and the
    virtual IP. The exit status is 3 if there is a difference, or if something could not be checked.
    """
    return Answer(usecases.drift.find_drift(call.obj))


@command(app, "verify")
def verify(call: Call) -> Answer:
    """Check that the cloud works, from every server.

    Checks ssh to and from the hypervisors, datastores, hooks, LDAP, the ports of the virtual IP and
    the monitoring. If verify.template is set, a canary VM is deployed, undeployed, resumed and
    terminated. The hypervisors get the ssh host keys of the nodes. The exit status is 1 if
    something does not work.
    """
    return Answer(*usecases.verify.verify_cloud(call.obj))


@command(app, "fsck")
def fsck(
    call: Call,
    *,
    repair: Annotated[
        bool, Option("--repair", help="Repair counters, quotas, leases and lists of ids.")
    ] = False,
) -> Answer:
    """Run `onedb fsck` while the zone serves. The exit status is 3 if findings are left."""
    lines, is_left = usecases.fsck.check_database(call.obj, repair=repair)
    return Answer(iter(lines), pending_if(is_left))


@command(report_app, "report list")
def list_reports(call: Call) -> Answer:
    """Show the zone's history: who has changed what, oldest first."""
    return Answer(usecases.reports.read_report(call.obj), empty=NO_REPORTS)


@command(report_app, "report show")
def show(
    call: Call,
    run: Annotated[
        str | None,
        Argument(metavar="RUN", help="The run's id, or `last`; without it, all are listed."),
    ] = None,
    form: Annotated[
        Literal["html", "md", "json"] | None,
        Option("--format", help="Print the report in this format, not as a table."),
    ] = None,
    out: Annotated[Path | None, Option(help="File to write; its ending names the format.")] = None,
) -> Answer:
    """Show the report of a run, or write it to a file."""
    shown = usecases.reports.read_report(call.obj, run, form, out)
    return Answer(shown, empty=NO_REPORTS if run is None else "", is_detailed=True)


@command(app, "logs")
def logs(
    call: Call,
    node: Annotated[str | None, Argument(metavar="NODE", help="Only of this node.")] = None,
    *,
    follow: Annotated[bool, Option("--follow", "-f", help="Print new lines until ^C.")] = False,
    errors: Annotated[bool, Option("--errors", help="Only errors.")] = False,
    since: Annotated[
        str | None,
        Option(metavar="TIME", help="E.g. 30m, 12h, 3d; by default, the last 100 lines of each."),
    ] = None,
) -> Answer:
    """Show oned's logs of all servers, merged by time.

    They are read over ssh, so this also works when no server answers. Passwords are left out.
    """
    lines = usecases.logs.stream_logs(call.obj, node, since, errors=errors, follow=follow)
    return Answer(lines, is_endless=follow)


@command(app, "exec", allow_interspersed_args=False)
def execute(
    call: Call,
    words: Annotated[
        list[str] | None, Argument(metavar="[-- COMMAND...]", help="Default: a shell.")
    ] = None,
    *,
    node: Annotated[str | None, Option(help="On this machine, instead of the leader.")] = None,
    root: Annotated[bool, Option("--root", help="As root, instead of oneadmin.")] = False,
) -> Answer:
    """Run a command on the leader, e.g. `onebaton exec -- onevm list`.

    It gets this terminal and standard input, and has no timeout. The exit status is the command's.
    """
    return Answer(None, usecases.execute.execute(call.obj, words or (), node, as_root=root))


@command(app, "support")
def support(
    call: Call, out: Annotated[Path | None, Option(help="The archive to write (.tar.gz).")] = None
) -> Answer:
    """Pack diagnostics for a bug report into one archive, without secrets; change nothing.

    It holds versions, the configuration, status, the doctor's findings, the plan, the last runs,
    and the end of oned's logs. If a part cannot be read, the archive has the error in its place.
    """
    return Answer(usecases.support.pack_support(call.obj, out))
