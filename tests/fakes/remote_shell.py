"""Scripts for other machines, behind the port ``RemoteShell`` of the platform aws."""

import subprocess

from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed, ProgramError

BOOTED = """
systemctl() { echo running; }
systemd-run() { :; }
journalctl() { :; }
mountpoint() { :; }
ip() { printf '1: lo: <LOOPBACK,UP>\\n2: ens5: <BROADCAST,UP>\\n'; }
"""


class LocalShell:
    """Scripts that should run on a machine that boots nowhere run here, in a shell of their own.

    A few commands say what a booted machine's would.

    :param commands: shell functions that replace some of them.
    """

    def __init__(self, commands: str = "") -> None:
        self._commands = commands

    def run(
        self, host: SshTarget, script: str, *, timeout_s: float = 30, what: str, check: bool = True
    ) -> Completed:
        done = subprocess.run(
            ["bash", "-c", f"{BOOTED}\n{self._commands}\n{script}"],
            check=False,
            capture_output=True,
            text=True,
            timeout=timeout_s,
        )
        completed = Completed((host.name, what), done.returncode, done.stdout, done.stderr)
        if check and done.returncode != 0:
            raise ProgramError(completed, what=what)
        return completed
