"""Commands ``adopt`` and ``inventory``: describe a zone that exists in ``cluster.yaml``."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import DEFAULT_CONFIG, Answer, PlatformName, command, new_app
from onebaton.errors import Status, UsageError
from onebaton.operation import open_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from onebaton.adoption.adopt import Adopted
    from onebaton.cluster import Options

app = new_app()


@app.command()
def adopt(
    endpoint: Annotated[
        str,
        typer.Argument(
            metavar="ADDRESS", help="The zone's address: a host, or http://10.0.0.100:2633/RPC2."
        ),
    ],
    *,
    password_file: Annotated[
        Path, typer.Option("--password-file", help="File whose first line is the user's password.")
    ],
    user: Annotated[str, typer.Option("--user", help="OpenNebula's administrator.")] = "oneadmin",
    ssh_user: Annotated[str, typer.Option("--ssh-user", help="User on the machines.")] = "root",
    ssh_port: Annotated[int, typer.Option("--ssh-port", help="Port of sshd there.")] = 22,
    ssh_key: Annotated[
        Path, typer.Option("--ssh-key", help="Private key; its public half is beside it (.pub).")
    ] = Path("~/.ssh/id_ed25519"),
    platform: Annotated[
        PlatformName | None,
        typer.Option("--platform", help="Where new nodes are to run; by default as the old ones."),
    ] = None,
    out: Annotated[Path, typer.Option("--out", help="The file to write.")] = DEFAULT_CONFIG,
    force: Annotated[bool, typer.Option("--force", help="Replace what is there.")] = False,
) -> None:
    """Write the cluster.yaml of a living zone that was not built by onebaton.

    The zone is read by its API, its machines over ssh; nothing is changed there.
    """
    from onebaton.adoption.adopt import adopt_zone
    from onebaton.adoption.survey import Access, endpoint_of
    from onebaton.report.console import open_reporter, show_line

    if out.exists() and not force:
        raise UsageError(f"{out} is there already", resolution="Name another file, or say --force.")
    ssh_key = ssh_key.expanduser()
    for option, path in (("--password-file", password_file), ("--ssh-key", ssh_key)):
        if not path.is_file():
            raise UsageError(f"{option}: there is no file {path}", resolution="Name another one.")
    where = Access(endpoint_of(endpoint), user, password_file, ssh_user, ssh_port, ssh_key)
    with open_reporter() as reporter:
        adopted = adopt_zone(where, out, platform, reporter, force=force)
    for line in _summarise(adopted, out):
        show_line(line)


def _summarise(adopted: Adopted, out: Path) -> Iterator[str]:
    draft = adopted.draft
    if adopted.module is not None:
        yield f"wrote {adopted.module}: put your machine into it"
    yield f"wrote {out}: {draft.title}"
    if adopted.baked:
        yield f"copied {len(adopted.baked)} files to bake into {adopted.directory}: review them"
    if guesses := draft.text.count("GUESS:"):
        yield f"{guesses} of its settings are guesses: read the comments above them (GUESS:)"
    if decisions := sum(bool(one.question) for one in draft.proposals):
        total = len(draft.proposals)
        yield f"{decisions} of {total} entries of its inventory need your decision (DECIDE:)"
    yield from (f"not taken over: {loss}" for loss in draft.losses)
    yield "then, in this order:"
    named = "" if out == DEFAULT_CONFIG else f" --config {out}"
    yield from (f"  onebaton {word}{named}" for word in ("config check", "doctor", "bake", "plan"))


@command(app, name="inventory")
def show_inventory(
    options: Options,
    *,
    fetch: Annotated[
        bool,
        typer.Option(
            "--fetch", help="Also copy the baked files from the servers into inventory.directory."
        ),
    ] = False,
) -> Answer:
    """Print the section `inventory` of cluster.yaml, with a proposal for each item without a fate.

    The front-ends are only read. The status is 3 if there is such an item; otherwise 0.
    """
    from onebaton.adoption.update import update_section

    with open_cluster(options) as cluster:
        world = cluster.look()
        hosts = [m.host for m in sorted(world.members, key=lambda m: not m.is_leader)]
        folder = options.config.absolute().parent
        update = update_section(cluster.ssh, hosts, cluster.config, folder, fetch=fetch)
        for path in update.fetched:
            cluster.reporter.note(f"copied {path}")
    return Answer(update.text.encode(), Status.CHANGES_PENDING if update.added else Status.OK)
