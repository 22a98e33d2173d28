"""Calls ``oned``'s XML-RPC, each within a deadline.

pyone adds the session to a call and parses answers. This module sends them, because pyone makes its
``timeout=`` the process-wide default and then sends without one. Its import takes 0.1 s.

Requests contain the password, so errors are raised outside of the frames that hold it: no traceback
can show it.
"""

import functools
import http.client
import re
import socket
import time
from collections.abc import Callable, Sequence
from typing import Any, Self, TypeVar
from urllib.parse import urlsplit
from xml.etree import ElementTree
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault, ResponseError, loads

from onebaton.core.errors import RefusedError, UnavailableError, ZoneRefusal
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import (
    OnedSettings,
    RaftState,
    RaftStatus,
    Server,
    Transient,
    Transients,
    Zone,
    grpc_endpoint,
)
from onebaton.machines.oned.answer_xml import parse_answer
from onebaton.supervisor.xmlrpc_requests import Long, encode

T = TypeVar("T")

#: ``oned``'s error codes for a wrong user or password, and for an object that does not exist.
AUTHENTICATION, NO_EXISTS = 256, 1024

#: Type of the documents that probes write; 100 and 101 are OneFlow's.
DOCUMENT_TYPE = 998
#: Seconds within which a new server appears in the leader's list; a slave waits for the master.
READ_BACK_S, SLAVE_READ_BACK_S = 2.0, 20.0
#: Objects of a pool read by one call.
PAGE = 500
#: Maximum length of a server's text in a message.
SHOWN_TEXT = 300


class FailedCallError(Exception):
    """A call failed; ``code`` is ``oned``'s error code if it refused the call."""

    def __init__(self, text: str, code: int | None = None) -> None:
        super().__init__(text)
        self.text = text
        self.code = code


class NoAnswerError(UnavailableError):
    """``oned`` itself gave no answer, unlike a transport that did not reach its machine."""


# HTTP


class _DeadlineSocket(socket.socket):
    """A socket with one overall deadline: an ordinary timeout restarts with each byte."""

    until: float

    @classmethod
    def take_over(cls, plain: socket.socket, until: float) -> Self:
        bound = cls(fileno=plain.detach())
        bound.until = until
        return bound

    def sendall(self, *arguments: Any) -> None:  # noqa: ANN401 - passed through
        self._set_remaining_timeout()
        super().sendall(*arguments)

    def recv_into(self, *arguments: Any) -> int:  # noqa: ANN401 - passed through
        self._set_remaining_timeout()
        return super().recv_into(*arguments)

    def _set_remaining_timeout(self) -> None:
        left = self.until - time.monotonic()
        if left <= 0:
            raise TimeoutError
        self.settimeout(left)


def post_once(
    endpoint: str,
    body: bytes,
    *,
    connect_timeout_s: float,
    timeout_s: float,
    resolve: Callable[[str], str] = str,
) -> bytes:
    """POST once, over a new connection; ``connect_timeout_s`` applies to each address."""
    connect_timeout_s = min(connect_timeout_s, timeout_s)
    try:
        parts = urlsplit(endpoint)
        host, port = parts.hostname, parts.port
    except ValueError:
        raise FailedCallError("not a valid URL") from None
    if parts.scheme != "http" or not host:
        raise FailedCallError("not an http URL")
    connection = http.client.HTTPConnection(resolve(host), port or 80, timeout=connect_timeout_s)
    until = time.monotonic() + timeout_s
    late = f"no connection within {connect_timeout_s:g} s"
    try:
        connection.connect()
        connection.sock = _DeadlineSocket.take_over(connection.sock, until)
        late = f"no complete answer within {timeout_s:g} s"
        # Closed at once: oned serves few connections (docs/opennebula.md, "Calls").
        headers = {"Content-Type": "text/xml", "Connection": "close"}
        connection.request("POST", parts.path or "/", body, headers)
        response = connection.getresponse()
        answer = response.read()
    except TimeoutError:
        raise FailedCallError(late) from None
    except ConnectionRefusedError:
        raise FailedCallError("the connection was refused") from None
    except (ConnectionError, http.client.IncompleteRead):
        raise FailedCallError("the connection was closed before the answer was complete") from None
    except socket.gaierror:
        raise FailedCallError("the host name cannot be resolved") from None
    except OSError as error:
        raise FailedCallError(error.strerror or type(error).__name__) from None
    except http.client.HTTPException as error:
        raise FailedCallError(f"the answer is not HTTP ({type(error).__name__})") from None
    finally:
        connection.close()
    if response.status != http.client.OK:
        raise FailedCallError(f"it answered with HTTP status {response.status}")
    return answer


