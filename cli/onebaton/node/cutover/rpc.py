"""Calls ``oned`` from its own node, where no fence or firewall is in the way."""

import re

from onebaton.errors import DeadlineError
from onebaton.model import SshTarget, xmlrpc_endpoint
from onebaton.node.cutover.new_nodes import NewNodes
from onebaton.zone.api import FailedCallError

#: For one request to the held ``oned``.
ASK_TIMEOUT_S = 5.0


class SshRpcTransport:
    """Sends requests to a node's API from the node itself (``OneZone`` takes its ``post``).

    :ivar reached: whether ssh reached the node, even if ``oned`` did not answer.
    """

    def __init__(self, nodes: NewNodes, host: SshTarget) -> None:
        self._nodes = nodes
        self._host = host
        self.endpoint = xmlrpc_endpoint(host.name, nodes.port)
        self.reached = False

    def post(self, endpoint: str, body: bytes) -> bytes:  # noqa: ARG002 - one node
        try:
            answer = self._nodes.ask(self._host, body, timeout_s=ASK_TIMEOUT_S)
        except DeadlineError as error:
            self.reached = True
            raise FailedCallError(error.message) from None
        self.reached = True
        return response_body(answer)


def response_body(answer: str) -> bytes:
    """The body of an HTTP response; FailedCallError if it is incomplete or reports a failure."""
    if not answer:
        raise FailedCallError("the connection was refused")
    head, _, body = answer.replace("\r\n", "\n").partition("\n\n")
    status = head.partition("\n")[0]
    if not re.fullmatch(r"HTTP/1\.\d 200\b.*", status):
        raise FailedCallError(f"it answered with {status[:40]!r}")
    if not body.rstrip().endswith("</methodResponse>"):
        raise FailedCallError("it closed the connection before the response was complete")
    return body.encode()
