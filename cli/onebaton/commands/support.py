"""``logs`` shows what happened on the machines; ``support`` packs it for a bug report."""

from __future__ import annotations

import contextlib
import io
import json
import os
import platform
import sys
import tarfile
import time
from dataclasses import asdict, is_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton import __version__, process
from onebaton.commands.options import command, new_app
from onebaton.errors import OnebatonError, UsageError
from onebaton.model import Secret
from onebaton.operation import open_cluster

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from onebaton.cluster import Cluster, Options
    from onebaton.node.oned_log import LogLine

app = new_app()


@command(app, "clone")
def logs(
    options: Options,
    node: Annotated[
        str | None, typer.Argument(metavar="NODE", help="Only of this one, as `status` names it.")
    ] = None,
    *,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Go on with what is written, until ^C.")
    ] = False,
    errors: Annotated[bool, typer.Option("--errors", help="Only errors.")] = False,
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="TIME",
            help="From so long ago on, e.g. 30m, 12h, 3d; by default, the last 100 lines of each.",
        ),
    ] = None,
) -> Callable[[], None]:
    """Show oned's logs of all servers, merged by time.

    They are read over ssh, so that this also works when no server answers. Passwords are left out.
    """
    from onebaton.config.types import duration_s

    try:
        begin = time.time() - duration_s(since) if since is not None else None
    except ValueError as error:
        raise UsageError(f"--since: {error}", resolution="Give another time.") from None

    def show() -> None:
        from onebaton.node.oned_log import read_logs
        from onebaton.report.console import show_line

        # ^C is the way to end --follow, and no failure then.
        ended = contextlib.suppress(*([KeyboardInterrupt] if follow else []))
        with ended, open_cluster(options) as cluster:
            machines = cluster.find_machines()
            chosen = [host for host in machines if node in (None, host.name)]
            if not chosen:
                raise UsageError(
                    f"there is no node {node!r}",
                    resolution=f"There are {', '.join(host.name for host in machines)}.",
                )
            width = max(len(host.name) for host in chosen)
            for entry in read_logs(
                cluster.ssh,
                chosen,
                since=begin,
                errors=errors,
                follow=follow,
                warn=options.reporter.warn,
            ):
                show_line(_line(entry, width))

    return show


def _line(entry: LogLine, width: int) -> str:
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(entry.at))
    return f"{moment}  {entry.machine:<{width}}  {entry.text}"


#: How much a bug report holds: so many of the last runs, and lines of each log.
RUNS = 5
LOG_LINES = 2000
ABOUT = """\
Made by `onebaton support` for a bug report. Look at it before you send it.

Every secret that onebaton knows was replaced by ***, and so was what looks like one. Names and
addresses of your machines are in it, and what people called their things.
"""
#: Programs that onebaton starts, each with the word that prints its version.
PROGRAMS = (("terraform", "version"), ("packer", "version"), ("podman", "--version"), ("ssh", "-V"))


