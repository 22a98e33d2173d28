"""Runs scripts on machines through OpenSSH's client; secrets go through standard input.

The first use of a host opens a master connection (ssh_config(5), ControlMaster), which later ones
share: that takes milliseconds. Host keys are remembered by machine, not by address, because a
replaced machine keeps the address and has a new key. Another key on the *same* machine is refused.

The platform supplies the key of a machine that onebaton created, if it can. Any other machine is
trusted on first use.
"""

import contextlib
import hashlib
import math
import os
import re
import shlex
import shutil
import stat
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import IO, Self

from onebaton.core import process, shell
from onebaton.core.config.schema import SshConfig
from onebaton.core.errors import DeadlineError, OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed, Pipe
from onebaton.machines.node.access.framing import Frame, ScriptPipe
from onebaton.machines.node.access.login_errors import CLOSED_EARLY, Login
from onebaton.machines.node.access.script_errors import explain_failure

#: Deadline of a script or a statement whose duration does not depend on the size of the cloud.
SHORT_TIMEOUT_S = 30.0
#: ``ssh`` itself ends with this status when there is no connection (ssh(1), EXIT STATUS).
NO_CONNECTION = 255
#: Idle timeout of a master connection, which also ends those of a killed run.
PERSIST_S = 120
#: Each run has a directory of control sockets here, with this prefix.
SOCKETS = Path("/tmp")  # noqa: S108 - mkdtemp creates private directories
SOCKETS_PREFIX = "onebaton-ssh-"
#: Directories left by killed runs are removed after a day.
LEFTOVER_S = 86400
#: A dead connection is noticed after three of these.
ALIVE_INTERVAL_S = 5
#: The node itself ends a script this long after the deadline here.
REMOTE_GRACE_S = 10

_PATH = "PATH=/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin"
#: Precedes every script, so that it does not matter how the login became root: the usual umask,
#: administration tools on PATH, and messages in English. Scripts also get DEADLINE_FACTOR, a whole
#: number by which they multiply their own deadlines.
_PRELUDE = f"umask 022; export {_PATH} HOME=/root LC_ALL=C"
#: ssh passes the locale on, and the login shell of a machine that lacks it would print a warning.
_LOCALE = {"LC_ALL": "C"}


