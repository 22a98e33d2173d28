"""Finds out when the certificates of the node's TLS services expire."""

import contextlib
import ssl
from base64 import b64decode

from onebaton.supervisor import programs

INTERVAL_S = 300.0


class Certificates:
    """:param script: prints the port, the unit and the certificate of each service."""

    def __init__(self, script: str) -> None:
        self._script = script
        #: The Unix time of the expiry, by port.
        self.expiries: dict[str, float] = {}

    def refresh(self) -> None:
        """After a failure, the former times stay."""
        with contextlib.suppress(*programs.ERRORS, ValueError):
            listed = programs.run("nice", "-n", "29", "bash", "-c", self._script)
            rows = (line.split("\t") for line in listed.splitlines())
            self.expiries = {port: _read_expiry(b64decode(pem).decode()) for port, _, pem in rows}


def _read_expiry(pem: str) -> float:
    shown = programs.run("openssl", "x509", "-noout", "-enddate", stdin=pem)
    return ssl.cert_time_to_seconds(shown.strip().removeprefix("notAfter="))
