"""Runs a generated job that changes the zone, and cancels it as the CI system's runner does."""

import contextlib
import os
import re
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from tests.e2e.running import Running
from tests.tools.pipelines.runner import read_yaml

#: The name of the job that a merge starts; the others are started by hand.
ON_MERGE = "rollout"


class Job(ABC):
    """A job in a process group of its own. Its standard output is in its log too.

    :param prefix: the command that starts its shell, if any.
    :ivar killed_at: when the runner has killed it; monotonic seconds.
    """

    def __init__(
        self,
        checkout: Path,
        name: str,
        env: Mapping[str, str],
        *,
        breaks_lock: bool = False,
        prefix: Sequence[str] = (),
    ) -> None:
        code, variables = self._read(checkout, name, breaks_lock=breaks_lock)
        shell = [*prefix, "env", "--default-signal", "--chdir", str(checkout), "bash", "-e", "-c"]
        self.running = Running([*shell, f"exec >&2\n{code}\n"], env={**env, **variables})
        self.pid = self.running.process.pid
        self.killed_at: float | None = None

    @abstractmethod
    def cancel(self) -> None:
        """Return when the job has ended."""

    @abstractmethod
    def _read(self, checkout: Path, name: str, *, breaks_lock: bool) -> tuple[str, dict[str, str]]:
        """The job's shell code, and its variables."""

    def kill(self) -> None:
        """Kill all of its processes, as when its container is removed."""
        self.killed_at = time.monotonic()
        for pid in [*_list_tree(self.pid)]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


class GitHubJob(Job):
    """The runner signals only the step's own process, and kills it after 10 s."""

    def cancel(self) -> None:
        for number, grace_s in ((signal.SIGINT, 7.5), (signal.SIGTERM, 2.5)):
            self.running.signal(number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.running.process.wait(grace_s)
                return
        self.kill()

    def _read(self, checkout: Path, name: str, *, breaks_lock: bool) -> tuple[str, dict[str, str]]:
        workflow = read_yaml(checkout / ".github/workflows/onebaton-cluster-rollout.yml")
        step_id = "rollout" if name == ON_MERGE else "manual"
        (step,) = (one for one in workflow["jobs"]["rollout"]["steps"] if one.get("id") == step_id)
        inputs = {"command": name, "break_lock": str(breaks_lock).lower()}
        variables = {
            key: inputs[found[1]]
            for key, value in step["env"].items()
            if (found := re.fullmatch(r"\$\{\{ inputs\.(\w+) }}", value))
        }
        return step["run"], variables


class GitLabJob(Job):
    """The runner signals the process group, and waits ten minutes for the end of the output."""

    def cancel(self) -> None:
        os.killpg(self.pid, signal.SIGTERM)
        self.running.process.wait(60)
        until = time.monotonic() + 600
        while _has_members(self.pid):
            assert time.monotonic() < until, "the cancelled job does not end"
            time.sleep(0.1)

    def _read(self, checkout: Path, name: str, *, breaks_lock: bool) -> tuple[str, dict[str, str]]:
        jobs = read_yaml(checkout / ".gitlab/onebaton-cluster.gitlab-ci.yml")
        variables = {"ONEBATON_BREAK_LOCK": "true"} if breaks_lock else {}
        return "\n".join(jobs[f"onebaton-cluster-{name}"]["script"]), variables


JOBS = {"github": GitHubJob, "gitlab": GitLabJob}


def _list_tree(pid: int) -> Iterator[int]:
    yield pid
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            for child in children.read_text().split():
                yield from _list_tree(int(child))


def _has_members(group: int) -> bool:
    """Zombies do not count, because process 1 of a container may never reap them."""
    running = ["pgrep", "--pgroup", str(group), "--runstates", "D,R,S"]
    return subprocess.run(running, capture_output=True, check=False).returncode == 0
