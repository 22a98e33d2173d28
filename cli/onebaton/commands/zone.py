"""Commands: ``init``, ``config``, ``bootstrap``, ``destroy`` and ``version``."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from onebaton import __version__
from onebaton.commands.options import (
    DEFAULT_CONFIG,
    Agreement,
    Answer,
    Config,
    PlatformName,
    State,
    Version,
    command,
    new_app,
    open_options,
)
from onebaton.errors import RefusedError
from onebaton.model import CutoverPhase, World
from onebaton.operation import Change, begin_change, open_cluster
from onebaton.views import ReportView

if TYPE_CHECKING:
    from onebaton.cluster import Cluster, Options
    from onebaton.config.schema import ModuleConfig
    from onebaton.rollout.plan import Plan

app = new_app()
config_app = new_app()
app.add_typer(config_app, name="config", help="Check a cluster.yaml, or print its JSON Schema.")


@app.command()
def version() -> None:
    """Print the version."""
    from onebaton.report.console import show_line

    show_line(f"onebaton {__version__}")


@app.command()
def init(
    *,
    path: Annotated[
        Path, typer.Argument(metavar="FILE", help="The file to write.")
    ] = DEFAULT_CONFIG,
    force: Annotated[bool, typer.Option("--force", help="Replace what is there.")] = False,
    platform: Annotated[
        PlatformName, typer.Option("--platform", help="Where nodes run.")
    ] = "podman",
    name: Annotated[str, typer.Option("--name", help="The zone's name.")] = "lab",
    version: Annotated[
        str, typer.Option("--version", help="OpenNebula version to bake.")
    ] = "6.10.0",
    repository: Annotated[
        str | None,
        typer.Option(
            "--repository",
            help="Web address or local folder of the packages; by default the vendor's.",
        ),
    ] = None,
    full: Annotated[
        bool,
        typer.Option("--full", help="Write every option, with its default and what it is for."),
    ] = False,
    pipeline: Annotated[
        Literal["github", "gitlab"] | None,
        typer.Option(
            "--pipeline",
            help="Also write workflows that plan, roll out and look after this cluster. Then an "
            "existing cluster.yaml is left as it is, and --force only replaces the workflows.",
        ),
    ] = None,
) -> None:
    """Write a cluster.yaml to begin with."""
    from onebaton.config.starter import Choices, write_config, write_module, write_pipeline
    from onebaton.report.console import show_line

    if pipeline is None or not path.exists():
        if platform == "module":
            show_line(f"wrote {write_module(path.with_name('module'))}; put your machine into it")
        write_config(path, Choices(platform, name, version, repository, full), force=force)
        show_line(f"wrote {path}; put your addresses, and the files that it names beside it")
        show_line(f"then: onebaton config check --config {path}")
    if pipeline is None:
        return
    made = write_pipeline(pipeline, path, force=force)
    for written in made.written:
        show_line(f"wrote {written}")
    if not made.written:
        show_line("the workflows are there already, as they would be written")
    show_line("")
    show_line("What they need from you:")
    for number, need in enumerate(made.needs, start=1):
        show_line(f"{number:2}. {need}")


@config_app.command()
def check(
    *,
    config: Config = DEFAULT_CONFIG,
    state: State = None,
    version: Version = None,
    without_files: Annotated[
        bool,
        typer.Option(
            "--without-files", help="Do not look for the files that it names: they are elsewhere."
        ),
    ] = False,
) -> None:
    """Check a whole file; list every mistake with its line.

    With the platform `module`, check the Terraform module against its contract too: nothing is
    made.
    """
    from onebaton.config.load import load
    from onebaton.config.schema import ModuleConfig
    from onebaton.report.console import open_reporter, show_line

    with open_reporter(plain=True) as reporter:
        cluster = load(
            config, version=version, state=state, files=not without_files, warn=reporter.warn
        )
    zone, image = cluster.zone, cluster.image
    show_line(f"ok: {config}")
    show_line(f"ok: zone {zone.name} of {zone.size}, virtual IP {zone.vip.address}")
    show_line(f"ok: OpenNebula {image.version} on {cluster.platform.kind}")
    if isinstance(cluster.platform, ModuleConfig) and not without_files:
        with open_options(config=config, state=state, version=version) as options:
            _check_module(options, cluster.platform)
        show_line(f"ok: the module {cluster.platform.module} keeps the contract")


def _check_module(options: Options, settings: ModuleConfig) -> None:
    from onebaton.cluster import make_module_platform

    with open_cluster(options) as cluster:
        make_module_platform(cluster, settings).check_contract()


@config_app.command()
def schema() -> None:
    """Print the file's JSON Schema, for editors."""
    from onebaton.config.load import schema
    from onebaton.report.console import show_json

    show_json(schema())


