"""Decides what the supervisor does. ``decide`` is a pure function of one observation.

``raft_rules.py`` keeps the writes, ``role_rules.py`` keeps the virtual IP and the services on the
leader, and ``problems.py`` reports what hinders both. Whatever is unknown leads to no action.
"""

from collections.abc import Iterator

from onebaton.supervisor import actions, raft_rules, role_rules
from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import FRESH_S, Filter, Mode, Observation, Process, Role
from onebaton.supervisor.problems import report_problem

#: The drivers get this long to end after ``oned``.
REMAINS_S = 5.0
#: With less free space for the database, ``doctor`` warns.
ALARM_MIB = 1024


def decide(seen: Observation) -> list[Action]:
    """The actions, in their order."""
    node, is_member = seen.node, seen.is_member
    decided = [*_set_filter(seen), *raft_rules.hold_election(seen)]
    if is_member and node.process is Process.RUNNING and node.filter is not None:
        decided += raft_rules.tend_server(seen)
    if is_member:
        decided += role_rules.hide_disks(seen)
    if node.process is Process.AT_GATE:
        start = actions.Start(reason="it is asked to")
        decided.append(raft_rules.prepare_start(seen) if is_member else start)
    if is_member and node.process is Process.ENDED:
        # systemd would wait 90 s for a driver that hangs. With version 1 of control groups, it does
        # so in a container even if none is left.
        decided.append(actions.KillRemains(reason="oned has ended", after_s=REMAINS_S))
        decided.append(actions.Reload(reason="it has not noticed the end of oned", after_s=1.0))
    if is_member or node.mode is Mode.RETIRED:
        decided += role_rules.follow_role(seen)
    if node.has_failed_update:
        decided.append(actions.ReportFailedUpdate(reason="see the errors of DBM in oned.log"))
    if node.free_mib is not None and node.free_mib < ALARM_MIB:
        decided.append(actions.RaiseAlarm(reason="the database's file system is nearly full"))
    return [*decided, *report_problem(seen)]


def _set_filter(seen: Observation) -> Iterator[Action]:
    node = seen.node
    if node.filter is None:
        yield actions.LoadFilter(reason="it is missing")
        return
    if seen.is_member:
        wanted = raft_rules.choose_filter(seen, node.filter)
    elif node.mode is Mode.RETIRED and seen.leads:
        wanted = node.filter  # a planned step is about to kill it
    else:
        wanted = Filter()
    if wanted != node.filter:
        yield actions.SetFilter(wanted, reason="Raft's state has changed")
    if node.has_led and node.process is not Process.RUNNING:
        yield actions.EndProtection(reason="oned has ended")
    elif node.has_led and seen.role is Role.FOLLOWER:
        yield actions.EndProtection(reason="it has stepped down", after_s=seen.quiet_s)
    elif node.has_led and seen.role is Role.CANDIDATE and _is_status_after_votes(seen):
        yield actions.EndProtection(reason="its votes were too few")


def _is_status_after_votes(seen: Observation) -> bool:
    return all(peer.unconfirmed_s >= FRESH_S for peer in seen.peers)
