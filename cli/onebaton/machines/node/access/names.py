"""Resolves the host names of servers that only the zone's own machines know."""

import socket
import tempfile
import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from onebaton.core import shell
from onebaton.core.concurrency.parallel import within
from onebaton.core.config.schema import SshConfig
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Store
from onebaton.core.state.store import Note
from onebaton.machines.node.access.ssh import Ssh

#: For this machine's own resolver, and for the question to the zone.
LOCAL_S, ZONE_S = 10.0, 20.0


def names_note(store: Store) -> Note[dict[str, str]]:
    return Note(
        store,
        dict[str, str],
        key="names.json",
        about="the addresses of servers that the zone lists by name",
        resolution="Remove it: the next command asks the zone again.",
    )


def resolve_locally(name: str) -> str:
    """The IPv4 address that this machine knows for a name; otherwise the name itself."""
    with suppress(OSError, UnicodeError):
        return within(LOCAL_S, lambda: socket.gethostbyname(name), name="resolver")
    return name


@dataclass(slots=True)
class ServerNames:
    """Several threads may use it.

    :param zone_address: where a front-end is asked: the virtual IP.
    :param declared: addresses by name, from ``inventory.declared.hosts``.
    :param note: keeps the zone's answers for a run during which nothing has the virtual IP.
    """

    settings: SshConfig
    zone_address: str
    declared: Mapping[str, str] = field(default_factory=dict)
    note: Note[dict[str, str]] | None = None
    _found: dict[str, str] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def resolve(self, host: str) -> str:
        """The address of a name that this machine does not know; otherwise ``host`` itself."""
        with suppress(ValueError):
            ip_address(host)
            return host
        with self._lock:
            if host not in self._found:
                self._found[host] = self._look_up(host)
            return self._found[host]

    def _look_up(self, name: str) -> str:
        with suppress(OSError, UnicodeError):  # TimeoutError is an OSError
            within(LOCAL_S, lambda: socket.getaddrinfo(name, None), name="resolver")
            return name
        if name in self.declared:
            return self.declared[name]
        known = (self.note.load() if self.note is not None else None) or {}
        address = self._ask_zone(name)
        if address and self.note is not None and known.get(name) != address:
            with suppress(OnebatonError):  # a plan may have no permission to write
                self.note.save({**known, name: address})
        return address or known.get(name, name)

    def _ask_zone(self, name: str) -> str:
        """The host key behind the virtual IP changes with the leader, so none is remembered.

        Nothing secret is sent, and the machine at the resulting address has to show its known key.
        """
        script = shell.script("machines/node/access/resolve.sh", host=name)
        with (
            suppress(OnebatonError, ValueError),
            tempfile.TemporaryDirectory() as directory,
            Ssh(self.settings, known_hosts=Path(directory, "known_hosts"), host_key=str) as ssh,
        ):
            host = SshTarget(self.zone_address, self.zone_address)
            done = ssh.run(host, script, timeout_s=ZONE_S, what=f"resolving {name}")
            return str(ip_address(done.stdout.strip().rpartition("\n")[2]))
        return ""
