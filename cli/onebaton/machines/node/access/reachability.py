"""Tests which addresses and ports a machine reaches."""

import contextlib
import socket
from collections.abc import Iterable

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh

#: As ``checks/cloud/knock.sh`` prints them. A refusal comes from a closed port, or from a firewall.
OPEN, REFUSED, FILTERED = "orf"


def knock(place: tuple[str, int], timeout_s: float) -> str:
    try:
        socket.create_connection(place, timeout_s).close()
    except OSError as error:
        return REFUSED if isinstance(error, ConnectionRefusedError) else FILTERED
    return OPEN


def is_own_address(address: str) -> bool:
    with contextlib.suppress(OSError), socket.socket() as unused:
        unused.bind((address, 0))
        return True
    return False


def find_reachable(
    ssh: Ssh,
    host: SshTarget,
    places: Iterable[tuple[str, int]],
    *,
    connect_timeout_s: float,
    timeout_s: float,
    announce: str = "",
    must_listen: bool = False,
) -> list[tuple[str, int]]:
    """The addresses and ports that answer this machine; a refused connection is an answer.

    :param announce: an address of the machine, announced to its neighbours first.
    :param must_listen: only an accepted connection is an answer.
    """
    done = ssh.run(
        host,
        shell.script(
            "machines/node/access/tcp_probe.sh",
            connect_timeout_s=connect_timeout_s,
            own_address=announce,
            must_listen="yes" if must_listen else "no",
        ),
        stdin="".join(f"{address} {port}\n" for address, port in places),
        timeout_s=timeout_s,
        what="testing which ports are reachable",
    )
    found = (line.split() for line in done.stdout.splitlines())
    return [(address, int(port)) for address, port in found]
