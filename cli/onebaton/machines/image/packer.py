"""Runs Packer: validates a template, builds it, and reads the output and the manifest.

Packer 1.6.6 may exit with 0 without building anything, so the manifest decides. From 1.7 on,
builders are plugins; older versions refuse a template that names plugins.
"""

import json
import os
import re
import shlex
from collections import Counter
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Protocol

from onebaton.core import process
from onebaton.core.errors import (
    DeadlineError,
    StepFailedError,
    UnavailableError,
    hide_url_passwords,
)
from onebaton.core.ports import Reporter
from onebaton.machines.image.recipe import Recipe

VERSION_TIMEOUT_S = 30.0
VALIDATE_TIMEOUT_S = 60.0
#: ``packer init`` downloads plugins.
INIT_TIMEOUT_S = 300.0
PLUGINS_SINCE = (1, 7)
MANIFEST = "manifest.json"
#: Packer's complete output, in the build directory.
LOG = "packer.log"
#: Reruns Packer with the same environment, in the build directory.
RERUN_SCRIPT = "again.sh"
#: Provisioning scripts print this before each milestone.
MILESTONE = "## "
#: The last provisioning script prints this before each forbidden file.
FINDING = "## found: "
SHOWN_LINES = 15

_VERSION = re.compile(r"^Packer v(\d+\.\d+\.\d+)", re.MULTILINE)
#: A script's output looks like "    docker.node: text", Packer's own like "==> docker.node: text".
_DECORATION = re.compile(r"^(==> |--> )?\s*([a-z-]+\.node( \([a-z-]+\))?: )?")
_APT_TOTAL = re.compile(r"(\d+) upgraded, (\d+) newly installed")
_APT_STEPS = {"Get:": "downloaded", "Unpacking ": "unpacked", "Setting up ": "installed"}
_ERROR = re.compile(r"Error|Failed|panic:")
_SCRIPT = "Provisioning with "
#: What Packer prints while it cleans up after a failure; the cause is in the lines before.
_CLEANUP = re.compile(
    r"Killing the container|Provisioning step had errors|Step \"[^\"]*\" failed|"
    r"Some builds didn't complete|Builds finished|Wait completed|Build '[^']*' errored|"
    r"Script exited with non-zero exit status|Cancelling build|Cleanly cancelled builds"
)


def text_of(line: str) -> str:
    """Extract the UI text, if any, from a line of ``-machine-readable`` output.

    Lines read ``timestamp,target,type,data…``. The type ``ui`` has the text as its second datum,
    with ``%!(PACKER_COMMA)`` for commas and ``\\n`` for line ends. Plugins also print plain lines.
    """
    parts = line.split(",")
    if len(parts) < 3 or not parts[0].isdigit():
        return line
    if parts[2] != "ui" or len(parts) < 5:
        return ""
    text = parts[4].replace("%!(PACKER_COMMA)", ",")
    return text.replace("\\r", "\r").replace("\\n", "\n")


