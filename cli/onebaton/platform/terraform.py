"""Runs Terraform: copies a module to a working directory, saves a plan, and applies it.

python-terraform only builds the command lines. Its runner has no timeout, logs all output, and adds
options that Terraform rejects (version 0.10.1).
"""

import contextlib
import hashlib
import json
import logging
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

import python_terraform

from onebaton import process
from onebaton.config.schema import S3Config
from onebaton.config.types import bucket_and_prefix
from onebaton.errors import LockedError, StepFailedError, UnavailableError
from onebaton.model.node import RecordedChange, StateIdentity
from onebaton.ports import Reporter

#: ``terraform_data`` came with 1.4, ``import`` blocks with 1.5 (its upgrade guides).
MINIMUM_VERSION = (1, 5)
#: ``use_lockfile`` is experimental in 1.10 and stable from 1.11.
LOCKING_VERSION = (1, 10)
QUERY_TIMEOUT_S = 60.0
PLAN_TIMEOUT_S = 300.0
#: How long a command waits for the state's lock. Plans hold it too, but only for a moment.
LOCK_TIMEOUT = "3s"
LOCK_SUMMARY = "Error acquiring the state lock"
#: Format of the state that all Terraform 1.x write.
STORED_VERSION = 4
#: S3-compatible stores other than AWS accept any region.
ANY_REGION = "us-east-1"
HOW_TO_INSTALL = (
    "Terraform 1.5 or later (from HashiCorp's releases or its package repository for Debian; "
    "Debian itself does not carry it) and put it on PATH"
)

#: Configures the backend in the working directory.
BACKEND = "backend.tf.json"
#: Provider versions, which a module may pin.
LOCK_FILE = ".terraform.lock.hcl"

_FLAG = python_terraform.IsFlagged
# Its log has command output, which may hold secrets.
logging.getLogger("python_terraform").setLevel(logging.CRITICAL + 1)


@dataclass(frozen=True, slots=True)
class S3Backend:
    """Keeps Terraform's state in the object ``place/name``, with a second object as its lock.

    :param region: used if ``store`` names none.
    """

    place: str
    name: str
    store: S3Config
    region: str | None = None

    def settings(self) -> Mapping[str, object]:
        """The ``terraform`` block in JSON syntax. Terraform finds AWS credentials by itself."""
        bucket, prefix = bucket_and_prefix(self.place)
        settings: dict[str, object] = {
            "bucket": bucket,
            "key": "/".join(part for part in (prefix, self.name) if part),
            "use_lockfile": True,
            "encrypt": self.store.encryption != "bucket",
        }
        region = self.store.region or self.region
        if self.store.kms_key_id is not None:
            settings["kms_key_id"] = self.store.kms_key_id
        if self.store.endpoint_url is not None:
            # Such a store offers S3 only, so Terraform must not call other AWS services.
            settings |= {
                "endpoints": {"s3": self.store.endpoint_url},
                "use_path_style": True,
                "skip_credentials_validation": True,
                "skip_requesting_account_id": True,
                "skip_region_validation": True,
                "skip_s3_checksum": True,
            }
            region = region or ANY_REGION
        if region is not None:
            settings["region"] = region
        return {"terraform": {"backend": {"s3": settings}}}


@dataclass(frozen=True, slots=True)
class Resource:
    """A resource in Terraform's state; ``tainted`` if its creation failed."""

    address: str
    values: Mapping[str, Any]
    tainted: bool = False

    def holds(self, identity: str) -> bool:
        """Whether the resource has this id, and its creation did not fail."""
        return not self.tainted and self.values.get("id") == identity


@dataclass(frozen=True, slots=True)
class StoredState:
    """Terraform's state at one moment; ``text`` is empty before the first run."""

    text: str = field(repr=False)

    @property
    def resources(self) -> tuple[Resource, ...]:
        return parse_state(self.text)

    @property
    def outputs(self) -> Mapping[str, Any]:
        """Read the outputs. After a failed apply, they are those of the previous one."""
        stored = json.loads(self.text or "{}").get("outputs") or {}
        return {name: output["value"] for name, output in stored.items()}

    @property
    def identity(self) -> StateIdentity | None:
        return state_identity(self.text)


@dataclass(frozen=True, slots=True)
class SavedPlan:
    """A plan file, its changes by address, and its ``terraform show -json`` output (``shown``)."""

    file: Path
    changes: tuple[RecordedChange, ...]
    shown: Mapping[str, Any]

    def vanished(self) -> frozenset[str]:
        """Addresses of resources that the provider no longer finds.

        Only deletions count: providers report updates of healthy machines too.
        """
        drift = self.shown.get("resource_drift") or []
        return frozenset(c["address"] for c in drift if c["change"]["actions"] == ["delete"])


