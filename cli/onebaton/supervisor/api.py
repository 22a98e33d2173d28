"""Calls an ``oned`` by XML-RPC."""

import contextlib
import http.client
import socket
import xmlrpc.client
from collections.abc import Sequence
from pathlib import Path
from xml.etree import ElementTree
from xml.parsers.expat import ExpatError

from onebaton.supervisor.model import Presence, Role, Status
from onebaton.supervisor.xmlrpc_requests import Long, encode

ONE_AUTH = Path("/var/lib/one/.one/one_auth")
CONNECT_S, PING_S = 0.9, 2.0
#: ``oned`` loses a request now and then. The second call waits long, because one that is given up
#: still keeps a connection of a server that is blocked.
STATUS_S = 3.0, 600.0
#: The supervisor's own server does not delay a round for longer.
SENDING_S = 0.3
#: TCP gives up on a machine that acknowledges nothing for this long.
_SILENCE_MS = 3000
#: All of them mean that the answer is unknown.
ERRORS = (
    OSError,
    ValueError,
    SyntaxError,
    ExpatError,
    http.client.HTTPException,
    xmlrpc.client.Error,
)
_NO_CHANGE = "UPDATE pool_control SET last_oid = 0 WHERE tablename = ''"


class DeniedError(ValueError):
    """The server answers with an error, for instance while oneadmin's password is being changed."""


def ping(address: str, port: int) -> Presence:
    """This call needs no login and no database, and is not logged."""
    try:
        connection = _connect(address, port)
    except ConnectionRefusedError:
        return Presence.REFUSES
    except OSError:
        return Presence.UNREACHABLE
    try:
        _post(connection, "system.methodExist", ["ping"], PING_S)
    except ERRORS:
        return Presence.HANGS
    return Presence.ANSWERS


def read_status(address: str, port: int) -> Status:
    try:
        body = _call(address, port, "one.zone.raftstatus", [], STATUS_S[0])
    except TimeoutError:
        body = _call(address, port, "one.zone.raftstatus", [], STATUS_S[1])
    match xmlrpc.client.loads(body.decode())[0]:
        case ([True, str(text), *_],):
            answer = ElementTree.fromstring(text)  # noqa: S314 - from a server of the zone
            names = ("SERVER_ID", "STATE", "TERM", "LOG_INDEX", "LOG_TERM")
            server_id, role, *numbers = (int(answer.findtext(name, "")) for name in names)
            return Status(server_id, Role(role), *numbers)
    raise DeniedError


def restart_election_timer(port: int, term: int, leader_id: int) -> None:
    """Send a record without a statement. Unlike a heartbeat, it does not touch the log."""
    values = [leader_id, Long(0), term, Long(1), 0, Long(0), 0, Long(-1), ""]
    with contextlib.suppress(TimeoutError):
        _call("127.0.0.1", port, "one.zone.replicate", values, SENDING_S)


def write_empty_record(port: int) -> None:
    with contextlib.suppress(TimeoutError):
        _call("127.0.0.1", port, "one.system.sql", [_NO_CHANGE, False], SENDING_S)


def _call(
    address: str, port: int, method: str, values: Sequence[object], timeout_s: float
) -> bytes:
    session = ONE_AUTH.read_text().partition("\n")[0]
    return _post(_connect(address, port), method, [session, *values], timeout_s)


def _post(
    connection: socket.socket, method: str, values: Sequence[object], timeout_s: float
) -> bytes:
    content = encode(method, values)
    head = (
        f"POST /RPC2 HTTP/1.0\r\nContent-Type: text/xml\r\nContent-Length: {len(content)}\r\n\r\n"
    )
    # It is read by its length: a hook that oned starts meanwhile keeps the connection open.
    with connection, http.client.HTTPResponse(connection) as answer:
        connection.settimeout(timeout_s)
        connection.sendall(head.encode() + content)
        answer.begin()
        return answer.read()


def _connect(address: str, port: int) -> socket.socket:
    connection = socket.create_connection((address, port), CONNECT_S)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, 1),
        (socket.TCP_KEEPINTVL, 1),
        (socket.TCP_USER_TIMEOUT, _SILENCE_MS),
    ):
        connection.setsockopt(socket.IPPROTO_TCP, option, value)
    return connection