@dataclass(slots=True)
class BuildLog:
    """Reports a build's progress, and keeps its undecorated output to explain a failure."""

    reporter: Reporter
    lines: list[str] = field(default_factory=list)
    _phase: str = "starting Packer"
    #: Of the present run of apt.
    _packages: int = 0
    _done: Counter[str] = field(default_factory=Counter)

    def feed(self, line: str) -> None:
        """Process one line of ``-machine-readable`` output."""
        for part in text_of(line).splitlines():
            text = _DECORATION.sub("", part).rstrip()
            if not text:
                continue
            self.lines.append(text)
            if text.startswith(MILESTONE):
                self._phase, self._packages = text.removeprefix(MILESTONE), 0
                self.reporter.note(self._phase)
            else:
                self.reporter.detail(text)
                self._count(text)

    def _count(self, text: str) -> None:
        if total := _APT_TOTAL.match(text):
            self._packages, self._done = sum(map(int, total.groups())), Counter()
        verb = next((done for start, done in _APT_STEPS.items() if text.startswith(start)), "")
        if verb and self._done[verb] < self._packages:
            self._done[verb] += 1
            counted = f"{self._done[verb]} of {self._packages} packages {verb}"
            self.reporter.progress(f"{self._phase}: {counted}")
        elif not self._packages:
            self.reporter.progress(self._phase)

    @property
    def findings(self) -> tuple[str, ...]:
        """The forbidden files that the last provisioning script found."""
        return tuple(line.removeprefix(FINDING) for line in self.lines if line.startswith(FINDING))

    @property
    def last_meaningful(self) -> tuple[str, ...]:
        """The last lines of the last script, without Packer's report of clearing up."""
        meaningful = [line for line in self.lines if not _CLEANUP.match(line)]
        starts = [number for number, line in enumerate(meaningful) if line.startswith(_SCRIPT)]
        script = meaningful[starts[-1] :] if starts else meaningful
        crash = next((n for n, line in enumerate(script) if line.startswith("panic:")), None)
        if crash is not None:
            # The reason comes first, and a stack trace follows.
            return tuple(script[crash:][:SHOWN_LINES])
        shown = script[-SHOWN_LINES:]
        # The first line names the script, so it is shown even if the output is cut.
        return tuple(shown if shown == script else [script[0], *shown[1:]])


class Packer:
    """The ``packer`` executable; ``env`` is added to its environment."""

    def __init__(self, env: Mapping[str, str]) -> None:
        # CHECKPOINT_DISABLE keeps Packer from asking the vendor's server for new versions.
        path = os.environ.get("PATH", os.defpath)
        self.env = {"CHECKPOINT_DISABLE": "1", "PACKER_NO_COLOR": "1", "PATH": path, **env}

    @cached_property
    def program(self) -> str:
        return process.require_program("packer", package="the Debian package packer")

    @cached_property
    def version(self) -> str:
        """Packer's version, e.g. ``1.6.6``; raises UnavailableError if this is not Packer."""
        completed = process.run(
            [self.program, "version"],
            timeout_s=VERSION_TIMEOUT_S,
            env=self.env,
            check=False,
            what="packer version",
        )
        found = _VERSION.search(completed.stdout)
        output = (completed.stdout + completed.stderr).strip().splitlines()
        if completed.status != 0:
            raise UnavailableError(
                f"`{self.program} version` failed with status {completed.status}",
                details=output[:SHOWN_LINES],
                resolution="Fix the reported error. If this program is not HashiCorp's Packer, "
                "install the Debian package packer, or put it first in PATH.",
            )
        if found is None:
            raise UnavailableError(
                f"{self.program} is not HashiCorp's Packer",
                details=output[:3],
                resolution="Install the Debian package packer, or put it first in PATH.",
            )
        return found[1]

    @property
    def has_plugins(self) -> bool:
        """Whether builders are plugins, named in ``required_plugins`` and fetched by ``init``."""
        major, minor, _ = map(int, self.version.split("."))
        return (major, minor) >= PLUGINS_SINCE


