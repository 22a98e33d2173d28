"""Calls an ``oned`` from a privileged port, which ``firewall.py`` never blocks."""

import errno
import itertools
import socket
import xmlrpc.client
from pathlib import Path
from xml.etree import ElementTree

from onebaton.supervisor.model import Role, Status

ONE_AUTH = Path("/var/lib/one/.one/one_auth")
CONNECT_S, ANSWER_S = 0.9, 5.0
#: All but a refusal, which is a ``ConnectionRefusedError``, mean that the answer is unknown.
ERRORS = (OSError, ValueError, SyntaxError, xmlrpc.client.Error)
#: NFS takes its ports from 665 on.
_PORTS = itertools.cycle(range(200, 600))


class DeniedError(ValueError):
    """The server answers with an error, for instance while oneadmin's password is being changed."""


def ping(address: str, port: int) -> None:
    """Raise an error unless the server answers. This call needs no login and no database."""
    _post(address, port, xmlrpc.client.dumps(("ping",), "system.methodExist"))


def read_status(address: str, port: int) -> Status:
    answer = _call(address, port, "one.zone.raftstatus")
    names = ("SERVER_ID", "STATE", "TERM", "COMMIT", "LOG_TERM")
    server_id, role, *numbers = (int(answer.findtext(name, "")) for name in names)
    return Status(server_id, Role(role), *numbers)


def read_terms(address: str, port: int, first: int, count: int) -> dict[int, int]:
    """The term of each record in the leader's log, by index."""
    query = (
        f"SELECT log_index, term FROM logdb WHERE log_index >= {first:d} "  # noqa: S608 - numbers
        f"AND log_index < {2**64 - 1} ORDER BY log_index LIMIT {count:d}"
    )
    result = _call(address, port, "one.system.sqlquery", query).find("RESULT")
    if result is None:
        raise ValueError("the answer has no result")
    return {int(index.text or ""): int(term.text or "") for index, term in result}


def _call(address: str, port: int, method: str, *parameters: str) -> ElementTree.Element:
    session = ONE_AUTH.read_text().partition("\n")[0]
    body = _post(address, port, xmlrpc.client.dumps((session, *parameters), method))
    match xmlrpc.client.loads(body.decode())[0]:
        case ([True, str(text), *_],):
            return ElementTree.fromstring(text)  # noqa: S314 - from a server of the zone
    raise DeniedError(method)


def _post(address: str, port: int, request: str) -> bytes:
    content = request.encode()
    head = (
        f"POST /RPC2 HTTP/1.0\r\nContent-Type: text/xml\r\nContent-Length: {len(content)}\r\n\r\n"
    )
    with _connect(address, port) as connection, connection.makefile("rb") as stream:
        connection.settimeout(ANSWER_S)
        connection.sendall(head.encode() + content)
        answer = stream.read()
    if not answer.startswith(b"HTTP/"):
        raise ValueError("the answer is not HTTP")
    return answer.partition(b"\r\n\r\n")[2]


def _connect(address: str, port: int) -> socket.socket:
    for own_port in itertools.islice(_PORTS, 50):
        try:
            return socket.create_connection((address, port), CONNECT_S, ("", own_port))
        except OSError as error:
            if error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL):
                raise
    raise OSError(errno.EADDRINUSE, "no privileged port is free")
