"""``support``: packs what a bug report needs into one archive, without secrets."""

import io
import os
import platform
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from onebaton import __version__
from onebaton.context.context import Context
from onebaton.core import process
from onebaton.core.config.types import secrets_in
from onebaton.core.errors import OnebatonError, writing
from onebaton.core.model.secret import Secret
from onebaton.core.state import journal
from onebaton.core.state.redaction import hide
from onebaton.machines.node.service.oned_log import read_logs
from onebaton.maintenance.clone.clone import PASSWORD_FILE
from onebaton.output.report import kept
from onebaton.output.report.console import error_block, to_json
from onebaton.usecases.doctor import examine
from onebaton.usecases.logs import format_lines
from onebaton.usecases.shared.observation import find_machines
from onebaton.usecases.shared.planning.plan import show_plan
from onebaton.usecases.status import open_status

#: The archive holds this many of the last runs, and lines of each log.
RUNS, LOG_LINES = 5, 2000
ABOUT = """\
Made by `onebaton support` for a bug report. Review it before you send it.

Every secret that onebaton knows was replaced by ***, and so was what looks like one. It contains
the names and addresses of your machines, and the names of your objects.
"""
TOOLS = ("terraform version", "tofu version", "packer version", "podman --version", "ssh -V")


def pack_support(context: Context, out: Path | None) -> str:
    parts: dict[str, Callable[[], object]] = {
        "versions.txt": _read_versions,
        "cluster.yaml": lambda: context.options.config.read_text(encoding="utf-8"),
        "status.json": open_status(context),
        "doctor.json": lambda: examine(context, window_s=6.0),
        "plan.json": lambda: show_plan(context),
        "runs.json": lambda: _read_runs(context),
        "oned.log": lambda: _read_logs(context),
    }
    secrets: list[Secret] = []
    texts = {"README.txt": ABOUT}
    try:
        secrets.extend(_read_secrets(context))
    except OnebatonError as error:
        context.reporter.warn(f"only what looks like a secret is removed, as {error.message}")
    for name, read in parts.items():
        context.reporter.progress(f"collecting {name}")
        try:
            found = read()
            texts[name] = hide(found if isinstance(found, str) else to_json(found), secrets)
        except OnebatonError as error:
            texts[f"{name}.error.txt"] = hide(error_block(error), secrets)
    path = out or Path(time.strftime("onebaton-support-%Y%m%d-%H%M%S.tar.gz"))
    _pack(path, texts)
    sizes = (f"  {name:<24} {len(text.encode()):>9,} bytes" for name, text in texts.items())
    return "\n".join([f"wrote {path}. Review it before you send it. It holds:", *sizes])


def _read_secrets(context: Context) -> Iterator[Secret]:
    """All secrets that a command may have read."""
    for name in ("AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
        yield Secret(os.environ.get(name, ""))
    config = context.config
    for path in config.clones_directory.glob(f"*/{PASSWORD_FILE}"):
        yield Secret(path.read_text().strip())
    for key, source in secrets_in(config):
        secret = context.read_secret(source, key)
        # The zone's password is also sent as user:password.
        yield from (secret, Secret(f"{config.zone.credentials.user}:{secret.reveal()}"))


def _read_versions() -> str:
    lines = [f"onebaton {__version__}", f"Python {sys.version}", platform.platform()]
    for words in map(str.split, TOOLS):
        try:
            done = process.run(words, timeout_s=30, check=False)
            lines.append(f"{words[0]}: {(done.stdout or done.stderr).strip()}")
        except OnebatonError as error:
            lines.append(f"{words[0]}: {error.message}")
    return "\n".join(lines)


def _read_runs(context: Context) -> list[dict[str, object]]:
    return [
        {
            "report": kept.load(context.store, run),
            "journal": [*journal.read(context.store, run)],
        }
        for run in journal.runs(context.store)[-RUNS:]
    ]


def _read_logs(context: Context) -> str:
    machines, missing = find_machines(context), list[str]()
    entries = read_logs(context.ssh, machines, lines=LOG_LINES, warn=missing.append)
    lines = [*format_lines(entries, machines)]
    return "\n".join([time.strftime("times are in UTC%z"), *missing, *lines])


def _pack(path: Path, texts: dict[str, str]) -> None:
    """Write an archive that only its owner may read, with all files in one directory."""
    with (
        writing(path),
        os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file,
        tarfile.open(fileobj=file, mode="w:gz") as archive,
    ):
        for name, text in texts.items():
            content = text.encode()
            member = tarfile.TarInfo(f"{path.name.partition('.')[0]}/{name}")
            member.size, member.mtime = len(content), int(time.time())
            archive.addfile(member, io.BytesIO(content))
