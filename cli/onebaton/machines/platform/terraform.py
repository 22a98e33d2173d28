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
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import Any

import python_terraform

from onebaton.core import process
from onebaton.core.config.schema import S3Config
from onebaton.core.config.types import bucket_and_prefix
from onebaton.core.environment import TERRAFORM, Needs
from onebaton.core.errors import (
    DeadlineError,
    LockedError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.node import RecordedChange, StateIdentity
from onebaton.core.ports import Reporter
from onebaton.machines.platform.terraform_directory import UNSAVED, copy_module
from onebaton.machines.platform.terraform_output import (
    describe,
    explain_failure,
    find_lock_id,
    parse_event,
    read_reason,
    reported_error,
)

#: ``terraform_data`` came with 1.4, ``import`` blocks with 1.5 (its upgrade guides).
MINIMUM_VERSION = (1, 5)
#: ``use_lockfile`` is experimental in 1.10 and stable from 1.11.
LOCKING_VERSION = (1, 10)
QUERY_TIMEOUT_S = 60.0
PLAN_TIMEOUT_S = 300.0
#: How long a command waits for the state's lock. Plans hold it too, but only for a moment.
LOCK_TIMEOUT = "3s"
#: Format of the state that all Terraform 1.x write.
STORED_VERSION = 4
#: S3-compatible stores other than AWS accept any region.
ANY_REGION = "us-east-1"
HOW_TO_INSTALL = (
    "Terraform 1.5 or later (from HashiCorp's releases or its package repository for Debian; "
    "Debian itself does not carry it) and put it on PATH"
)

#: The ids of the resources that the state had before the latest apply, in the working directory.
BEFORE_APPLY = ".onebaton-before-apply"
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


@dataclass(slots=True)
class ClusterLock:
    """Whether this run holds the cluster's lock, and whether it may break the locks of others."""

    is_held: bool = False
    may_break: bool = False


@dataclass(kw_only=True, eq=False)
class Terraform:
    """Runs Terraform with one module.

    :param module: the module's directory, which is copied and never written to.
    :param directory: the working directory: the copy, and Terraform's state if there is no backend.
    :param program: Terraform itself, or another program with its command line, such as OpenTofu.
    :param env: for Terraform and its provisioners, added to what they inherit by ``needs``.
    """

    module: Path
    directory: Path
    reporter: Reporter
    program: str = "terraform"
    env: Mapping[str, str] = field(default_factory=dict)
    needs: Needs = TERRAFORM
    backend: S3Backend | None = None
    lock: ClusterLock = field(default_factory=ClusterLock)

    def __post_init__(self) -> None:
        self._prepared = False
        self._is_checked = False
        #: What ``state pull`` printed, by the content of the local state file at that time.
        self._pulled: dict[bytes, str] = {}
        self._has_warned = False
        self._has_recovered = False
        self._has_broken_lock = False
        # CHECKPOINT_DISABLE keeps Terraform from looking for new versions.
        self._env = {
            **self.env,
            "TF_IN_AUTOMATION": "1",
            "TF_INPUT": "0",
            "TF_WORKSPACE": "default",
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
        shown = process.run(argv, timeout_s=QUERY_TIMEOUT_S, env=self._env, needs=self.needs)
        require_version(shown.stdout, locks=self.backend is not None)
        self._is_checked = True

    def prepare(self) -> None:
        """Copy the module to the working directory, and run ``terraform init`` there once."""
        is_initialised = self._prepared and self.directory.is_dir()
        backend = None if self.backend is None else self.backend.settings()
        copy_module(self.module, self.directory, backend)
        if is_initialised:
            return
        if (self.module / LOCK_FILE).is_file():
            shutil.copy(self.module / LOCK_FILE, self.directory)
        # ``reconfigure``: use the configured backend, even if another one was used before.
        self._run("init", timeout_s=PLAN_TIMEOUT_S, input=False, reconfigure=_FLAG)
        self._prepared = True

    def read_state(self) -> StoredState:
        """Read the state itself: ``terraform show`` would start the provider, which is slow.

        A run that holds the cluster's lock first recovers; any other run names an unsaved state.
        """
        if self.lock.is_held and not self._has_recovered:
            self.recover()
        if self._unsaved.exists() and not self._has_warned:
            self._has_warned = True
            self.reporter.warn(f"the list of nodes may be out of date. {self._describe_unsaved()}")
        return StoredState(self._stored())

    @property
    def _has_backend(self) -> bool:
        # Terraform caches its backend here: the module's own, or one that cluster.yaml had.
        cached = self.directory / ".terraform" / "terraform.tfstate"
        return self.backend is not None or cached.exists()

    def _stored(self) -> str:
        if self._has_backend:
            # Without another init, Terraform would keep reading a backend that has been replaced.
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

    @property
    def _unsaved(self) -> Path:
        return self.directory / UNSAVED

    def recover(self) -> None:
        """Deal with what an earlier run has left: its lock, and a state that it could not save."""
        self._has_recovered = True
        if self.lock.is_held and self.lock.may_break and not self._has_broken_lock:
            # Only once: a later lock is not that of the run which this one replaces.
            self._has_broken_lock = True
            self._break_lock()
        self._push_unsaved()

    def _break_lock(self) -> None:
        if not self._has_backend:
            return  # a local state's lock ends with its process
        self.prepare()
        try:
            # Only a command that fails to take the lock shows its id. This one changes nothing.
            self._run("state rm", "terraform_data.none", dry_run=_FLAG, lock_timeout=LOCK_TIMEOUT)
        except LockedError as error:
            if (identity := find_lock_id(error.details)) is None:
                raise
            self._run("force-unlock", identity, force=_FLAG)
            self.reporter.warn(f"removed Terraform's lock {identity}")
        except StepFailedError:
            pass  # it got the lock, and found no state or no such resource

    def _push_unsaved(self) -> None:
        """Store the state that a failed apply could only write to a file, if there is one.

        The file is kept under another name. Errors name it.
        """
        if not self._unsaved.exists():
            return
        try:
            self.prepare()
            self._require_nothing_newer()
            # Terraform itself refuses another lineage, and a serial number that is not higher.
            self._run("state push", UNSAVED, lock_timeout=LOCK_TIMEOUT)
        except OnebatonError as error:
            if isinstance(error, StepFailedError | RefusedError):
                error.resolution = (
                    f"{error.resolution} If another run has changed the stored state since, check "
                    f"that it records every machine of {self._unsaved}, and rename that file."
                )
            error.details = (*error.details, self._describe_unsaved())
            raise
        kept = self._unsaved.rename(f"{self._unsaved}.pushed-{datetime.now(UTC):%Y%m%dT%H%M%S}")
        self.reporter.note(f"pushed the state that Terraform could not save; a copy is {kept}")

    def _require_nothing_newer(self) -> None:
        """Refuse to push over resources that another run has created since the failed apply.

        Serial numbers do not show that: each failed attempt to save a state increases its number.
        """
        known: set[str] = set()
        with contextlib.suppress(FileNotFoundError):
            known.update((self.directory / BEFORE_APPLY).read_text("utf-8").splitlines())
        with contextlib.suppress(UnavailableError, ValueError):  # encrypted, or cut short
            known.update(_id_of(r.values) for r in parse_state(self._unsaved.read_text("utf-8")))
        newer = [r.address for r in parse_state(self._stored()) if _id_of(r.values) not in known]
        if newer:
            raise RefusedError(
                "the stored state of Terraform has resources that its unsaved state lacks",
                details=newer,
                resolution="Nothing was changed.",
            )

    def _describe_unsaved(self) -> str:
        return (
            f"Terraform's latest state is only in {self._unsaved}. Keep that file: the next "
            "command that changes the zone from this machine pushes it."
        )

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
        if not plan.changes:
            return
        before = (item["change"].get("before") for item in plan.shown["resource_changes"])
        ids = "\n".join(_id_of(values) for values in before if values)
        (self.directory / BEFORE_APPLY).write_text(ids, "utf-8")
        try:
            self._follow("apply", str(plan.file), timeout_s=timeout_s)
        except OnebatonError as error:
            try:
                # Now, if the store answers again: a pipeline's job may lose its directory.
                self._push_unsaved()
            except OnebatonError:
                error.details = (*error.details, self._describe_unsaved())
            raise

    def _follow(self, command: str, *args: str, timeout_s: float, **options: object) -> None:
        """Run a command that reports its progress and its errors as JSON."""
        more = {"json": _FLAG, "input": False, "lock_timeout": LOCK_TIMEOUT, **options}
        self._run(command, *args, timeout_s=timeout_s, has_events=True, **more)

    def _run(
        self,
        command: str,
        *args: str,
        timeout_s: float = QUERY_TIMEOUT_S,
        has_events: bool = False,
        **options: object,
    ) -> str:
        """Run a command, and return its output."""
        # Without a path the library reads a state in the current directory; this one cannot exist.
        no_state = f"{os.devnull}/none"
        builder = python_terraform.Terraform(terraform_bin_path=self._executable, state=no_state)
        argv = [*map(str, builder.generate_cmd_string(command, *args, no_color=_FLAG, **options))]
        errors: list[tuple[str, str]] = []

        def on_event(line: str) -> None:
            event = parse_event(line)
            if (error := reported_error(event)) is not None:
                errors.append(error)
            if (text := describe(event)) is not None:
                self.reporter.progress(f"terraform: {text}")

        try:
            done = process.run(
                argv,
                timeout_s=timeout_s,
                env=self._env,
                needs=self.needs,
                cwd=self.directory,
                check=False,
                what=f"terraform {command}",
                on_line=on_event if has_events else None,
            )
        except DeadlineError as error:
            error.details = (*read_reason(errors, ""), *error.details)
            raise
        if done.status != 0:
            # Never its standard output, which may be the state or the plan, with their secrets.
            reason = read_reason(errors, done.stderr)
            raise explain_failure(command, done.status, reason, is_remote=self._has_backend)
        return done.stdout


def _id_of(values: Mapping[str, Any]) -> str:
    return json.dumps(values.get("id"))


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
