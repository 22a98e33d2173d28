"""Reads what Terraform prints: its progress, and why it failed. Pure."""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from onebaton.core.errors import (
    LockedError,
    OnebatonError,
    StepFailedError,
    UnavailableError,
    hide_url_passwords,
)
from onebaton.core.process import SHOWN_LINES

#: Terraform prints this for every failure to lock, also if nobody holds the lock.
LOCK_SUMMARY = "Error acquiring the state lock"
#: Number of lines that are shown from the first error on.
REASON_LINES = 30

_FIRST_ERROR = re.compile(r"Error|Failed|panic:|fatal error:")
_DENIED = re.compile(r"api error AccessDenied")
_EXPIRED = re.compile(r"api error (ExpiredToken|RequestExpired)")
_NO_PROVIDER = re.compile(r"Failed to (query available provider packages|install provider)")
_LOCK_ID = re.compile(r"ID: +(\w\S*)")
#: The answers of S3 and of the kernel if a lock exists.
_TAKEN = re.compile(r"api error PreconditionFailed|resource temporarily unavailable")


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


def read_reason(errors: Sequence[tuple[str, str]], stderr: str) -> list[str]:
    """Terraform's own words for a failure, the first error first, without the passwords in URLs.

    :param errors: the summaries and details of its ``-json`` output. A crash is not among them.
    """
    reported = _lines("\n".join(": ".join(filter(None, error)) for error in errors))
    printed = _lines(stderr)
    for number, line in enumerate(printed):
        if _FIRST_ERROR.match(line):
            return reported + printed[number : number + REASON_LINES]
    return reported or printed[-SHOWN_LINES:]


def _lines(text: str) -> list[str]:
    stripped = (line.strip(" \t│╷╵") for line in hide_url_passwords(text).splitlines())
    return [line for line in stripped if line]


def find_lock_id(reason: Sequence[str]) -> str | None:
    """The id in the "Lock Info" of an error, which describes the lock that exists."""
    return next((found[1] for line in reason if (found := _LOCK_ID.fullmatch(line))), None)


def explain_failure(
    command: str, status: int, reason: Sequence[str], *, is_remote: bool
) -> OnebatonError:
    """The error for a failed command. It has a specific remedy only if ``reason`` shows the cause.

    :param is_remote: the state is in a store, where a lock outlives its process.
    """
    text = " ".join(reason)
    is_lock = LOCK_SUMMARY in text
    is_refused = _DENIED.search(text) or _EXPIRED.search(text)
    if is_lock and not is_refused and (_TAKEN.search(text) or find_lock_id(reason)):
        return _locked(reason, is_remote=is_remote)
    cause = "Fix the cause"
    if _EXPIRED.search(text):
        cause = "Renew the AWS credentials"
    elif is_lock and _DENIED.search(text):
        cause = (
            "Access is denied: allow these credentials to write, read and delete the .tflock object"
        )
    elif _NO_PROVIDER.search(text):
        cause = (
            "Give Terraform access to the provider's registry, or to a mirror (TF_CLI_CONFIG_FILE)"
        )
    resolution = f"{cause}, then run the same command again to resume."
    if is_lock:
        message = "Terraform could not lock its state"
    elif command == "init":
        message = "Terraform could not initialise its module"
    else:
        details = reason or [f"it ended with status {status}, and gave no reason"]
        return StepFailedError(
            f"terraform {command} failed", details=details, resolution=resolution
        )
    return UnavailableError(message, details=reason, resolution=resolution)


def _locked(reason: Sequence[str], *, is_remote: bool) -> LockedError:
    resolution = "Wait until that run has ended, then run the same command again."
    if is_remote:
        resolution += (
            " If you are sure that it is dead, pass --break-lock to a command that changes the "
            "zone, such as `rollout`: that removes this lock too."
        )
    # Terraform's closing paragraph advises -lock=false, which onebaton does not have.
    advice = (n for n, line in enumerate(reason) if "acquires a state lock to protect" in line)
    return LockedError(
        "Terraform's state is locked by another run",
        details=reason[: next(advice, None)],
        resolution=resolution,
    )
