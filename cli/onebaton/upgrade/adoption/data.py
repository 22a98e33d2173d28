"""Compares the databases of a zone that has no ``cluster.yaml`` yet."""

from dataclasses import replace

from onebaton.core.model.finding import Finding
from onebaton.core.ports import Reporter
from onebaton.machines.node.access.ssh import Ssh
from onebaton.upgrade.adoption.survey import ZoneMachines
from onebaton.zone.divergence.adapter import SshDatabases
from onebaton.zone.divergence.check import DivergenceCheck
from onebaton.zone.divergence.findings import describe_data

_REMEDY = "After `onebaton adopt`, run `onebaton recover`: it makes the servers equal."


def compare_servers(ssh: Ssh, found: ZoneMachines, reporter: Reporter) -> list[Finding]:
    """List the servers that lack a write, or may lack one."""
    if len(found.zone.servers) == 1:
        return []
    databases = SshDatabases(ssh, found.machine.settings.get("DB/DB_NAME", "opennebula"))
    hosts, servers = found.hosts, found.zone.servers
    result = DivergenceCheck(databases, reporter).examine_hosts(hosts, len(servers), hosts)
    result = replace(result, unsure={**found.unread, **result.unsure})
    return [
        replace(finding, remedy=_REMEDY) if finding.id == "diverged" else finding
        for server in servers
        for finding in describe_data(server.name, result.conclude(server.name))
    ]
