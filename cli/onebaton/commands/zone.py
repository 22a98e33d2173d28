"""The commands that describe, create and destroy a zone, such as ``assess`` and ``adopt``."""

from pathlib import Path
from typing import Annotated, Literal

from typer import Argument, BadParameter, Exit, Option

from onebaton import __version__, usecases
from onebaton.commands.framework import (
    Answer,
    Call,
    Config,
    PlatformName,
    State,
    Version,
    command,
    new_app,
    pending_if,
    print_lines,
)
from onebaton.core.options import DEFAULT_CONFIG, Options
from onebaton.output.report.console import show, to_json

app = new_app()
config_app = new_app()
app.add_typer(config_app, name="config", help="Check a cluster.yaml, or print its JSON Schema.")
Force = Annotated[bool, Option("--force", help="Overwrite existing files.")]
Endpoint = Annotated[
    str,
    Argument(metavar="ADDRESS", help="The zone's address: a host, or http://10.0.0.100:2633/RPC2."),
]
PasswordFile = Annotated[Path, Option(help="File with the user's password, or a copy of one_auth.")]
User = Annotated[str, Option(help="OpenNebula's administrator.")]
SshUser = Annotated[str, Option(help="User on the machines.")]
SshPort = Annotated[int, Option(help="Port of sshd there.")]
SshKey = Annotated[Path, Option(help="Private key for ssh.")]
RepositoryLogin = Annotated[
    Path | None, Option(help="File with USER:PASSWORD, if the package repository needs a login.")
]
DEFAULT_KEY = Path("~/.ssh/id_ed25519")


@app.command()
def version() -> None:
    """Print the version."""
    print_lines([f"onebaton {__version__}"])


def _newest_by_default(text: str) -> object:
    def find() -> str:
        from onebaton.core.series.catalogue import newest_release

        return newest_release()

    return Option(help=text, default_factory=find, show_default="the newest supported series")


@app.command()
def init(
    *,
    path: Annotated[Path, Argument(metavar="FILE", help="The file to write.")] = DEFAULT_CONFIG,
    force: Force = False,
    platform: Annotated[PlatformName, Option(help="Where nodes run.")] = "podman",
    host: Annotated[
        list[str] | None,
        Option(
            help="A Linux machine that runs the nodes with podman; give it once for each. "
            "Without it they run on this machine, for a test."
        ),
    ] = None,
    name: Annotated[str, Option(help="The zone's name.")] = "lab",
    version: Annotated[str, _newest_by_default("Release to bake, or a series for its newest.")],
    repository: Annotated[
        str | None, Option(help="URL or local directory of the packages; by default the vendor's.")
    ] = None,
    full: Annotated[
        bool, Option("--full", help="Write every setting, with its default and description.")
    ] = False,
    pipeline: Annotated[
        Literal["github", "gitlab"] | None,
        Option(
            help="Also write CI workflows that plan, roll out and maintain this cluster. Then an "
            "existing cluster.yaml is left as it is, and --force only overwrites the workflows."
        ),
    ] = None,
    default_branch: Annotated[
        str | None,
        Option(
            metavar="NAME",
            help="With --pipeline github: the repository's default branch. Default: git is asked.",
        ),
    ] = None,
    all_wheels: Annotated[
        bool,
        Option(
            "--all-wheels",
            help="With --pipeline: also commit the wheels of all dependencies, about 45 MiB, for "
            "a site without a package index.",
        ),
    ] = False,
) -> None:
    """Write the cluster.yaml of a new zone. For an existing zone, use `onebaton adopt`."""
    hosts = tuple(dict.fromkeys(host or ()))
    choices = usecases.configuration.Choices(platform, name, version, repository, full, hosts)
    if default_branch is not None and pipeline != "github":
        raise BadParameter("it needs --pipeline github", param_hint="--default-branch")
    if all_wheels and pipeline is None:
        raise BadParameter("it needs --pipeline", param_hint="--all-wheels")
    workflows = None
    if pipeline is not None:
        workflows = usecases.configuration.PipelineChoices(pipeline, default_branch, all_wheels)
    print_lines(usecases.configuration.init(path, choices, workflows, force=force))