# XML-RPC


def decode(answer: bytes) -> list[Any]:
    """Read ``[True, value, 0]`` from an answer; anything else raises FailedCallError."""
    try:
        values: Any = loads(answer)[0]
        good, value, code = values[0][:3]
    except Fault as fault:
        raise FailedCallError(f"XML-RPC fault {fault.faultCode}: {fault.faultString}") from None
    except (ExpatError, ResponseError, ValueError, TypeError, LookupError) as error:
        raise FailedCallError(f"the answer is not XML-RPC ({type(error).__name__})") from None
    if good is True and value != "":
        return [True, value, code]
    if good is False and isinstance(code, int):
        raise FailedCallError(str(value), code)
    raise FailedCallError("the answer is not from oned")


# Operations on virtual machines and images

#: STATE of a virtual machine.
_ACTIVE, DONE, _CLONING = 3, 6, 10
#: LCM_STATE of a virtual machine without an operation: running, or unknown.
_AT_REST = frozenset({3, 16})
#: STATE of an image during an operation.
_IMAGE_STATES = {4: "LOCKED", 6: "CLONE", 7: "DELETE", 9: "LOCKED_USED", 10: "LOCKED_USED_PERS"}


def vm_state_name(state: int) -> str:
    from pyone import VM_STATE

    return VM_STATE(state).name if state in {*VM_STATE} else str(state)


@functools.cache
def _lcm_states() -> dict[int, str]:
    from pyone import LCM_STATE

    later = {69: "BACKUP", 70: "BACKUP_POWEROFF", 71: "RESTORE"}
    return {state.value: state.name for state in LCM_STATE} | later


def lcm_state_name(lcm_state: int) -> str:
    return _lcm_states().get(lcm_state, f"LCM_STATE {lcm_state}")


def vm_state(state: int, lcm_state: int) -> str | None:
    """Name of a virtual machine's current operation; ``None`` without one."""
    if state == _CLONING:
        return vm_state_name(state)
    if state != _ACTIVE or lcm_state in _AT_REST:
        return None
    name = lcm_state_name(lcm_state)
    return None if name.endswith("_FAILURE") else name


def image_state(state: int) -> str | None:
    return _IMAGE_STATES.get(state)


def _vms(pool: Any) -> list[Transient | None]:  # noqa: ANN401 - pyone has no types
    return [_operation("VM", vm, vm_state(int(vm.STATE), int(vm.LCM_STATE))) for vm in pool.VM]


def _images(pool: Any) -> list[Transient | None]:  # noqa: ANN401 - pyone has no types
    return [_operation("image", image, image_state(int(image.STATE))) for image in pool.IMAGE]


def _operation(kind: str, found: Any, state: str | None) -> Transient | None:  # noqa: ANN401 - pyone has no types
    return Transient(kind, int(found.ID), str(found.NAME), state) if state is not None else None


#: Calls that list virtual machines and images: method, filter by state, reader of the answer.
POOLS: tuple[tuple[str, tuple[int, ...], Callable[[Any], list[Transient | None]]], ...] = (
    ("vmpool.info", (_ACTIVE,), _vms),
    ("vmpool.info", (_CLONING,), _vms),
    ("imagepool.info", (), _images),
)


