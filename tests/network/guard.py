"""Blocks a connection before its system call, and writes the attempt to a log.

The log fails the test, so it does not matter which thread or process caught the error.
"""

import errno
import os
import socket
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from .rules import Verdict, find_in_hosts_file, judge, parse_address

LOG, HAS_LAB = "TEST_NETWORK_LOG", "TEST_NETWORK_HAS_LAB"


@dataclass
class Guard:
    log: Path
    has_lab: bool

    @classmethod
    def inherit(cls) -> Self:
        return cls(Path(os.environ[LOG]), os.environ[HAS_LAB] == "1")

    @property
    def environment(self) -> dict[str, str]:
        return {LOG: str(self.log), HAS_LAB: str(int(self.has_lab))}

    def audit(self, event: str, arguments: tuple) -> None:
        """A hook for :func:`sys.addaudithook`."""
        if event in {"socket.connect", "socket.sendto", "socket.sendmsg"}:
            source, place = arguments
            is_ip = source.family in (socket.AF_INET, socket.AF_INET6)
            if is_ip and place and not self.admit(os.fsdecode(place[0]), place[1]):
                raise OSError(errno.EHOSTUNREACH, "No route to host (the tests' network guard)")
        elif event in {"socket.getaddrinfo", "socket.gethostbyname"}:
            self._check_lookup(os.fsdecode(arguments[0] or ""), *arguments[1:2])
        elif event == "socket.gethostbyaddr":
            verdict = judge(os.fsdecode(arguments[0]), has_lab=False)
            if verdict is not Verdict.ALLOWED:
                raise socket.herror(1, "Unknown host (the tests' network guard)")

    def admit(self, host: str, port: object) -> bool:
        """Whether to go ahead. Without a port it is only a lookup, which fails no test."""
        verdict = judge(host, has_lab=self.has_lab)
        if verdict is Verdict.OUTSIDE and port:
            with self.log.open("a") as log:
                log.write(f"{host} port {port}, from {_find_caller()}\n")
        return verdict is Verdict.ALLOWED

    def _check_lookup(self, host: str, port: object = None) -> None:
        is_known = parse_address(host) or parse_address(find_in_hosts_file(host))
        if not is_known and not self.admit(host, port):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")


def _find_caller() -> str:
    """The innermost line of the product or of a test; otherwise the program."""
    frame = sys._getframe()
    while frame := frame.f_back:
        module = frame.f_globals.get("__name__", "")
        if module != __name__ and module.startswith(("onebaton.", "tests.")):
            return f"{module}:{frame.f_lineno}"
    return Path(sys.argv[0]).stem
