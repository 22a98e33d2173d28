"""Finds a host's automatic maintenance that would stop nodes without regard to the quorum."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import call_each
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Requirement
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.podman.hosts.survey import target_of

#: Reboots at fixed times that are this far apart do not overlap.
APART_MINUTES = 30
_DAY_MINUTES = 24 * 60
_EXCEPTION = "$nrconf{override_rc}{qr(^onebaton-node-)} = 0;"


@dataclass(frozen=True, slots=True)
class Maintenance:
    """What a host does by itself after an update.

    :param rebooted_by: the program that reboots it; empty if none does.
    :param reboot_minute: the minute of the day, if the reboot has a fixed time.
    :param restarts_nodes: ``needrestart`` may restart its nodes' units.
    """

    rebooted_by: str = ""
    reboot_minute: int | None = None
    restarts_nodes: bool = False


def read_maintenance(ssh: Ssh, hosts: Iterable[str]) -> dict[str, Maintenance]:
    """Read the maintenance of the hosts that answer. Other checks report the rest."""
    script = shell.script("machines/platform/podman/hosts/maintenance.sh")

    def read(host: str) -> Maintenance:
        done = ssh.run(target_of(host), script, what="reading its settings for updates")
        return parse_maintenance(done.stdout)

    answers = call_each({host: partial(read, host) for host in hosts})
    return {host: found for host, found in answers.items() if isinstance(found, Maintenance)}


def parse_maintenance(output: str) -> Maintenance:
    values = shell.read_pairs(output)
    time = re.fullmatch(r"(\d\d?):(\d\d)", values.get("reboot_time", ""))
    minute = int(time[1]) * 60 + int(time[2]) if time else None
    return Maintenance(values.get("reboots", ""), minute, "restarts_nodes" in values)


def judge_maintenance(hosts: Mapping[str, Maintenance]) -> Iterator[Finding]:
    rebooting = {name: found for name, found in hosts.items() if found.rebooted_by}
    together = [
        f"{name} by {found.rebooted_by}"
        for name, found in rebooting.items()
        if any(_may_overlap(found, rebooting[other]) for other in rebooting if other != name)
    ]
    if together:
        yield Requirement.MAINTENANCE.unmet(
            "automatic-reboots",
            "several hosts may reboot at the same time after an update",
            ", ".join(together),
            "Turn the automatic reboots off (Unattended-Upgrade::Automatic-Reboot, or `reboot` in "
            "/etc/dnf/automatic.conf), and reboot one host at a time: docs/podman.md.",
            blocks=False,
        )
    if restarting := [name for name, found in hosts.items() if found.restarts_nodes]:
        yield Requirement.MAINTENANCE.unmet(
            "needrestart",
            "needrestart may restart the nodes after the update of a library",
            f"it has no exception for them on {', '.join(restarting)}",
            f"Run there: `echo '{_EXCEPTION}' > /etc/needrestart/conf.d/onebaton.conf`. The next "
            "rollout does that too.",
            blocks=False,
        )


def _may_overlap(one: Maintenance, other: Maintenance) -> bool:
    if one.reboot_minute is None or other.reboot_minute is None:
        return True
    apart = abs(one.reboot_minute - other.reboot_minute)
    return min(apart, _DAY_MINUTES - apart) < APART_MINUTES