@dataclass(kw_only=True, eq=False)
class Terraform:
    """Runs Terraform with one module.

    :param module: the module's directory, which is copied and never written to.
    :param directory: the working directory: the copy, and Terraform's state if there is no backend.
    :param program: Terraform itself, or another program with its command line, such as OpenTofu.
    :param env: added to this process's environment for Terraform and its provisioners.
    """

    module: Path
    directory: Path
    reporter: Reporter
    program: str = "terraform"
    env: Mapping[str, str] = field(default_factory=dict)
    backend: S3Backend | None = None

    def __post_init__(self) -> None:
        self._prepared = False
        self._is_checked = False
        #: What ``state pull`` printed, by the content of the local state file at that time.
        self._pulled: dict[bytes, str] = {}
        # Empty variables override those that the user may have set for other projects.
        # CHECKPOINT_DISABLE keeps Terraform from looking for new versions.
        self._env = {
            **self.env,
            "TF_IN_AUTOMATION": "1",
            "TF_INPUT": "0",
            "TF_WORKSPACE": "",
            "TF_DATA_DIR": "",
            "TF_CLI_ARGS": "",
            "CHECKPOINT_DISABLE": "1",
        }

    @cached_property
    def _executable(self) -> str:
        return process.require_program(find_executable(self.program), package=HOW_TO_INSTALL)

    def check(self) -> None:
        """Check that Terraform is installed and new enough; raises UnavailableError if not."""
        if self._is_checked:
            return
        argv = [self._executable, "version", "-json"]
        shown = process.run(argv, timeout_s=QUERY_TIMEOUT_S, env=self._env)
        require_version(shown.stdout, locks=self.backend is not None)
        self._is_checked = True

    def prepare(self) -> None:
        """Copy the module to the working directory, and run ``terraform init`` there once."""
        is_initialised = self._prepared and self.directory.is_dir()
        self._copy_module()
        if is_initialised:
            return
        if (self.module / LOCK_FILE).is_file():
            shutil.copy(self.module / LOCK_FILE, self.directory)
        try:
            # ``reconfigure``: use the configured backend, even if another one was used before.
            self._run("init", timeout_s=PLAN_TIMEOUT_S, input=False, reconfigure=_FLAG)
        except process.ProgramError as error:
            raise UnavailableError(
                "Terraform could not initialise its module",
                details=error.details,
                resolution="If a provider is missing, give Terraform access to its registry or "
                "to a mirror of it (TF_CLI_CONFIG_FILE). If its state cannot be reached, correct "
                "`state` and `s3` in cluster.yaml, or renew the credentials.",
            ) from error
        self._prepared = True

    def _copy_module(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        delivered = _files_below(self.module)
        # Another run may be using the copy, so unchanged files are left alone.
        kept = {Path(BACKEND)} if self.backend is not None else set()
        for name in _files_below(self.directory) - delivered - kept:
            (self.directory / name).unlink(missing_ok=True)
        for name in delivered:
            source, target = self.module / name, self.directory / name
            if not target.is_file() or target.read_bytes() != source.read_bytes():
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(source, target)
        if self.backend is not None:
            settings = json.dumps(self.backend.settings())
            (self.directory / BACKEND).write_text(settings, "utf-8")

    def read_state(self) -> StoredState:
        """Read the state itself: ``terraform show`` would start the provider, which is slow."""
        return StoredState(self._stored())

    def _stored(self) -> str:
        # Terraform caches its backend here, and would keep reading the old one after a change in
        # cluster.yaml, so it is initialised again.
        backend_file = self.directory / ".terraform" / "terraform.tfstate"
        if self.backend is not None or backend_file.exists():
            self.prepare()
            return self._run("state pull")
        try:
            content = (self.directory / "terraform.tfstate").read_bytes()
        except FileNotFoundError:
            return ""
        # Every observation reads the state. OpenTofu may have encrypted the file.
        pulled = self._pulled.get(content) or self._run("state pull")
        self._pulled = {content: pulled}
        return pulled

    def forget(self, address: str) -> None:
        """Remove a resource from Terraform's state only."""
        self._run("state rm", address)

    @contextlib.contextmanager
    def plan(
        self,
        variables: Mapping[str, object],
        *,
        replace: Sequence[str] = (),
        imports: Mapping[str, str] | None = None,
        read_only: bool = False,
    ) -> Iterator[SavedPlan]:
        """Save a plan to a file that is deleted when the ``with`` block ends.

        :param imports: ids of existing resources to import, by address.
        :param read_only: the plan is never applied, so it takes no lock.
        :raises LockedError: if another run holds the state's lock.
        """
        blocks = self.directory / "imports.tf.json"
        with tempfile.TemporaryDirectory(prefix="onebaton-plan-") as temporary:
            # Both files hold the variables; the temporary directory is private.
            file = Path(temporary) / "plan"
            values = Path(temporary) / "variables.tfvars.json"
            values.write_text(json.dumps(variables), "utf-8")
            try:
                if imports:
                    listed = [{"to": address, "id": id_} for address, id_ in imports.items()]
                    blocks.write_text(json.dumps({"import": listed}), "utf-8")
                self.reporter.progress("terraform: planning")
                # Not with -refresh-only: outputs could not name a machine that is gone.
                lock_option = {"lock": False} if read_only else {}
                self._follow(
                    "plan",
                    timeout_s=PLAN_TIMEOUT_S,
                    out=str(file),
                    var_file=str(values),
                    replace=list(replace),
                    **lock_option,
                )
                shown = self._run("show", str(file), json=_FLAG)
                yield SavedPlan(file, recorded_changes(shown), json.loads(shown))
            finally:
                blocks.unlink(missing_ok=True)

    def apply(self, plan: SavedPlan, *, timeout_s: float) -> None:
        """Apply a saved plan. After a StepFailedError, the state records what was done."""
        if plan.changes:
            self._follow("apply", str(plan.file), timeout_s=timeout_s)

    def _run(
        self,
        command: str,
        *args: str,
        timeout_s: float = QUERY_TIMEOUT_S,
        on_line: process.LineHandler | None = None,
        **options: object,
    ) -> str:
        # Without a path the library reads a state in the current directory; this one cannot exist.
        no_state = f"{os.devnull}/none"
        builder = python_terraform.Terraform(terraform_bin_path=self._executable, state=no_state)
        words = builder.generate_cmd_string(command, *args, no_color=_FLAG, **options)
        try:
            return process.run(
                [str(word) for word in words],
                timeout_s=timeout_s,
                env=self._env,
                cwd=self.directory,
                what=f"terraform {command}",
                on_line=on_line,
            ).stdout
        except process.ProgramError as error:
            text = error.completed.stderr
            if LOCK_SUMMARY in text:
                raise self._locked(text) from error
            raise

    def _follow(self, command: str, *args: str, timeout_s: float, **options: object) -> None:
        errors: list[tuple[str, str]] = []

        def on_event(line: str) -> None:
            event = parse_event(line)
            if (error := reported_error(event)) is not None:
                errors.append(error)
            if (text := describe(event)) is not None:
                self.reporter.progress(f"terraform: {text}")

        more = {"json": _FLAG, "input": False, "lock_timeout": LOCK_TIMEOUT, **options}
        try:
            self._run(command, *args, timeout_s=timeout_s, on_line=on_event, **more)
        except process.ProgramError as error:
            for summary, detail in errors:
                if LOCK_SUMMARY in summary:
                    raise self._locked(detail) from error
            if not errors:
                raise
            raise failure(command, errors) from error

    def _locked(self, text: str) -> LockedError:
        # A local state's lock ends with its process, and never needs removal.
        return locked(text, None if self.backend is None else self.directory, self.program)


def _files_below(directory: Path) -> set[Path]:
    """List a module's files, without hidden ones and Terraform's state."""
    paths = (path.relative_to(directory) for path in directory.rglob("*") if path.is_file())
    return {path for path in paths if not path.parts[0].startswith((".", "terraform.tfstate"))}


def recorded_changes(text: str) -> tuple[RecordedChange, ...]:
    """Read the changes from ``terraform show -json PLAN``, ordered by address, without ``no-op``.

    Plans are compared by these changes, because plan files hold timestamps.
    """
    found = []
    for item in json.loads(text).get("resource_changes") or []:
        change = item["change"]
        actions = ["import"] if change.get("importing") else []
        actions += [action for action in change["actions"] if action != "no-op"]
        if actions:
            found.append(RecordedChange(item["address"], tuple(actions), _content(change)))
    return tuple(sorted(found, key=lambda change: change.address))


def state_identity(text: str) -> StateIdentity | None:
    """Identify the state that ``terraform state pull`` printed; ``None`` if there is none yet."""
    state = json.loads(text) if text.strip() else {}
    if not state.get("lineage"):
        return None
    return StateIdentity(str(state["lineage"]), int(state["serial"]))


def _content(change: Mapping[str, Any]) -> str:
    shown = {
        "before": _without(change.get("before"), change.get("before_sensitive")),
        "after": _without(change.get("after"), change.get("after_sensitive")),
        "unknown": change.get("after_unknown"),
        "replace": change.get("replace_paths"),
    }
    text = json.dumps(shown, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()


def _without(value: object, sensitive: object) -> object:
    """Leave out the parts of a value that Terraform marks as sensitive."""
    if sensitive is True:
        return "(sensitive)"
    if isinstance(value, dict) and isinstance(sensitive, dict):
        return {key: _without(inner, sensitive.get(key)) for key, inner in value.items()}
    if isinstance(value, list) and isinstance(sensitive, list):
        marks = [*sensitive, *([None] * len(value))]
        return [_without(inner, mark) for inner, mark in zip(value, marks, strict=False)]
    return value


def find_executable(configured: str = "terraform") -> str:
    """Return the configured name, or ``tofu`` if it is the default and only OpenTofu is on PATH.

    The setting keeps its value, so a plan's digest does not depend on what is installed.
    """
    if configured == "terraform" and not shutil.which(configured) and shutil.which("tofu"):
        return "tofu"
    return configured


def require_version(text: str, *, locks: bool = False) -> None:
    """Check the output of ``terraform version -json``; ``locks`` requires S3 state locking."""
    try:
        version = str(json.loads(text)["terraform_version"])
    except (ValueError, KeyError, TypeError) as error:
        raise UnavailableError(
            "terraform did not print its version", resolution=f"Install {HOW_TO_INSTALL}."
        ) from error
    numbers = tuple(int(part) for part in re.findall(r"\d+", version)[:2])
    if numbers < MINIMUM_VERSION:
        raise UnavailableError(
            f"Terraform {version} is too old", resolution=f"Install {HOW_TO_INSTALL}."
        )
    if locks and numbers < LOCKING_VERSION:
        raise UnavailableError(
            f"Terraform {version} is too old to lock a state in S3",
            resolution="Install Terraform 1.10 or later, or use a directory as `state`.",
        )


def parse_event(line: str) -> Mapping[str, Any]:
    """Parse a line of ``-json`` output; returns nothing for other lines."""
    try:
        event = json.loads(line)
    except ValueError:
        return {}
    return event if isinstance(event, dict) else {}


def reported_error(event: Mapping[str, Any]) -> tuple[str, str] | None:
    found = event.get("diagnostic")
    if not isinstance(found, dict) or found.get("severity") != "error":
        return None
    place, summary = found.get("address"), str(found.get("summary", ""))
    return f"{place}: {summary}" if place else summary, str(found.get("detail", ""))


def describe(event: Mapping[str, Any]) -> str | None:
    """Describe an event for progress output; ``None`` if it is irrelevant."""
    hook = event.get("hook")
    if not isinstance(hook, Mapping):
        return None
    resource = hook.get("resource") or {}
    label = " ".join(
        str(resource[part]) for part in ("resource_name", "resource_key") if resource.get(part)
    )
    match event.get("type"):
        case "apply_start":
            return f"{label}: {hook.get('action', 'change')}"
        case "apply_progress":
            return f"{label}: {hook.get('action', 'change')}, {hook.get('elapsed_seconds', 0)} s"
        case "provision_progress":
            output = str(hook.get("output", "")).strip()
            # Terraform also prints the command of every provisioner; that is not shown.
            return f"{label}: {output}" if output and not output.startswith("Executing: ") else None
        case _:
            return None


def parse_state(text: str) -> tuple[Resource, ...]:
    stored = json.loads(text or "{}")
    if stored and stored.get("version") != STORED_VERSION:
        raise UnavailableError(
            f"Terraform's state has the unknown format {stored.get('version')}",
            resolution="Install the Terraform 1.x version that wrote the state.",
        )
    found = []
    for item in stored.get("resources") or []:
        if item.get("mode") != "managed":
            continue
        module = f"{item['module']}." if "module" in item else ""
        for instance in item.get("instances") or []:
            index = instance.get("index_key")
            place = "" if index is None else f"[{json.dumps(index)}]"
            found.append(
                Resource(
                    address=f"{module}{item['type']}.{item['name']}{place}",
                    values=instance.get("attributes") or {},
                    tainted=instance.get("status") == "tainted",
                )
            )
    return tuple(sorted(found, key=lambda resource: resource.address))


def failure(command: str, errors: Sequence[tuple[str, str]]) -> StepFailedError:
    """Combine the errors that Terraform reported into one."""
    details = [
        line.strip()
        for summary, detail in errors
        for line in (f"{summary}: {detail}" if detail else summary).splitlines()
        if line.strip()
    ]
    return StepFailedError(
        f"terraform {command} failed",
        details=details,
        resolution="Fix the cause, then run the same command again to resume.",
    )


def locked(text: str, directory: Path | None, program: str) -> LockedError:
    """The error for a locked state. Pass ``directory`` if the lock can outlive its run."""
    fields = ("ID:", "Operation:", "Who:", "Created:")
    lines = [line.strip(" \t│") for line in text.splitlines()]
    resolution = "Wait until that run has ended, then run the same command again."
    if directory is not None:
        resolution += (
            " If it has died and no other run works on this cluster, remove its lock with "
            f"{find_executable(program)} -chdir={directory} force-unlock and the lock's ID."
        )
    return LockedError(
        "Terraform's state is locked by another run",
        details=[line for line in lines if line.startswith(fields)],
        resolution=resolution,
    )
