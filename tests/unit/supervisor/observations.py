"""Observations of a sound zone of three, for tests to vary."""

from dataclasses import fields, replace

from onebaton.supervisor import actions
from onebaton.supervisor.model import (
    Filter,
    Log,
    Mode,
    Node,
    Observation,
    Peer,
    Presence,
    Process,
    Role,
    Status,
)
from onebaton.supervisor.rules import decide

OWN, SECOND, THIRD = "10.0.0.1", "10.0.0.2", "10.0.0.3"
PEERS, TERM = frozenset({SECOND, THIRD}), 7
SERVICES = ("opennebula-flow.service", "opennebula-gate.service")


def peer(address: str, role: Role = Role.FOLLOWER, term: int = TERM, **more: object) -> Peer:
    return Peer(address, status=Status(int(address[-1]), role, term, 100, TERM - 1), **more)


def lost(address: str, presence: Presence = Presence.UNREACHABLE, seconds: float = 60.0) -> Peer:
    return Peer(address, presence, unconfirmed_s=seconds)


def vary(seen: Observation, **changes: object) -> Observation:
    """The changes are fields of the observation or of its node."""
    of_node = {one.name: changes.pop(one.name) for one in fields(Node) if one.name in changes}
    return replace(seen, node=replace(seen.node, **of_node), **changes)


def list_acts(seen: Observation, **changes: object) -> list[actions.Action]:
    """What the rules ask for, besides the filter's parameters."""
    return [one for one in decide(vary(seen, **changes)) if not isinstance(one, actions.SetFilter)]


def kinds(seen: Observation, **changes: object) -> list[type]:
    return [type(action) for action in list_acts(seen, **changes)]


def only(seen: Observation, **changes: object) -> actions.Action:
    (action,) = list_acts(seen, **changes)
    return action


FOLLOWER = Observation(
    Node(
        Mode.MEMBER,
        OWN,
        server_id=1,
        election_s=5.0,
        heartbeat_s=0.5,
        process=Process.RUNNING,
        filter=Filter(PEERS, TERM + 1),
        free_mib=50_000,
        missing_services=SERVICES,
    ),
    status=Status(1, Role.FOLLOWER, TERM),
    is_listening=True,
    log=Log(TERM, voted_for=2, last_applied=100, last_index=100, last_term=TERM),
    peers=(peer(SECOND, Role.LEADER), peer(THIRD)),
)
LEADER = vary(
    FOLLOWER,
    filter=Filter(PEERS, TERM),
    has_led=True,
    status=Status(1, Role.LEADER, TERM),
    peers=(peer(SECOND), peer(THIRD)),
    has_any_address=True,
    has_all_addresses=True,
    missing_services=(),
    running_services=SERVICES,
)
STARTING = vary(FOLLOWER, process=Process.AT_GATE, status=None, is_listening=False)