@command(app, "clone", "version")
def support(
    options: Options,
    *,
    out: Annotated[
        Path | None, typer.Option("--out", help="The archive to write (.tar.gz).")
    ] = None,
) -> str:
    """Pack what helps to find a mistake into one archive, without secrets; change nothing.

    It holds versions, the configuration, status, the doctor's findings, the plan, the last runs,
    and the end of oned's logs. Where one of them cannot be had, it holds the reason.
    """
    from onebaton.commands.health import doctor, status
    from onebaton.commands.rollout import show_plan
    from onebaton.report.console import error_block
    from onebaton.state.secrets import hide

    def with_cluster(make: Callable[[Cluster], object]) -> object:
        with open_cluster(options) as cluster:
            return make(cluster)

    parts: dict[str, Callable[[], object]] = {
        "versions.txt": _versions,
        "cluster.yaml": lambda: options.config.read_text(encoding="utf-8"),
        "status.json": lambda: status(options),
        "doctor.json": lambda: doctor(options).shown,
        "plan.json": lambda: show_plan(options),
        "runs.json": lambda: with_cluster(_runs),
        "oned.log": lambda: with_cluster(_logs),
    }
    secrets: list[Secret] = []
    texts = {"README.txt": ABOUT}
    try:
        with_cluster(lambda cluster: secrets.extend(_secrets(cluster)))
    except OnebatonError as error:
        options.reporter.warn(f"only what looks like a secret is removed, as {error.message}")
    for name, make in parts.items():
        options.reporter.progress(f"collecting {name}")
        try:
            texts[name] = hide(_text(make()), secrets)
        except OnebatonError as error:
            texts[f"{name}.error.txt"] = hide(error_block(error), secrets)
    path = out or Path(time.strftime("onebaton-support-%Y%m%d-%H%M%S.tar.gz"))
    _pack(path, texts)
    held = (f"  {name:<24} {len(text.encode()):>9,} bytes" for name, text in texts.items())
    return "\n".join([f"wrote {path}. Look at it before you send it. It holds:", *held])


def _secrets(cluster: Cluster) -> Iterator[Secret]:
    """All secrets that a command may have read."""
    from onebaton.clone.clone import PASSWORD_FILE
    from onebaton.config.types import secrets_in
    from onebaton.state.secrets import resolve

    for name in ("AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
        yield Secret(os.environ.get(name, ""))
    for path in (cluster.local / "clones").glob(f"*/{PASSWORD_FILE}"):
        yield Secret(path.read_text().strip())
    config = cluster.config
    for key, source in secrets_in(config):
        secret = resolve(source, key=key, reporter=cluster.reporter, aws=config.secrets)
        # The zone's password is also sent as user:password.
        yield from (secret, Secret(f"{config.zone.credentials.user}:{secret.reveal()}"))


def _text(found: object) -> str:
    if isinstance(found, str):
        return found
    plain = asdict(found) if is_dataclass(found) and not isinstance(found, type) else found
    return json.dumps(plain, indent=2, ensure_ascii=False)


def _versions() -> str:
    lines = [f"onebaton {__version__}", f"Python {sys.version}", platform.platform()]
    for words in PROGRAMS:
        try:
            done = process.run(words, timeout_s=30, check=False)
            lines.append(f"{words[0]}: {(done.stdout or done.stderr).strip()}")
        except OnebatonError as error:
            lines.append(f"{words[0]}: {error.message}")
    return "\n".join(lines)


def _runs(cluster: Cluster) -> list[dict[str, object]]:
    """Reports and journals of the last runs."""
    from onebaton.report.kept import load
    from onebaton.state import journal

    return [
        {
            "report": asdict(load(cluster.store, run)),
            "journal": [asdict(entry) for entry in journal.read(cluster.store, run)],
        }
        for run in journal.runs(cluster.store)[-RUNS:]
    ]


def _logs(cluster: Cluster) -> str:
    from onebaton.node.oned_log import read_logs

    machines = cluster.find_machines()
    width = max(len(host.name) for host in machines)
    missing: list[str] = []
    entries = read_logs(cluster.ssh, machines, lines=LOG_LINES, warn=missing.append)
    lines = [_line(entry, width) for entry in entries]
    return "\n".join([time.strftime("times are in UTC%z"), *missing, *lines])


def _pack(path: Path, texts: dict[str, str]) -> None:
    """Write an archive that only its owner may read, with all files in one folder."""
    folder = path.name.partition(".")[0]
    try:
        with (
            os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file,
            tarfile.open(fileobj=file, mode="w:gz") as archive,
        ):
            for name, text in texts.items():
                content = text.encode()
                member = tarfile.TarInfo(f"{folder}/{name}")
                member.size, member.mtime = len(content), int(time.time())
                archive.addfile(member, io.BytesIO(content))
    except OSError as error:
        raise UsageError(
            f"{path} cannot be written: {error.strerror}", resolution="Name another file: --out"
        ) from None
