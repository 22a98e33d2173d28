"""Lists, stops and starts the scheduled jobs of a machine over ssh."""

from collections.abc import Iterator, Sequence

from onebaton.core.model.node import SshTarget
from onebaton.core.templates import part
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import read_files
from onebaton.machines.node_files.carried import STOPPED_JOB, debian_path, read_paths
from onebaton.maintenance.jobs.rules import Job, is_taken_over

TIMEOUT_S = 60.0


class SshJobs(NodeAdapter):
    def list_jobs(self, host: SshTarget) -> Sequence[Job]:
        output = self._run(
            host, self._script("maintenance/jobs/list.sh"), "listing cron jobs and timers"
        )
        rows = (line.split("\t", 2) for line in output.splitlines())
        return [Job(*row) for row in rows if len(row) == len(Job._fields)]

    def start(self, host: SshTarget) -> None:
        adopted = self._script("maintenance/jobs/start_adopted.sh", mark=STOPPED_JOB)
        script = self._make_switch("start") if host.identity else adopted
        self.ssh.run(host, script, timeout_s=TIMEOUT_S, what="starting cron jobs and timers")

    def stop(self, host: SshTarget, leader: SshTarget) -> bool:
        """Returns whether any job was still scheduled."""
        if host.identity:
            script, entries = self._make_switch("stop"), ""
        elif entries := "".join(self._list_entries(host, leader)):
            script = self._script("maintenance/jobs/stop_adopted.sh", mark=STOPPED_JOB)
        else:
            return False
        stdin, what = entries.encode("utf-8", "surrogateescape"), "stopping cron jobs and timers"
        done = self.ssh.run(host, script, stdin=stdin, timeout_s=TIMEOUT_S, what=what)
        return "switched" in done.stdout

    def _list_entries(self, host: SshTarget, leader: SshTarget) -> Iterator[str]:
        """Nodes have one server's version of a carried crontab. Another's own entries stay."""
        fates = self.config.fates
        for job in self.list_jobs(host):
            if is_taken_over(job, fates):
                path = debian_path(job.name)
                is_carried = job.kind == "table" and fates.fate_of(path) == "carried"
                lines = self._read_lines(leader, path) if is_carried else ["*"]
                yield from (f"{job.kind}\t{job.name}\t{line}\n" for line in lines)

    def _read_lines(self, host: SshTarget, path: str) -> list[str]:
        archive = read_paths(self.ssh, [host], [path], path.__eq__)
        files = parse_or_raise(host.name, lambda: read_files(archive)).values()
        return [line for file in files for line in (["*"] if file.link else file.text.split("\n"))]

    def _make_switch(self, action: str) -> str:
        timers = (unit for unit in self.config.fates.baked_names("unit") if unit.endswith(".timer"))
        return self._script(
            "maintenance/jobs/switch_node.sh",
            action=action,
            timers="\n".join(timers),
            switch_jobs=part("packer", "files/usr/local/lib/onebaton/switch-jobs").read_text(),
        )
