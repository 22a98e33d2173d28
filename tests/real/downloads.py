"""An image whose download stands still during a leader change."""

import contextlib
import hashlib
import os
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from xml.etree.ElementTree import Element, fromstring

from tests.e2e.running import wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import Estate

#: OpenNebula reads less than the first half to learn the format.
CONTENT = os.urandom(2 << 20)
READY, LOCKED = "1", "4"


class HeldDownload:
    def __init__(self, estate: Estate, name: str, url: str, released: threading.Event) -> None:
        self._estate, self._released = estate, released
        template = f'NAME = {name}\nTYPE = DATABLOCK\nPATH = "{url}"'
        self.image = estate.call(estate.vip, "one.image.allocate", template, 1, True)

    def _read(self) -> Element:
        return fromstring(self._estate.call(self._estate.vip, "one.image.info", self.image))

    def release(self) -> None:
        assert self._read().findtext("STATE") == LOCKED
        self._released.set()

    def require_complete(self, host: str) -> None:
        """That machine has the image's file, with the whole content."""
        wait_until(
            "the download", lambda: self._read().findtext("STATE") == READY, timeout_s=TIMEOUT_S
        )
        # A qcow2 datastore converts what it has downloaded.
        source, raw = self._read().findtext("SOURCE"), f"/var/tmp/download-{self.image}"
        digest = self._estate.sh(
            host, f"qemu-img convert -O raw {source} {raw} && sha256sum {raw} && rm {raw}"
        ).split()[0]
        assert digest == hashlib.sha256(CONTENT).hexdigest()


@contextlib.contextmanager
def downloading(estate: Estate, name: str) -> Iterator[HeldDownload]:
    """This machine serves it at its address in the lab's network."""
    released, half = threading.Event(), len(CONTENT) // 2

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self.send_response_only(200)
            self.send_header("Content-Length", str(len(CONTENT)))
            self.end_headers()

        def do_GET(self) -> None:
            self.do_HEAD()
            with contextlib.suppress(ConnectionError):
                self.wfile.write(CONTENT[:half])
                released.wait(COMMAND_TIMEOUT_S)
                self.wfile.write(CONTENT[half:])

    with ThreadingHTTPServer((f"{estate.net}.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            url = f"http://{estate.net}.1:{server.server_port}/{name}"
            yield HeldDownload(estate, name, url, released)
        finally:
            released.set()
            server.shutdown()
