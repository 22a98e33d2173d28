"""Finds what a leader that lacked a write has given out twice, and corrects its counts."""

import re
from collections.abc import Iterator, Sequence

from onebaton.context.context import Context
from onebaton.core.errors import StepFailedError
from onebaton.core.model.world import World
from onebaton.core.util.lists import name_some
from onebaton.machines.node.migration.repair import by_subject, subject_of
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.zone.divergence.model import COUNTS

NAMED = 10
_SAME_PORT = re.compile(r"VMs [\d, ]+ have the same VNC port")


def recount(context: Context, world: World, retry_command: str) -> Sequence[str]:
    """Let the release's fsck correct leases, VNC ports and quotas; returns notes.

    :raises StepFailedError: if two VMs have one address or port, or a count stays wrong.
    """
    host, repairer = leader_of(world).host, context.repairer
    context.reporter.progress(f"onedb fsck on {host.name}")
    findings = repairer.check(host)
    done: Sequence[str] = ()
    if rows := {row for row in by_subject(findings) if row.table in COUNTS}:
        repaired = repairer.repair(host, rows)
        done, findings = [*_of_counts(repaired.done)], repaired.left
    twice = [*repairer.list_shared_addresses(host), *filter(_SAME_PORT.match, findings)]
    if twice:
        raise StepFailedError(
            f"an address or a port was given out twice: {name_some(twice, 1)}",
            details=twice[1:NAMED],
            resolution="For an address, detach the NIC from one of the VMs (`onevm nic-detach`). "
            f"For a port, undeploy one of them. Then run: {retry_command}\nOnly after that, attach "
            "a new NIC or resume the VM.",
        )
    if left := [*_of_counts(findings)]:
        raise StepFailedError(
            "leases, ports or quotas could not be corrected",
            details=left[:NAMED],
            resolution="If users change these objects all the time, wait for a quieter moment. "
            f"Then run: {retry_command}",
        )
    return [f"corrected by onedb fsck: {name_some(done, NAMED)}"] if done else []


def _of_counts(findings: Sequence[str]) -> Iterator[str]:
    return (line for line in findings if (row := subject_of(line)) and row.table in COUNTS)
