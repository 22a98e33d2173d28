"""The services beside the API that a leader offers at the virtual IP, and a request to each."""

import base64
import http.client
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import NamedTuple

from onebaton.core.model.secret import Secret


class _Request(NamedTuple):
    service: str
    path: str
    logs_in: bool = False
    headers: tuple[tuple[str, str], ...] = ()


#: By the names in ``FrontEndFacts.service_ports``. OneFlow checks the login with ``oned``, and then
#: finds no such path. A request for an object would have ``oned`` run its login driver each time
#: (docs/opennebula.md, "The leader's services"). OneGate logs in to ``oned`` and asks for the VM,
#: before it refuses the request.
_REQUESTS = {
    "oneflow": _Request("OneFlow", "/onebaton-probe", logs_in=True),
    "onegate": _Request(
        "OneGate", "/vm", headers=(("X-ONEGATE-TOKEN", "onebaton-probe"), ("X-ONEGATE-VMID", "-1"))
    ),
    "oneform": _Request("OneForm", "/"),
    "oneks": _Request("OneKS", "/"),
    "fireedge": _Request("FireEdge", "/fireedge/sunstone"),
}
#: A client waits this long for a connection. TCP retries it meanwhile.
CONNECT_S = 10.0


def name_service(name: str) -> str:
    return _REQUESTS[name].service


@dataclass(frozen=True, slots=True)
class ServiceClient:
    """``session`` returns ``user:password``."""

    address: str
    session: Callable[[], Secret]

    def is_served(self, name: str, port: int) -> bool:
        """Whether the service answers without an error of its own, and accepts the login."""
        request = _REQUESTS[name]
        headers = dict(request.headers)
        if request.logs_in:
            login = base64.b64encode(self.session().reveal().encode()).decode()
            headers["Authorization"] = f"Basic {login}"
        connection = http.client.HTTPConnection(self.address, port, timeout=CONNECT_S)
        try:
            connection.request("GET", request.path, headers=headers)
            answer = connection.getresponse()
            answer.read()
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()
        if request.logs_in and answer.status == HTTPStatus.UNAUTHORIZED:
            return False
        return answer.status < HTTPStatus.INTERNAL_SERVER_ERROR
