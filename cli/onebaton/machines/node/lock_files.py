"""The file of the zone's lock on each machine (:mod:`onebaton.core.state.zone_lock`)."""

from dataclasses import dataclass, field

from onebaton.core import shell
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.state.zone_lock import FILE
from onebaton.machines.node.access.ssh import Ssh

TIMEOUT_S = 10.0


@dataclass(frozen=True)
class SshLockFiles:
    ssh: Ssh
    file: str = FILE
    _written: set[SshTarget] = field(default_factory=set, compare=False)

    def read(self, host: SshTarget) -> str:
        # By the file's time, the supervisor tells a working run from one that was killed.
        renewal = f"touch -c {self.file}; " if host in self._written else ""
        script = f"{renewal}[ ! -e {self.file} ] || cat {self.file}"
        return self.ssh.run(host, script, timeout_s=TIMEOUT_S, what="reading the lock").stdout

    def replace(self, host: SshTarget, expected: str, content: str) -> str:
        script = shell.script("machines/node/replace_lock.sh", file=self.file)
        lines = f"{expected.rstrip()}\n{content}\n".encode()
        done = self.ssh.run(host, script, stdin=lines, timeout_s=TIMEOUT_S, what="writing the lock")
        self._written.add(host)
        if done.stdout == expected != content:
            raise StepFailedError(
                f"{self.file} on {host.name} was not written by onebaton",
                resolution="Make sure that no other run is in progress, then remove the file.",
            )
        return done.stdout
