"""``oned``'s XML-RPC in a simulated cluster, behind :class:`onebaton.core.ports.ZoneApi`."""

import functools
import itertools
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.fakes.simulated.federation import OTHER, OtherZone
from tests.fakes.simulated.machines import Change, servers_in
from tests.fakes.simulated.raft import (
    AUTHENTICATION,
    NO_EXISTS,
    TERM_OF_OTHER_SECRETS,
    Oned,
    refusal,
)

from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.zone import (
    OnedSettings,
    RaftState,
    RaftStatus,
    Server,
    Transients,
    Zone,
    grpc_endpoint,
)

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

DOCUMENTS = "document_pool"
#: The probe calls from many threads. It is not part of the cluster, because that is copied.
ONE_AT_A_TIME = threading.RLock()


def call(method):
    """A call of the API: it is recorded, a test may interfere, and then it is answered."""

    @functools.wraps(method)
    def answer(api: "SimulatedApi", endpoint: str, *args, **kwargs):
        api.calls.append((method.__name__, endpoint))
        if api.before is not None:
            api.before(method.__name__, endpoint)
        with ONE_AT_A_TIME:
            if endpoint == OTHER:
                return api.other_zone.answer(method.__name__)
            return method(api, endpoint, *args, **kwargs)

    return answer


class SimulatedApi:
    """Every server answers from its own memory and its own database, or forwards to its leader.

    :param secrets: user and password of the caller, as in ``one_auth``.
    :ivar before: called with the method and the endpoint before each call; what it raises is the
        answer.
    :ivar calls: every call made: method, endpoint.
    """

    def __init__(self, cluster: "SimulatedCluster", secrets: str) -> None:
        self._cluster = cluster
        self.secrets = secrets
        self.before: Callable[[str, str], None] | None = None
        self.calls: list[tuple[str, str]] = []
        self._ids = itertools.count()

    @property
    def other_zone(self) -> OtherZone | None:
        return self._cluster.other_zone

    @property
    def _zone_id(self) -> int:
        return self.other_zone.own_id if self.other_zone else 0

    @call
    def version(self, endpoint: str) -> str:
        return self.leader_at(endpoint).version

    @call
    def raft_status(self, endpoint: str) -> RaftStatus:
        return self._asked(endpoint).status

    @call
    def zone(self, endpoint: str) -> Zone:
        servers = servers_in(self._asked(endpoint).database)
        return Zone(
            self._zone_id,
            "OpenNebula",
            self._cluster.enabled,
            tuple(servers[i] for i in sorted(servers)),
        )

    @call
    def settings(self, endpoint: str) -> OnedSettings:
        oned = self.leader_at(endpoint)
        retention = self._cluster.log_retention
        timeout_ms = round(oned.election_timeout_s * 1000)
        mode = self.other_zone.own_role.upper() if self.other_zone else "STANDALONE"
        return OnedSettings(mode, self._zone_id, oned.server_id, timeout_ms, 500, 1000, retention)

    @call
    def add_server(self, endpoint: str, name: str, server_endpoint: str) -> int:
        asked = self._asked(endpoint)
        if asked.state not in (RaftState.LEADER, RaftState.SOLO):
            raise RefusedError(
                f"{endpoint} does not lead: servers are added through the leader",
                resolution="Run the same command again to retry with the current leader.",
            )
        for server in servers_in(asked.database).values():
            if (server.name, server.endpoint) == (name, server_endpoint):
                return server.id
            if server.name == name or server.endpoint == server_endpoint:
                raise RefusedError(f"the zone already has a server named {name}")
        with self._cluster.change(f"add_server {name}"):
            leader = self.leader_at(endpoint)
            number = self._cluster.next_server_id(leader)
            grpc = grpc_endpoint(server_endpoint, leader.version)
            server = Server(number, name, server_endpoint, grpc)
            self._cluster.change_servers(leader, server, added=True)
        return number

    @call
    def delete_server(self, endpoint: str, server_id: int) -> None:
        with self._cluster.change(f"delete_server {server_id}"):
            leader = self.leader_at(endpoint)
            self._cluster.insist_deletable(server_id)
            server = Server(server_id, "", "")
            self._cluster.change_servers(leader, server, added=False)

    @call
    def reset_server(self, endpoint: str, server_id: int) -> None:
        with self._cluster.change(f"reset_server {server_id}"):
            self.leader_at(endpoint)

    @call
    def heartbeat(self, endpoint: str, term: int) -> None:
        with self._cluster.change(f"heartbeat {endpoint}"):
            self._cluster.raft.heartbeat(self._asked(endpoint), term)

    @call
    def create_document(self, endpoint: str, name: str) -> int:
        number = next(self._ids)
        self.write(f"create_document {number}", endpoint, (DOCUMENTS, str(number), name))
        return number

    @call
    def update_document(self, endpoint: str, document_id: int, content: str) -> None:
        oned = self._asked(endpoint)
        # A follower forwards the call, so it need not have applied the document yet.
        if document_id not in documents_of(self._cluster.leader or oned):
            raise refusal(NO_EXISTS, f"Error getting document [{document_id}].")
        change = ("document_content", str(document_id), content)
        self.write(f"update_document {document_id}", endpoint, change)

    @call
    def delete_document(self, endpoint: str, document_id: int) -> None:
        what = f"delete_document {document_id}"
        self.write(what, endpoint, (DOCUMENTS, str(document_id), ""))

    @call
    def documents(self, endpoint: str, prefix: str) -> dict[int, str]:
        found = documents_of(self._asked(endpoint))
        return {number: name for number, name in found.items() if name.startswith(prefix)}

    @call
    def transients(self, endpoint: str, *, limit: int) -> Transients:  # noqa: ARG002 - part of the interface
        self._asked(endpoint)
        now = self._cluster.clock.now()
        running = tuple(one for one, ends in self._cluster.operations.items() if ends > now)
        return Transients(running, len(running), complete=True)

    def _asked(self, endpoint: str) -> Oned:
        oned = self._cluster.asked_by_the_tool(endpoint)
        if oned is None:
            raise UnavailableError(f"{endpoint} did not answer: the connection was refused")
        if oned.password != self.secrets:
            raise refusal(AUTHENTICATION, "User couldn't be authenticated, aborting call.")
        return oned

    def leader_at(self, endpoint: str) -> Oned:
        leader = self._cluster.raft.leader_for(self._asked(endpoint))
        if leader.term == TERM_OF_OTHER_SECRETS:
            raise UnavailableError(f"{endpoint} did not answer in time")
        return leader

    def write(self, what: str, endpoint: str, change: Change) -> None:
        with self._cluster.change(what):
            leader = self.leader_at(endpoint)
            self._cluster.commit(leader, self._cluster.raft.append(leader, change))


def documents_of(oned: Oned) -> dict[int, str]:
    """Names of the documents in a server's database, by id."""
    rows = oned.database.tables.get(DOCUMENTS, {})
    return {int(key): name for key, name in rows.items() if name}