@app.command()
def assess(
    endpoint: Endpoint,
    *,
    password_file: PasswordFile,
    user: User = "oneadmin",
    ssh_user: SshUser = "root",
    ssh_port: SshPort = 22,
    ssh_key: SshKey = DEFAULT_KEY,
    version: Annotated[str, _newest_by_default("Release to assess: 7.4.0, or 7.4 for its newest.")],
    repository: Annotated[
        str | None,
        Option(help="URL or local directory of its packages. Default: that of the servers."),
    ] = None,
    repository_login: RepositoryLogin = None,
    repository_key: Annotated[
        Path | None,
        Option(help="File with the repository's public key. Default: that of the servers."),
    ] = None,
    base: Annotated[
        str | None,
        Option(
            metavar="IMAGE",
            help="Container image to install the release on, such as docker.io/library/debian:13. "
            "Default: mmdebstrap builds one.",
        ),
    ] = None,
    plain: Annotated[
        bool | None,
        Option(help="Print log lines instead of a live status line. Default: without a terminal."),
    ] = None,
    json: Annotated[bool, Option("--json", help="Print the result as JSON.")] = False,
) -> None:
    """Report what a release would do to a zone's VMs, templates, services and hypervisors.

    The zone is only read, and needs no cluster.yaml. Both releases run on this machine, in a
    container without a network; that needs root, Packer and podman. The exit status is 4 if a
    problem would block a rollout.
    """
    access = usecases.assess.Access(endpoint, user, password_file, ssh_user, ssh_port, ssh_key)
    release = usecases.assess.Release(version, repository, repository_login, repository_key, base)
    view = usecases.assess.assess(access, release, plain=plain)
    show(view, as_json=json)
    raise Exit(view.exit_status)


@app.command()
def adopt(
    endpoint: Endpoint,
    *,
    password_file: PasswordFile,
    user: User = "oneadmin",
    ssh_user: SshUser = "root",
    ssh_port: SshPort = 22,
    ssh_key: SshKey = DEFAULT_KEY,
    platform: Annotated[
        PlatformName | None,
        Option(
            help="Where new nodes are to run. Default: podman on the old front-ends if they "
            "qualify; otherwise kvm, except for containers and AWS."
        ),
    ] = None,
    version: Annotated[
        str | None,
        Option(
            help="Release to upgrade to: 7.4.0, or 7.4 for its newest. Default: the installed one."
        ),
    ] = None,
    repository_login: RepositoryLogin = None,
    out: Annotated[Path, Option(help="The file to write.")] = DEFAULT_CONFIG,
    force: Force = False,
) -> None:
    """Write the cluster.yaml of an existing zone that was not built by onebaton.

    The zone is read through its API, its machines over ssh; nothing is changed there. To test
    the network, each front-end takes a free address for a few seconds.
    """
    access = usecases.adopt.Access(endpoint, user, password_file, ssh_user, ssh_port, ssh_key)
    print_lines(
        usecases.adopt.adopt(
            access, out, platform, version, force=force, login_file=repository_login
        )
    )


@command(app, "inventory")
def inventory(
    call: Call,
    *,
    fetch: Annotated[
        bool,
        Option(
            "--fetch",
            help="Also copy the baked files from the servers into inventory.directory, and "
            "the edits of OpenNebula's configuration and hooks into configuration.directory.",
        ),
    ] = False,
) -> Answer:
    """Print the section `inventory` of cluster.yaml, with a proposal for each unlisted item.

    The front-ends are only read. The exit status is 3 if an item is unlisted, and otherwise 0.
    """
    update = usecases.adopt.propose_inventory(call.obj, fetch=fetch)
    return Answer(update.text.encode(), pending_if(update.added))


@config_app.command()
def check(
    *,
    config: Config = DEFAULT_CONFIG,
    state: State = None,
    version: Version = None,
    without_files: Annotated[
        bool, Option("--without-files", help="Do not require the files that it names.")
    ] = False,
) -> None:
    """Check a whole file; list every error with its line.

    With the platform `module`, also check the Terraform module against its contract; nothing is
    created.
    """
    print_lines(
        usecases.configuration.check(Options(config, version, state), files=not without_files)
    )


@config_app.command()
def sections(*, config: Config = DEFAULT_CONFIG) -> None:
    """List the top-level settings that the file has, one on each line, for scripts."""
    print_lines(usecases.configuration.list_sections(config))


@config_app.command()
def schema() -> None:
    """Print the file's JSON Schema, for editors."""
    print_lines([to_json(usecases.configuration.schema())])


@command(app, "bootstrap")
def bootstrap(call: Call) -> Answer:
    """Create a new zone of the configured size from an image."""
    return Answer(usecases.bootstrap.bootstrap(call.obj))


@command(app, "destroy")
def destroy(call: Call) -> Answer:
    """Destroy all nodes of the cluster, and the zone with them.

    You confirm by typing the zone's name. In a pipeline, pass --yes instead. If the zone last ran
    on your own machines, what only the nodes have is moved there, or needs --accept-loss.
    """
    return Answer(usecases.destroy.destroy_zone(call.obj))