class OneZone:
    """Implements ``ZoneApi``; several threads may use it.

    :param session: ``user:password``.
    :param timeout_s: for a whole call, ``connect_timeout_s`` included.
    :param deadline_factor: multiplies all deadlines.
    :param post: an alternative transport, with its own deadlines.
    :param resolve: returns the address to connect to for a host name.
    """

    def __init__(
        self,
        session: Secret,
        *,
        zone_id: int = 0,
        timeout_s: float = 5.0,
        connect_timeout_s: float = 2.0,
        deadline_factor: float = 1.0,
        post: Callable[[str, bytes], bytes] | None = None,
        resolve: Callable[[str], str] = str,
    ) -> None:
        self._session = session
        self._zone_id = zone_id
        self._read_back_s = (SLAVE_READ_BACK_S if zone_id else READ_BACK_S) * deadline_factor
        self._post = post or functools.partial(
            post_once,
            connect_timeout_s=connect_timeout_s * deadline_factor,
            timeout_s=timeout_s * deadline_factor,
            resolve=resolve,
        )

    def version(self, endpoint: str) -> str:
        return self._call(endpoint, "system.version", (), _text)

    def raft_status(self, endpoint: str) -> RaftStatus:
        return self._call(endpoint, "zone.raftstatus", (), _raft_status)

    def zone(self, endpoint: str) -> Zone:
        return self._call(endpoint, "zone.info", (self._zone_id, False), _zone)

    def settings(self, endpoint: str) -> OnedSettings:
        return self._call(endpoint, "system.config", (), _settings)

    def add_server(self, endpoint: str, name: str, server_endpoint: str) -> int:
        _require_quotable(name, server_endpoint)
        status = self.raft_status(endpoint)
        if status.state not in (RaftState.LEADER, RaftState.SOLO):
            # A follower would forward the call, but its own list may be stale, and show neither a
            # duplicate nor the new server.
            raise RefusedError(
                f"{endpoint} is a {status.state.name.lower()}: servers are added through the "
                "leader",
                resolution="Run the same command again to retry with the current leader.",
            )
        known = _find(self.zone(endpoint).servers, name, server_endpoint)
        if known is not None:
            return known
        # Without its leader's gRPC endpoint a follower refuses all gRPC calls for the leader.
        grpc = grpc_endpoint(server_endpoint, self.version(endpoint))
        also = f',ENDPOINT_GRPC="{grpc}"' if grpc else ""
        template = f'SERVER=[NAME="{name}",ENDPOINT="{server_endpoint}"{also}]'
        self._call(endpoint, "zone.addserver", (self._zone_id, template))
        # That returns the zone's id: the server's is in the list (docs/opennebula.md, "Calls").
        until = time.monotonic() + self._read_back_s
        while time.monotonic() <= until:
            added = _find(self.zone(endpoint).servers, name, server_endpoint)
            if added is not None:
                return added
            time.sleep(0.1)
        raise UnavailableError(
            f"{name} was added to the zone, but {endpoint} does not list it",
            resolution="See `onezone show`, then run the same command again.",
        )

    def delete_server(self, endpoint: str, server_id: int) -> None:
        self._call(endpoint, "zone.delserver", (self._zone_id, server_id))

    def reset_server(self, endpoint: str, server_id: int) -> None:
        self._call(endpoint, "zone.resetserver", (self._zone_id, server_id))

    def heartbeat(self, endpoint: str, term: int) -> None:
        # Leader id, commit, term; then a record: index, term, previous index, previous term,
        # index in the federation, SQL.
        nothing = Long(0)
        record = (nothing, 0, nothing, 0, nothing, "")
        self._call(endpoint, "zone.replicate", (-1, nothing, term, *record))

    def create_document(self, endpoint: str, name: str) -> int:
        _require_quotable(name)
        return self._call(endpoint, "document.allocate", (f'NAME="{name}"', DOCUMENT_TYPE), _id)

    def update_document(self, endpoint: str, document_id: int, content: str) -> None:
        _require_quotable(content)
        self._call(endpoint, "document.update", (document_id, f'CONTENT="{content}"', 0))

    def delete_document(self, endpoint: str, document_id: int) -> None:
        try:
            self._call(endpoint, "document.delete", (document_id,))
        except ZoneRefusal as refusal:
            if refusal.code != NO_EXISTS:
                raise

    def documents(self, endpoint: str, prefix: str) -> dict[int, str]:
        # -2: of all users; -1, -1: the whole pool.
        params = (-2, -1, -1, DOCUMENT_TYPE)
        found = self._call(endpoint, "documentpool.info", params, _documents)
        return {number: name for number, name in found.items() if name.startswith(prefix)}

    def transients(self, endpoint: str, *, limit: int) -> Transients:
        found: list[Transient] = []
        looked_at, complete = 0, True
        for method, states, read in POOLS:
            for start in range(0, limit, PAGE):
                # -2: of all users; a negative end is the size of a page.
                size = min(PAGE, limit - start)
                page = self._call(endpoint, method, (-2, start, -size, *states), read)
                looked_at += len(page)
                found += [entry for entry in page if entry is not None]
                if len(page) < size:
                    break
            else:
                complete = False
        return Transients(tuple(found), looked_at, complete)

    def read_xml(self, endpoint: str, method: str, *params: object) -> ElementTree.Element:
        return parse_answer(self.request(endpoint, method, *params), method)

    def request(self, endpoint: str, method: str, *params: object) -> str | int:
        """The value of any call, as ``oned`` sent it: an id, or XML."""
        try:
            answer = self._post(
                endpoint, encode(f"one.{method}", (self._session.reveal(), *params))
            )
            value: str | int = decode(answer)[1]
        except FailedCallError as failed:
            failure = FailedCallError(self._clean(failed.text), failed.code)
        else:
            return value
        raise self._error(endpoint, f"one.{method}", failure)

    def _call(
        self,
        endpoint: str,
        method: str,
        params: Sequence[object],
        convert: Callable[[Any], T] = lambda _: None,  # type: ignore[assignment,return-value] # for calls without a result
    ) -> T:
        outcome = self._ask(endpoint, method, params, convert)
        if isinstance(outcome, FailedCallError):
            raise self._error(endpoint, f"one.{method}", outcome)
        return outcome

    def _ask(
        self, endpoint: str, method: str, params: Sequence[object], convert: Callable[[Any], T]
    ) -> T | FailedCallError:
        """The result, or an error to raise later: a traceback from here would hold the session."""
        from pyone.bindings.supbind import GDSParseError
        from pyone.server_xrpc import OneServerXRPC

        def exchange(full_method: str, full_params: Sequence[object]) -> list[Any]:
            return decode(self._post(endpoint, encode(full_method, full_params)))

        try:
            client = OneServerXRPC(endpoint, self._session.reveal())
            # pyone's own tests replace the sending in the same way.
            client._do_request = exchange
            answer = getattr(client, method)(*params)
        except FailedCallError as failed:
            return FailedCallError(self._clean(failed.text), failed.code)
        except (SyntaxError, GDSParseError) as error:  # lxml's is a SyntaxError
            return _unexpected_answer(method, error)
        except OSError:  # of ServerProxy, for a URL that it does not know
            return FailedCallError("not an http URL")
        try:
            return convert(answer)
        except (AttributeError, TypeError, ValueError) as error:
            return _unexpected_answer(method, error)

    def _error(
        self, endpoint: str, method: str, failure: FailedCallError
    ) -> UnavailableError | ZoneRefusal:
        text = failure.text
        if failure.code is None:
            return NoAnswerError(
                f"{endpoint} did not answer {method}: {text}",
                resolution="Check that opennebula.service runs there and the address is right, "
                "then run the same command again.",
            )
        if failure.code == AUTHENTICATION:
            return ZoneRefusal(
                f"wrong user or password for the zone: {endpoint} rejects them",
                code=failure.code,
                details=[text],
                resolution="Compare the user and password (zone.credentials in cluster.yaml; for "
                "`onebaton adopt`, --user and --password-file) with /var/lib/one/.one/one_auth "
                "on a front-end. To set a new password from there: onebaton password oneadmin",
            )
        return ZoneRefusal(
            f"{endpoint} refused {method}: {text}",
            code=failure.code,
            details=[f"error code {failure.code}"],
            resolution="Check `onebaton status`, then run the same command again.",
        )

    def _clean(self, text: str) -> str:
        """A server's text on one line, without the session if it repeats it."""
        session = self._session.reveal()
        for secret in (session, session.partition(":")[2]):
            if secret:
                text = text.replace(secret, "***")
        return " ".join(text.split())[:SHOWN_TEXT]


