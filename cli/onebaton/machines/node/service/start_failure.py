"""Explains from its logs why ``oned`` did not start."""

from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.service.oned_log import hide_secrets

#: ``oned`` logs this if a driver needs more than 10 s (docs/opennebula.md, "Starting a server").
DRIVER_TIMEOUT = "Driver initialization time out"
SHOWN_LINES = 8
#: What the logs may say, and the remedy; ``{}`` is the machine.
_REMEDIES = {
    DRIVER_TIMEOUT: (
        "{} is too slow or overloaded: oned gives each driver 10 s to start, which no setting "
        "raises. Give the machine more vCPUs, lower the load of its host, or remove unused drivers "
        "(VM_MAD, IM_MAD) from oned.conf. Then run the same command again."
    ),
    "Cannot start oned, opening lock file": (
        "Another oned holds /var/lock/one/one on {}: stop it first."
    ),
    "Database version mismatch": (
        "The image needs another database schema than onebaton noted for it: bake it again "
        "(`onebaton bake --force`), or add it again with the right --schema."
    ),
}


class DriverTimeoutError(StepFailedError):
    """``oned`` aborted its start, because a driver was too slow."""


def explain_exit(log: str) -> list[str]:
    """The lines of the logs that explain why ``oned`` exited, without secrets."""
    lines = [line for line in log.splitlines() if line.strip()]
    signs = ("[E]", "Error", "Cannot", *_REMEDIES)
    errors = [line for line in lines if any(sign in line for sign in signs)]
    # The last occurrence of a line counts: start_log.sh repeats the cause at the end.
    latest = [*dict.fromkeys(reversed(errors or lines))][:SHOWN_LINES]
    return [hide_secrets(line) for line in reversed(latest)]


def explain_start(
    host: SshTarget, log: str, kind: type[OnebatonError], message: str, remedy: str
) -> OnebatonError:
    """The error of a failed start; the given one, unless the log shows a known cause."""
    cause = next((text for text in _REMEDIES if text in log), None)
    if cause == DRIVER_TIMEOUT:
        kind, message = DriverTimeoutError, f"oned on {host.name} exited during startup: {cause}"
    if cause is not None:
        remedy = _REMEDIES[cause].format(host.name)
    return kind(message, details=explain_exit(log), resolution=remedy)