@command(app, "version", "break_lock", "json")
def bootstrap(options: Options) -> ReportView:
    """Create a new zone of the configured size from an image."""
    from onebaton.backup.restore import restore_note

    with begin_change(options, "bootstrap") as change:
        cluster = change.cluster
        begun = restore_note(cluster.store).load()
        if begun is not None and begun.is_loading(cluster.platform.nodes()):
            raise RefusedError(
                f"these machines are for a restore that is under way, of the backup {begun.backup}",
                resolution="Go on with it: onebaton restore; or give it up: onebaton destroy",
            )
        found_zone(change)
        return change.report(f"zone {cluster.config.zone.name} founded on {cluster.image.version}")


def found_zone(change: Change) -> None:
    """Take the steps to a whole zone; on a database that is there already, if there is one."""
    from onebaton.backup.restore import restore_note
    from onebaton.rollout.bootstrap import plan_bootstrap

    def decide(world: World) -> Plan:
        return plan_bootstrap(cluster.desired, world)

    cluster = change.cluster
    change.take_steps(cluster.observe_any, decide)
    restore_note(cluster.store).forget()


def ask_destroy(options: Options) -> Agreement | Answer:
    """Name the nodes that would be destroyed."""
    with open_cluster(options) as cluster:
        cluster.platform.check()
        names = [node.spec.name for node in cluster.platform.nodes()]
        zone, last_cutover = cluster.config.zone.name, cluster.cutover_note.load()
        # An earlier run may have been killed after it destroyed the last node.
        is_left = any(
            (
                cluster.platform.pending([]),
                cluster.rollout_note.load(),
                cluster.replacement.load(),
                last_cutover is not None and last_cutover.phase is CutoverPhase.CUTTING,
            )
        )
    if not names and not is_left:
        return Answer("there is nothing to destroy")
    what = f"{', '.join(names)} and all that is on them" if names else "what is left of it"
    return Agreement(f"destroy zone {zone}: {what}", zone)


@command(app, "break_lock", ask=ask_destroy)
def destroy(options: Options) -> str:
    """Destroy all nodes of the cluster, and the zone with them.

    The zone's name has to be typed; in a pipeline, give --yes instead.
    """
    from onebaton.backup.backup import latest
    from onebaton.backup.restore import restore_note

    with begin_change(options, "destroy") as change:
        cluster = change.cluster
        nodes = cluster.platform.nodes()
        cluster.platform.apply([])
        restore_note(cluster.store).forget()
        latest(cluster.store).forget()
        cluster.forget_rollout()
        cluster.replacement.forget()
        _forget_cut_over(cluster, {node.spec.address for node in nodes})
    return f"destroyed {', '.join(node.spec.name for node in nodes) or 'what was left'}"


def _forget_cut_over(cluster: Cluster, destroyed: set[str]) -> None:
    """Forget the last cut-over, unless old servers are left that are not nodes of the cluster."""
    last_cutover = cluster.cutover_note.load()
    if last_cutover is None:
        return
    # An interrupted run may have destroyed some before.
    ours = destroyed | {str(a) for _, group in cluster.config.network.generations for a in group}
    gone = all(server.address in ours for server in last_cutover.zone.servers)
    if gone or last_cutover.phase is CutoverPhase.FINAL:
        cluster.cutover_note.forget()
