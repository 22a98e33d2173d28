"""The generated jobs on the lab's zone: the steps that plan and change it, without a forge."""

import os
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from uuid import uuid4
from xml.etree import ElementTree as ET

from tests.e2e.conftest import wait_whole
from tests.e2e.running import Outcome, run, wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.writers import Write, Writers
from tests.real.zone import TIMEOUT_S, Zone
from tests.tools.pipelines.cancelling import JOBS, ON_MERGE, Job
from tests.tools.pipelines.runner import git
from tests.tools.pipelines.service import Service

from onebaton.core.state.lock import YOUNG_S

TOKEN, HEAD = "only-for-tests", "a" * 40
#: The log's lines at the beginning of any step, and of the failover.
A_STEP, FAILOVER = r"\[\d+/\d+\] ", r"\] (hand over from|cut over to) "
#: A longer time without an acknowledged write is a pause.
PAUSE_S = 1.0


class GroupWriters(Writers):
    """Creates security groups: each job would try thousands of new documents before its cut."""

    def _write(self, proxy) -> str | None:
        name, sent = f"write-{uuid4()}", time.monotonic()
        answer = proxy.one.secgroup.allocate(self._session, f'NAME = "{name}"')
        if not answer[0]:
            return answer[1]
        self.history.append(Write(answer[1], name, sent, time.monotonic()))
        return None


