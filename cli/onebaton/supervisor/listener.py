"""An HTTP server whose clients can take only a bounded share of the supervisor's resources."""

import contextlib
import io
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from ipaddress import ip_address, ip_network
from socketserver import ThreadingTCPServer
from typing import Any, NamedTuple

#: A further connection ends the oldest one, so idle clients cannot lock Prometheus out.
MAX_CONNECTIONS = 64
MAX_REQUEST_BYTES = 8192
#: For each read and each write.
TIMEOUT_S = 5.0
#: Between two connections. It bounds the time for which the loop can wait for the interpreter.
PAUSE_S = 0.02


class Page(NamedTuple):
    status: HTTPStatus
    content_type: str
    content: bytes


class Listener(ThreadingTCPServer):
    """:param clients: address ranges; a connection from elsewhere is closed without an answer."""

    allow_reuse_address = daemon_threads = True
    block_on_close = False
    request_queue_size = 2 * MAX_CONNECTIONS

    def __init__(
        self,
        place: tuple[str, int],
        clients: Sequence[str],
        pages: Mapping[str, Callable[[], Page]],
    ) -> None:
        self.pages, self._clients = pages, [*map(ip_network, clients)]
        self._open: list[socket.socket] = []
        super().__init__(place, _Handler)

    def verify_request(self, request: Any, client_address: Any) -> bool:  # noqa: ANN401 - as inherited
        if not any(ip_address(client_address[0]) in clients for clients in self._clients):
            return False
        self._open = [*(one for one in self._open if one.fileno() >= 0), request]
        if len(self._open) > MAX_CONNECTIONS:
            with contextlib.suppress(OSError):
                self._open.pop(0).shutdown(socket.SHUT_RDWR)
        return True

    def service_actions(self) -> None:
        time.sleep(PAUSE_S)


class _Handler(BaseHTTPRequestHandler):
    server: Listener
    timeout = TIMEOUT_S
    server_version, sys_version = "onebaton", ""

    def handle(self) -> None:
        with contextlib.suppress(OSError, ValueError), self.rfile as stream:
            head = bytearray()
            while not head.endswith((b"\n\r\n", b"\n\n")):
                if not (line := stream.readline(MAX_REQUEST_BYTES - len(head))):
                    return
                head += line
            self.rfile = io.BytesIO(head)
            self.handle_one_request()

    def do_GET(self) -> None:
        make = self.server.pages.get(self.path.partition("?")[0])
        page = make() if make else Page(HTTPStatus.NOT_FOUND, "text/plain", b"")
        content = b"" if self.command == "OPTIONS" else page.content
        self.send_response(page.status)
        self.send_header("Content-Type", page.content_type)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(content)

    # HAProxy checks with OPTIONS by default.
    do_HEAD = do_OPTIONS = do_GET  # noqa: N815 - as inherited

    def log_message(self, *_: object) -> None:
        """A client must not fill the journal."""
