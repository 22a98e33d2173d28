"""Keeps the virtual IP, the services and the visible disks on the leader alone."""

from collections.abc import Iterator

from onebaton.supervisor import actions
from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import Mode, Observation, Presence, Process, Role
from onebaton.supervisor.raft_rules import QUORUM_LOST

#: Raft's hooks get this long to move the virtual IP and the services themselves.
HOOK_S = 2.0


def follow_role(seen: Observation) -> Iterator[Action]:
    node = seen.node
    if node.process is not Process.RUNNING and not seen.is_listening:
        yield from _give_up(seen, "oned does not run", 0.0)
    elif node.mode is not Mode.MEMBER:
        return  # a planned step is stopping it
    elif seen.role in (Role.FOLLOWER, Role.CANDIDATE) and not seen.leads:
        yield from _give_up(seen, "this server does not lead", HOOK_S)
    elif node.filter is None:
        return  # only the filter shows whether a leader has a quorum
    elif seen.leads and _may_be_replaced(seen):
        yield from _give_up(seen, "the others can elect a leader without it", HOOK_S / 4)
    elif seen.role is Role.LEADER and seen.no_quorum_s < seen.quiet_s:
        yield from _serve(seen)


def _may_be_replaced(seen: Observation) -> bool:
    """Slow or stopped servers do not count: the leader would learn of their election."""
    lost_s = QUORUM_LOST * seen.node.election_s
    unreachable = (peer for peer in seen.peers if peer.presence is Presence.UNREACHABLE)
    return sum(peer.unconfirmed_s >= lost_s for peer in unreachable) >= seen.majority


def _give_up(seen: Observation, reason: str, after_s: float) -> Iterator[Action]:
    if seen.node.has_any_address:
        yield actions.DropAddresses(reason=reason, after_s=after_s)
    for unit in () if seen.node.is_successor else seen.node.running_services:
        yield actions.StopService(unit, reason=reason, after_s=after_s)


def _serve(seen: Observation) -> Iterator[Action]:
    node = seen.node
    if not node.has_all_addresses:
        yield actions.TakeAddresses(reason="this server leads", after_s=HOOK_S / 2)
        return
    if returned := [peer.address for peer in seen.peers if peer.has_returned]:
        yield actions.Announce(reason=f"{', '.join(returned)} may have had it")
    # OneFlow resumes its services only at its start, so the inherited log has to be applied.
    if seen.log is not None and seen.log.tail_term in (None, seen.term) and not node.is_successor:
        for unit in node.missing_services:
            yield actions.StartService(unit, reason="this server leads")


def hide_disks(seen: Observation) -> Iterator[Action]:
    """Users can change the disks on the other leader. No VM may boot these after a failover."""
    node = seen.node
    is_due = node.may_have_led and not (node.has_any_address or node.is_hiding)
    if is_due and seen.find_leader(with_me=True) is not None:
        yield actions.HideDisks(reason="another server leads")