class Ssh:
    """Runs shell scripts on hosts, as root.

    :param host_key: returns a machine's public host key by its identity; empty if unknown.
    :param deadline_factor: multiplies the deadline of :meth:`run`, and those of the connection.
    :param resolve: returns the address to connect to for a host name.
    :param node_user: the user on the machines that onebaton created, if not the configured one.
    :param proxies: a ``ProxyCommand`` for each address that no network leads to.
    """

    def __init__(
        self,
        config: SshConfig,
        *,
        known_hosts: Path,
        host_key: Callable[[str], str],
        deadline_factor: float = 1.0,
        resolve: Callable[[str], str] = str,
        node_user: str | None = None,
        proxies: Mapping[str, str] | None = None,
    ) -> None:
        process.require_program("ssh", package="the Debian package openssh-client")
        self._config = config
        self.deadline_factor = deadline_factor
        is_set = "connect_timeout_s" in config.model_fields_set
        self._connect_s = config.connect_timeout_s * (1 if is_set else deadline_factor)
        self._known_hosts = known_hosts.absolute()
        self._host_key = host_key
        self.resolve = resolve
        self._node_user = node_user or config.user
        self._proxies = proxies or {}
        # A short directory, because a socket's path may have 107 bytes at most.
        _sweep(SOCKETS)
        self._sockets = Path(tempfile.mkdtemp(prefix=SOCKETS_PREFIX, dir=SOCKETS))
        self._locks: dict[Path, threading.Lock] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def run(
        self,
        host: SshTarget,
        script: str,
        *,
        stdin: process.Input | None = None,
        timeout_s: float = SHORT_TIMEOUT_S,
        what: str,
        check: bool = True,
        scale: bool = True,
    ) -> Completed:
        """Run a bash script on a host.

        Process lists show the script, here and on the host: secrets go through ``stdin`` only.

        :param scale: multiply ``timeout_s`` by the factor; not for a limit, such as the downtime's.
        :raises UnavailableError: if there is no connection, or the login does not run the script.
        :raises RefusedError: if the machine presents a changed host key.
        :raises OnebatonError: from :func:`explain_failure`, if ``check`` and the script fails.
        :raises DeadlineError: if it runs for more than ``timeout_s`` seconds.
        """
        if scale:
            timeout_s *= self.deadline_factor
        frame, login = Frame(), self._login(host)
        argv = self._argv(host, script, timeout_s, frame)
        try:
            done = process.run(
                argv, stdin=stdin or b"", timeout_s=timeout_s, env=_LOCALE, check=False
            )
        except DeadlineError as error:
            output = frame.cut("\n".join(error.details[:-1]))
            stderr, location = shell.locate_failure(script, output)
            if "read from master failed" in stderr:  # ssh lost the connection, and was reconnecting
                raise login.explain_silence(stderr) from None
            raise DeadlineError(
                f"{what} on {host.name} timed out after {timeout_s:g} s",
                details=[*stderr.splitlines(), location],
                resolution=f"Check what keeps {host.name} busy; if it is only slow, raise "
                "timeout_factor. Then run the same command again.",
            ) from None
        stderr, location = shell.locate_failure(script, frame.cut(done.stderr))
        has_begun, stdout = frame.begin in done.stdout, frame.cut(done.stdout)
        done = Completed(("ssh", self._target(host)), done.status, stdout, stderr, location)
        if done.status == NO_CONNECTION:
            # Once the script has begun, the error output is the script's, and proves no cause.
            raise login.explain_silence(stderr) if has_begun else login.explain_connection(stderr)
        if not has_begun:
            raise login.explain_not_run(done)
        if check and done.status != 0:
            raise explain_failure(done, host, what)
        return done

    @contextlib.contextmanager
    def pipe(
        self, host: SshTarget, script: str, *, stdin: bool | IO[bytes], timeout_s: float
    ) -> Iterator[Pipe]:
        """Start a bash script on a host for streaming; it is terminated after the block.

        ``timeout_s`` is not scaled: that of a stream follows from a setting, a limit or its size.
        """
        frame = Frame()
        argv = self._argv(host, script, timeout_s, frame)
        with process.pipe(argv, stdin=stdin, env=_LOCALE) as pipe:
            pipe.argv = ("ssh", self._target(host))
            pipe.locate = lambda stderr: shell.locate_failure(script, frame.cut(stderr))
            yield ScriptPipe(pipe, frame, self._login(host).explain_not_run)

    def attach(self, host: SshTarget, script: str) -> int:
        """Run a bash script with this process's streams, and its terminal if it has one."""
        self._connect(host)
        words = [
            *_sudo(self._user(host)),
            "bash",
            "--norc",
            "-c",
            f"export {_PATH} LC_ALL=C.UTF-8; {script}",
        ]
        terminal = ["-t"] if os.isatty(0) and os.isatty(1) else []
        options = [*self._options(host), *terminal, "-o", "ControlMaster=no"]
        return process.attach(["ssh", *options, self._target(host), shlex.join(words)])

    def standalone_command(self, timeout_s: float) -> tuple[str, str]:
        """Return ssh's command line up to the host and a root shell, for another program."""
        user = self._config.user
        login = ["ssh", *self._options_with({"ControlPath": "none", "User": user})]
        script = f"{_PRELUDE}; exec timeout -k 5 {timeout_s:.0f} sh -s"
        return shlex.join(login), shlex.join([*_sudo(user), "sh", "-c", script])

    def disconnect(self, host: SshTarget) -> None:
        """End the connection to one host; no other thread may be using it."""
        _end_master(self._socket(host))

    def close(self) -> None:
        for socket in self._sockets.glob("*"):
            _end_master(socket)
        shutil.rmtree(self._sockets, ignore_errors=True)

    def _connect(self, host: SshTarget) -> None:
        socket = self._socket(host)
        with self._locks.setdefault(socket, threading.Lock()):
            if socket.exists():
                return
            self._known_hosts.parent.mkdir(parents=True, exist_ok=True)
            if host.identity:
                self._learn_key(host)
            log = socket.with_suffix(".log")
            # Output to a file: with pipes, this call would wait until the master ends.
            master = ["-o", "ControlMaster=yes", "-o", f"ControlPersist={PERSIST_S}", "-f", "-N"]
            done = process.run(
                [
                    *("sh", "-c", 'exec "$@" </dev/null >/dev/null 2>"$0"', str(log)),
                    *("ssh", *self._options(host), *master, self._target(host)),
                ],
                timeout_s=self._login_s,
                env=_LOCALE,
                check=False,
                what=f"connecting to {host.name}",
            )
            if done.status != 0:
                reason = log.read_text(errors="replace")
                if CLOSED_EARLY.search(reason):
                    reason = self._ask_why_closed(host) or reason
                raise self._login(host).explain_connection(reason)

    def _ask_why_closed(self, host: SshTarget) -> str:
        """Connect without a master, because ControlPersist discards the errors of a proxy."""
        argv = ["ssh", "-o", "ControlPath=none", *self._options(host), self._target(host), "true"]
        with contextlib.suppress(DeadlineError):
            done = process.run(argv, timeout_s=self._login_s, env=_LOCALE, check=False)
            if done.status == NO_CONNECTION:
                return done.stderr
        return ""

    @property
    def _login_s(self) -> float:
        return self._connect_s * 2 + 5 * self.deadline_factor

    def _learn_key(self, host: SshTarget) -> None:
        known = self._known_hosts.read_text() if self._known_hosts.exists() else ""
        if any(line.startswith(f"{_alias(host)} ") for line in known.splitlines()):
            return
        with self._known_hosts.open("a") as file:
            if key := self._host_key(host.identity):
                file.write(f"{_alias(host)} {key}\n")

    def _login(self, host: SshTarget) -> Login:
        key = self._config.key.expanduser()
        return Login(host, self._user(host), key, self._known_hosts, _alias(host))

    def _argv(self, host: SshTarget, script: str, timeout_s: float, frame: Frame) -> list[str]:
        self._connect(host)
        # The script runs with the same low priority as this process, if that has one.
        words = [*_sudo(self._user(host)), "nice", "-n", f"{max(0, os.nice(0))}"]
        # timeout(1) ends the script on the node after the local timeout.
        words += ["timeout", "-k", "5", f"{timeout_s + REMOTE_GRACE_S:.0f}"]
        factor = math.ceil(self.deadline_factor)
        words += [
            "bash",
            "--norc",
            "-euo",
            "pipefail",
            "-c",
            f"{frame.print_begin}; {_PRELUDE} DEADLINE_FACTOR={factor}; {shell.TRACE}\n{script}",
        ]
        options = [*self._options(host), "-o", "ControlMaster=no"]
        commands = (
            # Before sudo, whose errors count.
            f"{frame.print_begin} >&2",
            shlex.join(words),
            "code=$?",
            # In a subshell, so that a closed pipe cannot end the login shell.
            f"({frame.print_end} >&2; {frame.print_end})",
            # A script's own status 255 would be taken for a failed connection.
            f"exit $((code == {NO_CONNECTION} ? {NO_CONNECTION - 1} : code))",
        )
        return ["ssh", *options, self._target(host), "; ".join(commands)]

    def _options(self, host: SshTarget) -> list[str]:
        own = {"HostKeyAlias": _alias(host), "ControlPath": str(self._socket(host))}
        if (address := self.resolve(host.address)) != host.address:
            own["HostName"] = address
        if host.address in self._proxies:
            own["ProxyCommand"] = self._proxies[host.address]
        return self._options_with(own)

    def _options_with(self, own: Mapping[str, str]) -> list[str]:
        settings = {
            **own,
            "UserKnownHostsFile": _path_word(self._known_hosts),
            "Port": self._config.port,
            "IdentityFile": _path_word(self._config.key.expanduser()),
            "BatchMode": "yes",
            "ConnectTimeout": max(1, round(self._connect_s)),
            "ServerAliveInterval": math.ceil(ALIVE_INTERVAL_S * self.deadline_factor),
            "ServerAliveCountMax": 3,
            "IdentitiesOnly": "yes",
            "StrictHostKeyChecking": "accept-new",  # never another key than a known one
            "HashKnownHosts": "no",  # messages name the line
            "GlobalKnownHostsFile": "/dev/null",
            "UpdateHostKeys": "no",
            "ForwardAgent": "no",
            "ClearAllForwardings": "yes",
            "LogLevel": "ERROR",
        }
        words = [word for name, value in settings.items() for word in ("-o", f"{name}={value}")]
        return ["-T", *words]

    def _target(self, host: SshTarget) -> str:
        return f"{self._user(host)}@{host.address}"

    def _user(self, host: SshTarget) -> str:
        return self._node_user if host.identity else self._config.user

    def _socket(self, host: SshTarget) -> Path:
        named = f"{host.name}|{host.identity}|{host.address}".encode()
        return self._sockets / hashlib.sha256(named).hexdigest()[:12]