@dataclass
class Pipeline:
    """Each job after a kill runs on another runner: a new host name, and nothing in ``local``.

    ``measured.txt`` beside the transcript gets a line for each job that was ended.
    """

    zone: Zone
    administrator: Administrator
    service: Service
    local: Path
    system: str = "github"
    _runner: int = 1
    _killed_job_began_at: float | None = None
    _writers: Writers = field(init=False)

    @contextmanager
    def merged(self, system: str) -> Iterator[None]:
        """Plan the configuration. During the block clients write, and then a job completes it."""
        self.system, checkout = system, self.service.origin
        argv = ["bash", f".{system}/onebaton/plan.sh"]
        planned = run(argv, env=self._env, cwd=checkout, timeout_s=COMMAND_TIMEOUT_S)
        self.administrator.record(argv, planned, status=0)
        for name, content in (("json", (checkout / "plan.json").read_bytes()), ("commit", HEAD)):
            key = ("refs/merge-requests/7/head", "onebaton-cluster-plan", f"plan.{name}")
            self.service.files[key] = content.encode() if isinstance(content, str) else content
        with GroupWriters(self.zone.estate) as self._writers:
            self._wait_for_writes()
            yield
            self.complete()
            self._wait_for_writes()
        self.zone.writes += self._writers.history

    def cancel_before_the_failover(self) -> None:
        former = self.zone.estate.leader()
        self.interrupt("before the failover")
        assert self.zone.estate.leader() == former

    def cancel_during_and_after_it(self, generation: str) -> None:
        """``generation`` is that of the new nodes."""
        self.interrupt("during the failover")
        assert self.zone.estate.leader() in self.zone.estate.addresses(generation)
        self.interrupt("after the failover")

    def require_complete(self, generation: str) -> None:
        """Each of its servers has every acknowledged write, and nothing is left to do."""
        wait_whole(self.zone.estate, generation, timeout_s=TIMEOUT_S)
        for address in self.zone.estate.addresses(generation):
            self._require_writes(address)
        self.administrator.onebaton("plan")

    def _require_writes(self, address: str) -> None:
        estate = self.zone.estate
        pool = estate.call(estate.endpoint(address), "one.secgrouppool.info", -2, -1, -1)
        stored = {int(one.findtext("ID")): one.findtext("NAME") for one in ET.fromstring(pool)}
        assert [write for write in self.zone.writes if stored.get(write.id) != write.name] == []

    def complete(self, name: str = ON_MERGE) -> None:
        with self._start(name) as job:
            assert job.running.finish(timeout_s=COMMAND_TIMEOUT_S).status == 0

    def interrupt(self, moment: str, *, kills: bool = False) -> Job:
        """Start the next job, end it at this moment, and wait until the zone serves by itself."""
        began_at, leader = time.monotonic(), self.zone.estate.leader()
        with self._start(ON_MERGE) as job:
            self._wait_for(moment, job, leader)
            signalled_at = time.monotonic()
            job.kill() if kills else job.cancel()
            ended_s = time.monotonic() - signalled_at
        self._wait_for_writes()
        times = sorted([signalled_at, *(write.acknowledged for write in self._writers.history)])
        later = [at for at in times if at >= signalled_at]
        ends = [end for start, end in pairwise(later) if end - start > PAUSE_S]
        what = f"{self.system}, {'killed' if kills else 'cancelled'} {moment}"
        end = f"{'killed' if job.killed_at else 'ended'} after {ended_s:.1f} s"
        pause = f"writes again after {ends[-1] - signalled_at:.1f} s" if ends else "no pause"
        with self.administrator.transcript.with_name("measured.txt").open("a") as measured:
            measured.write(f"{what}: {end}; {pause}\n")
        if job.killed_at is not None:
            self._killed_job_began_at, self._runner = began_at, self._runner + 1
            shutil.rmtree(self.local, ignore_errors=True)
        return job

    def _wait_for(self, moment: str, job: Job, leader: str) -> None:
        if moment == "while nodes are created":
            job.running.wait_for_line(A_STEP, timeout_s=TIMEOUT_S)
            running = self.zone.estate.running
            before = {*running()}
            wait_until("a new node", lambda: {*running()} - before, timeout_s=TIMEOUT_S)
        elif moment == "before the failover":
            job.running.wait_for_line(FAILOVER, timeout_s=COMMAND_TIMEOUT_S)
        elif moment == "during the failover":
            oned = self._find_oned(leader)
            job.running.wait_for_line(FAILOVER, timeout_s=COMMAND_TIMEOUT_S)
            wait_until("the end of oned", lambda: not oned.exists(), interval_s=0.01)
        else:
            assert moment == "after the failover"
            job.running.wait_for_line(A_STEP, timeout_s=TIMEOUT_S)

    def _find_oned(self, address: str) -> Path:
        """A directory that exists as long as this server's process runs."""
        pid = self.zone.estate.sh(address, "systemctl show --value -p MainPID opennebula").strip()
        process = self.zone.estate.locate(address, f"/proc/{pid}")
        assert process.exists()
        return process

    @contextmanager
    def _start(self, name: str) -> Iterator[Job]:
        breaks_lock = self._killed_job_began_at is not None
        if breaks_lock:
            # The killed job has taken its lock in its first seconds.
            time.sleep(max(0.0, self._killed_job_began_at + YOUNG_S + 10 - time.monotonic()))
            name, self._killed_job_began_at = "resume", None
        rename = f'hostname runner-{self._runner} && exec "$@"'
        prefix = ("unshare", "--uts", "sh", "-c", rename, "sh")
        job = JOBS[self.system](
            self.service.origin, name, self._env, breaks_lock=breaks_lock, prefix=prefix
        )
        try:
            yield job
        finally:
            if job.running.process.poll() is None:
                job.kill()
            outcome: Outcome = job.running.finish()
            self.administrator.record([self.system, "job", name], outcome, status=outcome.status)

    @property
    def _env(self) -> dict[str, str]:
        return os.environ | {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "ONEBATON_CONFIG": str(self.administrator.config),
            "ONEBATON_ZONE": self.zone.estate.name,
            "ONEBATON_GITLAB_TOKEN": TOKEN,
            "RUN_URL": "https://ci.example.org/runs/5",
            "CI_JOB_TOKEN": TOKEN,
            "CI_API_V4_URL": self.service.url,
            "CI_PROJECT_ID": "42",
            "CI_COMMIT_SHA": git(self.service.origin, "rev-parse", "HEAD"),
            "CI_COMMIT_BRANCH": "main",
        }

    def _wait_for_writes(self) -> None:
        enough = self._writers.vip_writes + 10
        wait_until("writes", lambda: self._writers.vip_writes >= enough, timeout_s=TIMEOUT_S)