def session_of(user: str, password: Secret) -> Secret:
    return Secret(f"{user}:{password.reveal()}")


def _unexpected_answer(method: str, error: Exception) -> FailedCallError:
    return FailedCallError(f"unexpected answer to one.{method} ({type(error).__name__})")


def _require_quotable(*texts: str) -> None:
    if any(re.search(r'["\\\]\[\n]', text) for text in texts):
        raise RefusedError(
            "a name, endpoint or content contains a quote, a bracket, a backslash or a line break, "
            "which OpenNebula's templates do not accept",
            details=[repr(text) for text in texts],
            resolution="Give the zone and its nodes names of letters, digits, dots and dashes.",
        )


def _find(servers: Sequence[Server], name: str, endpoint: str) -> int | None:
    """Id of the server with this name and endpoint; RefusedError if only one of them matches."""
    exact = [s for s in servers if s.name == name and s.endpoint == endpoint]
    if exact:
        return exact[-1].id
    similar = [s for s in servers if s.name == name or s.endpoint == endpoint]
    if similar:
        raise RefusedError(
            f"the zone already has a server named {name} or at {endpoint}",
            details=[f"server {s.id}: {s.name} at {s.endpoint}" for s in similar],
            resolution="Choose another name or address, or remove that server from the zone.",
        )
    return None


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError
    return value


