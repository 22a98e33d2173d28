"""Explains why a machine has not finished its boot."""

import re

from onebaton.core.concurrency.waiting import Pending
from onebaton.core.process import SHOWN_LINES

#: Works in sh. ``look_boot.sh`` prints the same.
BOOT_QUERY = "systemctl is-system-running || systemctl list-jobs --no-legend"
#: The jobs in the state "waiting" only wait for these.
_RUNNING_JOB = re.compile(r"^ *\d+ +(\S+) +\S+ +running *$", re.MULTILINE)


def explain_boot(status: int, output: str) -> Pending | None:
    """Read the result of ``BOOT_QUERY``; ``None`` once systemd has started all units.

    :param output: standard output, then standard error. Without a state, it has the error of
        ``systemctl``, or of ssh or podman if the query did not run.
    """
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    state = lines[0] if lines else ""
    if state in ("running", "degraded"):
        return None
    if state in ("initializing", "starting"):
        jobs = ", ".join(_RUNNING_JOB.findall(output))
        return Pending(f"still booting; systemd waits for {jobs}" if jobs else "still booting")
    if state in ("maintenance", "stopping", "offline", "unknown"):
        return Pending(f"systemd reports {state}", lines[1:][-SHOWN_LINES:])
    return Pending(
        f"the query of systemd's state ended with status {status}: {state or 'no output'}",
        lines[1:][-SHOWN_LINES:],
    )
