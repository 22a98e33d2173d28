"""Turns a failed ssh login into an error with ssh's reason, and a remedy if the cause is known."""

import contextlib
import re
from dataclasses import dataclass
from pathlib import Path

from onebaton.core import process
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import REMEDY, Completed

#: The other end closed the connection before its first word. A failed ProxyJump ends like this.
CLOSED_EARLY = re.compile("kex_exchange_identification|closed by UNKNOWN port")
_NETWORK = re.compile("connect|resolve|closed|broken pipe|timed? ?out|master|mux_client", re.I)
_DENIED = re.compile(r"Permission denied \(|Too many authentication failures")
_HOST_KEY = re.compile("HOST IDENTIFICATION HAS CHANGED|Host key verification")
SHOWN_LINES = 3
KEY_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True)
class Login:
    """A login to a host, whose key is under ``alias`` in ``known_hosts``."""

    host: SshTarget
    user: str
    key: Path
    known_hosts: Path
    alias: str

    def explain_connection(self, stderr: str) -> OnebatonError:
        """The error for a connection that ssh could not open."""
        # A machine that has shown a key or refused a login has said its first word.
        is_proxy = bool(CLOSED_EARLY.search(stderr))
        if is_proxy and (_HOST_KEY.search(stderr) or _DENIED.search(stderr)):
            cause = "its host key is unknown or has changed"
            return self._error(
                "cannot be reached through its jump host: "
                + (cause if _HOST_KEY.search(stderr) else "that host rejects the login"),
                stderr,
                "Log in to the ProxyJump host of ~/.ssh/config once with ssh, as this user, and "
                "verify its key. That login must work without a prompt, and does not use ssh.key.",
            )
        if _HOST_KEY.search(stderr):
            return RefusedError(
                f"{self.host.name} ({self.host.address}) presents a changed ssh host key",
                details=[
                    f"its known key is in {self.known_hosts} under {self.alias}",
                    *(line for line in _lines(stderr) if "SHA256:" in line),
                ],
                resolution="Find out which machine answers at this address. If its key was really "
                "changed, remove that line of the file and run the same command again.",
            )
        if _DENIED.search(stderr):
            return self._error("rejects the login over ssh", stderr, self._advise_on_key(stderr))
        if _NETWORK.search(stderr) or not stderr.strip():
            return self.explain_silence(stderr)
        return self._error("cannot be reached, because ssh fails", stderr, REMEDY)

    def explain_silence(self, stderr: str) -> OnebatonError:
        """The error for a machine that does not answer, or has stopped answering."""
        remedy = "Check that the machine is running and reachable, then retry."
        return self._error("does not answer over ssh", stderr, remedy)

    def explain_not_run(self, done: Completed) -> OnebatonError:
        """The error for a session that has ended before its script began."""
        remedy = (
            f"Run `ssh {self.user}@{self.host.address} id`, and check that user's shell, its "
            "startup files, and any forced command. Or correct ssh.user."
        )
        if re.search("sudo: .*(password is required|tty|not found)|sudoers", done.stderr):
            remedy = f"Give {self.user} sudo without a password or a terminal, or correct ssh.user."
        problem = (
            f"did not run the command of {self.user}: the login ended with status {done.status}"
        )
        return self._error(problem, f"{done.stdout}\n{done.stderr}", remedy)

    def _advise_on_key(self, stderr: str) -> str:
        if "bad permissions" in stderr:
            return f"ssh ignores a key that others can read. Run: chmod 600 {self.key}"
        if "Load key" in stderr:
            return (
                f"ssh cannot load {self.key}. It must be a readable private key, with Unix line "
                "ends and a final newline."
            )
        if _lacks_passphrase(self.key):
            return (
                f"{self.key} has a passphrase, and no ssh-agent holds that key. Run `ssh-add "
                f"{self.key}` and keep SSH_AUTH_SOCK set, or name a key without one in ssh.key."
            )
        return (
            f"Put the public part of {self.key} into authorized_keys of {self.user} there, or "
            "correct ssh.user and ssh.key."
        )

    def _error(self, problem: str, output: str, remedy: str) -> UnavailableError:
        return UnavailableError(
            f"{self.host.name} ({self.host.address}) {problem}",
            details=_lines(output)[-SHOWN_LINES:],
            resolution=remedy,
        )


def _lines(output: str) -> list[str]:
    return [line.strip() for line in output.splitlines() if line.strip()]


def _lacks_passphrase(key: Path) -> bool:
    """Whether the key is encrypted and in no agent. ssh skips such a key without a word."""

    def run(*argv: str) -> Completed:
        return process.run(argv, timeout_s=KEY_TIMEOUT_S, check=False)

    with contextlib.suppress(OnebatonError):
        if "incorrect passphrase" in run("ssh-keygen", "-y", "-P", "", "-f", str(key)).stderr:
            fingerprint = re.search(r"SHA256:\S+", run("ssh-keygen", "-l", "-f", str(key)).stdout)
            return fingerprint is None or fingerprint[0] not in run("ssh-add", "-l").stdout
    return False
