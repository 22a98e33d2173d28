"""Containers of this machine as /proc shows them.

``podman`` takes 60 ms of a processor each time it is asked, and the tests ask all the while.
"""

import contextlib
import os
import re
import shlex
from pathlib import Path

from tests.e2e.running import wait_until

from onebaton.core import process
from onebaton.core.process import Completed


def running_containers(cluster: str = "") -> dict[str, int]:
    """The first process of each container that runs, by name.

    :param cluster: only nodes of this cluster.
    """
    desired = re.compile(rf"{cluster}-[ab]\d+" if cluster else ".*")
    found = {}
    for pid in filter(str.isdecimal, os.listdir("/proc")):  # noqa: PTH208 - paths are slow
        with contextlib.suppress(OSError, ValueError):
            program = os.readlink(f"/proc/{pid}/exe")  # noqa: PTH115
            # The kernel appends this when an update has replaced the file.
            if not program.removesuffix(" (deleted)").endswith("/conmon"):
                continue
            entry = Path("/proc", pid, "cmdline")
            words = entry.read_text().split("\0")
            container, session, pid_file, name = (
                words[words.index(option) + 1] for option in ("-c", "-u", "-p", "-n")
            )
            # A program that was started in a container later has a session of its own.
            if container == session and desired.fullmatch(name):
                found[name] = _find_first_process(entry.parent, pid_file)
    return dict(sorted(found.items()))


def _find_first_process(conmon: Path, pid_file: str) -> int:
    if (conmon / "ns/pid").samefile("/proc/self/ns/pid"):
        return int(Path(pid_file).read_text())
    # In a container that is a podman host, the file has another namespace's number.
    return int((conmon / "task" / conmon.name / "children").read_text().partition(" ")[0])


def run_in(
    container: str, script: str, *, stdin: str | bytes = b"", timeout_s: float, check: bool = True
) -> Completed:
    """Run a script of bash as root in a container that runs."""
    pid = str(running_containers()[container])
    path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    return process.run(
        [
            *("nsenter", "--target", pid, "--mount", "--uts", "--ipc", "--net", "--pid"),
            *("env", "--ignore-environment", f"PATH={path}", "HOME=/root", "bash", "-c"),
            f"umask 022\n{script}",
        ],
        stdin=stdin,
        timeout_s=timeout_s,
        check=check,
    )


def as_script(script: str | Path, **variables: object) -> str:
    """A text or a file's content, with variables in its environment."""
    exports = "".join(f"export {k}={shlex.quote(str(v))}\n" for k, v in variables.items())
    return exports + (script.read_text() if isinstance(script, Path) else script)


def run_script(container: str, script: str | Path, *, timeout_s: float = 300, **variables) -> str:
    """Run a text or a file as root in a container, and return its output."""
    text = as_script(script, **variables)
    return run_in(container, "bash -s", stdin=text, timeout_s=timeout_s).stdout


def wait_for_boot(container: str) -> None:
    def has_booted() -> bool:
        state = run_script(container, "systemctl is-system-running || true").strip()
        return state in ("running", "degraded")

    wait_until(f"the boot of {container}", has_booted, timeout_s=180, interval_s=0.5)
