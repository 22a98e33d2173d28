"""Keeps the vendor's Prometheus stack pointed at the servers that the zone has now."""

from collections.abc import Iterator

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.machines.node.access.ssh import Ssh

PACKAGE = "opennebula-prometheus"
TIMEOUT_S = 120.0


def update_targets(ssh: Ssh, world: World) -> Iterator[str]:
    """Yields a warning for each server on which that fails. Foreign machines are left alone."""
    hosts = [member.host for member in world.members if member.node is not None]

    def update(host: SshTarget) -> None:
        peers = " ".join(other.address for other in hosts if other != host)
        script = shell.script("checks/cloud/prometheus.sh", zone_id=world.zone.id, peers=peers)
        ssh.run(host, script, timeout_s=TIMEOUT_S, what="updating the targets of Prometheus")

    for host, answer in on_each(hosts, update).items():
        if isinstance(answer, OnebatonError):
            yield (
                f"Prometheus on {host.name} may still scrape the old front-ends "
                f"({answer.message}): `onebaton verify` tries again"
            )