@dataclass(frozen=True, slots=True)
class Template:
    """:param working_directory: where relative paths resolve."""

    packer: Packer
    directory: Path
    variables: Mapping[str, str]
    working_directory: Path

    def validate(self) -> None:
        """Fetch plugins and validate the template; raises StepFailedError."""
        if self.packer.has_plugins:
            self._require_success("init", INIT_TIMEOUT_S)
        self._require_success("validate", VALIDATE_TIMEOUT_S)

    def build(self, reporter: Reporter, *, timeout_s: float) -> str:
        """Return the artifact's id; without one, raise StepFailedError whatever the status."""
        manifest = self.directory / MANIFEST
        manifest.unlink(missing_ok=True)
        log = BuildLog(reporter)
        try:
            completed = self._run(["build", "-machine-readable"], timeout_s, log.feed)
            for line in completed.stderr.splitlines():
                log.feed(line)
        except DeadlineError as error:
            full_log = f"full log: {self.directory / LOG}"
            error.details = (
                *map(hide_url_passwords, log.last_meaningful),
                full_log,
                *error.details,
            )
            raise
        finally:
            (self.directory / LOG).write_text("".join(f"{line}\n" for line in log.lines), "utf-8")
        artifact = None if completed.status else _artifact(manifest)
        if artifact is None:
            raise self._failed(log, completed.status)
        return artifact

    def _failed(self, log: BuildLog, status: int) -> StepFailedError:
        rerun_command = self._rerun_command("build")
        if log.findings:
            return StepFailedError(
                "the image would contain forbidden files",
                details=[*log.findings, rerun_command],
                resolution="Correct the package, or the entry of `image.scripts` or "
                "`image.provisioners`, that leaves them there; no image was built.",
            )
        what = f"failed with status {status}" if status else "produced no image"
        return StepFailedError(
            f"packer build {what}",
            details=[*log.last_meaningful, f"full log: {self.directory / LOG}", rerun_command],
            resolution="Fix the errors above; the bake left nothing behind.",
        )

    def _require_success(self, command: str, timeout_s: float) -> None:
        completed = self._run([command], timeout_s)
        if completed.status != 0:
            text = [line for line in (completed.stdout + completed.stderr).splitlines() if line]
            first = next((n for n, line in enumerate(text) if _ERROR.match(line)), -SHOWN_LINES)
            raise StepFailedError(
                f"packer {command} failed with status {completed.status}",
                details=[*text[first:][:SHOWN_LINES], self._rerun_command(command)],
                resolution="Fix the reported error, then run the same command again.",
            )

    def _run(
        self, args: list[str], timeout_s: float, on_line: process.LineHandler | None = None
    ) -> process.Completed:
        return process.run(
            [self.packer.program, *args, self._source],
            timeout_s=timeout_s,
            env=self._env(),
            cwd=self.working_directory,
            check=False,
            what=f"packer {args[0]}",
            on_line=on_line,
        )

    @property
    def _source(self) -> str:
        return os.path.relpath(self.directory, self.working_directory)

    def _env(self) -> dict[str, str]:
        return self.packer.env | {f"PKR_VAR_{key}": value for key, value in self.variables.items()}

    def _rerun_command(self, command: str) -> str:
        """Write a rerun script (the environment fills a page), and return the command for it."""
        exports = [f"export {key}={shlex.quote(value)}\n" for key, value in self._env().items()]
        script = self.directory / RERUN_SCRIPT
        script.write_text(
            f"cd {shlex.quote(str(self.working_directory))} || exit 1\n{''.join(exports)}"
            f'exec {shlex.quote(self.packer.program)} "$@" {self._source}\n',
            "utf-8",
        )
        return f"run: sh {shlex.quote(str(script))} {command}"


def _artifact(manifest: Path) -> str | None:
    try:
        content = json.loads(manifest.read_text("utf-8"))
        run = content["last_run_uuid"]
        ids = [
            build["artifact_id"] for build in content["builds"] if build["packer_run_uuid"] == run
        ]
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return str(ids[-1]) if ids and ids[-1] else None


class PlatformBuild(Protocol):
    """What a platform does for a bake. Each bake has a unique tag.

    :ivar kind: the platform's name; its template is ``templates/packer/KIND.pkr.hcl.j2``.
    :ivar plugin: name and version of its builder's plugin, for Packer 1.7 and later.
    """

    kind: str
    plugin: tuple[str, str]

    def environment(self) -> Mapping[str, str]:
        """What the builder needs in Packer's environment. Starts nothing."""

    def base(self) -> str:
        """Name the base image; the name should change with its content.

        :raises ConfigError: if none is configured.
        :raises UnavailableError: if the platform is unreachable, or a tool is missing.
        """

    def variables(self, recipe: Recipe, tag: str) -> Mapping[str, str]:
        """Return the template's variables."""

    def prepare(self) -> None:
        """Fetch or build a missing base, and clean up after a killed bake."""

    def clearing(self, tag: str) -> AbstractContextManager[None]:
        """Remove the leftovers of a killed Packer, if any, when the block ends."""

    def built(self, artifact: str, tag: str) -> tuple[str, str]:
        """Return name and digest of the manifest's artifact; StepFailedError if it is missing."""