def _id(value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError
    return value


def _raft_status(raft: Any) -> RaftStatus:  # noqa: ANN401 - pyone has no types
    # −1 (no server, record or term) may come as an unsigned number, such as the term 4294967295 of
    # a server with other secrets. It is not changed here.
    return RaftStatus(
        server_id=_id(raft.SERVER_ID),
        state=RaftState(raft.STATE),
        term=_id(raft.TERM),
        voted_for=_id(raft.VOTEDFOR),
        commit=_id(raft.COMMIT),
        log_index=_id(raft.LOG_INDEX),
        log_term=_id(raft.LOG_TERM),
        fedlog_index=_id(raft.FEDLOG_INDEX),
    )


def _zone(zone: Any) -> Zone:  # noqa: ANN401 - pyone has no types
    pool = zone.SERVER_POOL
    servers = [
        Server(
            _id(server.ID),
            _text(server.NAME),
            _text(server.ENDPOINT),
            # pyone does not know this attribute, but keeps the XML element.
            server.gds_elementtree_node_.findtext("ENDPOINT_GRPC", ""),
        )
        for server in (pool.SERVER if pool is not None else ())
    ]
    return Zone(
        id=_id(zone.ID),
        name=_text(zone.NAME),
        # 0 enabled, 1 disabled; releases before 5.13 have no state.
        enabled=zone.STATE in (None, 0),
        servers=tuple(sorted(servers)),
    )


def _settings(config: Any) -> OnedSettings:  # noqa: ANN401 - pyone has no types
    federation, raft = config.FEDERATION, config.RAFT
    return OnedSettings(
        federation_mode=_text(federation.MODE),
        zone_id=_id(federation.ZONE_ID),
        server_id=_id(federation.SERVER_ID),
        election_timeout_ms=_id(raft.ELECTION_TIMEOUT_MS),
        broadcast_timeout_ms=_id(raft.BROADCAST_TIMEOUT_MS),
        xmlrpc_timeout_ms=_id(raft.XMLRPC_TIMEOUT_MS),
        log_retention=_id(raft.LOG_RETENTION),
        master_oned=_text(federation.MASTER_ONED or ""),
    )


def _documents(pool: Any) -> dict[int, str]:  # noqa: ANN401 - pyone has no types
    return {_id(document.ID): _text(document.NAME) for document in pool.DOCUMENT}
