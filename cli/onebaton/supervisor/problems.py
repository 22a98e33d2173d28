"""Says why the supervisor cannot do its job. ``status`` and ``doctor`` show that."""

from collections.abc import Iterator

from onebaton.supervisor import actions
from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import Observation, Presence, Role

#: A problem is reported once it has lasted this long.
LASTING_S = 10.0
#: A follower that has heard nothing for this long would be a candidate, even after its start.
_SURELY_HEARD_S = 20.0


def report_problem(seen: Observation) -> Iterator[Action]:
    node = seen.node
    if (problem := _find_problem(seen)) != node.problem:
        after_s = 0.0 if node.filter_error or not problem else LASTING_S
        yield actions.Report(problem, reason=problem or "its problem has ended", after_s=after_s)


def _find_problem(seen: Observation) -> str:
    if seen.node.filter_error:
        return (
            f"it cannot load its packet filter ({seen.node.filter_error}); the kernel needs the "
            "modules nf_tables, nft_compat, ts_kmp, xt_mark, xt_owner, xt_recent, xt_socket and "
            "xt_string"
        )
    if seen.is_member and seen.log is None and not seen.is_database_down:
        return "root cannot read the tables of Raft in MariaDB"
    if seen.has_foreign_peers:
        return "the zone's servers need endpoints with http:// and an IPv4 address"
    if seen.is_denied and seen.log is not None:
        return "oned refuses the login in /var/lib/one/.one/one_auth"
    if filtered := _list_filtered(seen):
        listed = ", ".join(filtered)
        return f"it cannot call the API of {listed}, although oned can; check the firewall"
    return "its packet filter does not recognise this release's calls" if _is_blind(seen) else ""


def _list_filtered(seen: Observation) -> list[str]:
    unreachable = [peer for peer in seen.peers if peer.presence is Presence.UNREACHABLE]
    if seen.leads:
        return [peer.address for peer in unreachable if peer.unconfirmed_s < seen.quiet_s]
    is_following = seen.is_listening and seen.unheard_s < seen.quiet_s
    is_alone = len(unreachable) == len(seen.peers)
    return [peer.address for peer in unreachable] if is_following and is_alone else []


def _is_blind(seen: Observation) -> bool:
    """Whether the server follows a leader, although the filter has noted none of its calls."""
    is_unheard = seen.unheard_s >= _SURELY_HEARD_S + seen.node.election_s
    return seen.role is Role.FOLLOWER and is_unheard and not (seen.is_blocked or seen.is_rejecting)