def _sudo(user: str) -> list[str]:
    return [] if user == "root" else ["sudo", "-n"]


def _end_master(socket: Path) -> None:
    if socket.is_socket():
        # ssh requires a host name here, and ignores it.
        argv = ["ssh", "-S", str(socket), "-O", "exit", "master"]
        with contextlib.suppress(OnebatonError):
            process.run(argv, timeout_s=5, check=False)


def _sweep(directory: Path) -> None:
    """Remove old directories of killed runs, unless they hold a socket."""
    for left in directory.glob(f"{SOCKETS_PREFIX}*"):
        with contextlib.suppress(OSError):
            seen = left.lstat()
            idle = time.time() - seen.st_mtime > LEFTOVER_S
            ours = stat.S_ISDIR(seen.st_mode) and seen.st_uid == os.getuid()
            if idle and ours and not any(entry.is_socket() for entry in left.iterdir()):
                shutil.rmtree(left)


def _alias(host: SshTarget) -> str:
    name = f"{host.name}-{host.identity}" if host.identity else host.name
    # Names come from the zone and may hold any character.
    return re.sub(r"[^A-Za-z0-9._-]", "_", name)


def _path_word(path: Path) -> str:
    """A path for an option of ssh, which would split at blanks and expand ``%``."""
    return '"' + str(path).replace("%", "%%") + '"'
