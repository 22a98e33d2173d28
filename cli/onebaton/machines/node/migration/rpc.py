"""Calls ``oned`` from its own node, where no fence or firewall is in the way."""

import re

from onebaton.core import shell
from onebaton.core.errors import DeadlineError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.oned.api import FailedCallError, OneZone

#: For one request to the held ``oned``.
ASK_TIMEOUT_S = 5.0


def post_on_node(
    nodes: NewNodes, host: SshTarget, body: bytes, timeout_s: float, before: str = ":"
) -> bytes:
    """Send a request to a node's own ``oned``. The command ``before`` runs just before."""
    text = shell.script("machines/node/migration/post.sh", port=nodes.port, before=before)
    stdin, what = body + b"\0", "asking oned"
    done = nodes.ssh.run(host, text, stdin=stdin, timeout_s=timeout_s, what=what, check=False)
    return response_body(done.stdout)


def api_on_node(nodes: NewNodes, host: SshTarget, session: Secret, *, before: str = ":") -> OneZone:
    """Open the API of a node's own ``oned``. A call's ``endpoint`` is only for messages."""

    def post(_endpoint: str, body: bytes) -> bytes:
        try:
            return post_on_node(nodes, host, body, ASK_TIMEOUT_S, before)
        except DeadlineError as error:
            raise FailedCallError(error.message) from None

    return OneZone(session, zone_id=nodes.zone_id, post=post)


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
