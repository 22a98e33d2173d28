"""Applies ``inventory.declared.firewall`` to a node."""

from collections.abc import Sequence
from ipaddress import ip_address

from onebaton.core import shell
from onebaton.core.config.firewall import Allowance
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import ConfigError
from onebaton.core.model.node import SshTarget
from onebaton.core.templates import render_template
from onebaton.machines.node.access.ssh import Ssh


def apply_firewall(ssh: Ssh, target: SshTarget, config: ClusterConfig) -> None:
    """The zone's nodes always reach each other. A clone has a fence instead."""
    rules = [*map(Allowance.parse, config.fates.declared.firewall)]
    if not rules or config.clone is not None:
        return
    rules += config.monitoring.allowances if config.monitoring else []
    nodes = [*config.network.places, *(vip.address for vip in config.zone.vips)]
    _require_ssh(ssh, target, rules, config.ssh.port)
    text = render_template("firewall.nft.j2", {"nodes": sorted({*nodes}), "rules": rules})
    ssh.run(
        target,
        shell.script("machines/node_files/firewall.sh"),
        stdin=text,
        what="setting the firewall",
    )


def _require_ssh(ssh: Ssh, target: SshTarget, rules: Sequence[Allowance], port: int) -> None:
    shown = ssh.run(target, 'echo "client=${SSH_CLIENT-}"', what="reading this machine's address")
    # sudo removes the variable.
    client = shell.read_pairs(shown.stdout)["client"].partition(" ")[0]
    sources = (r.source for r in rules if r.protocol == "all" or r.names_tcp_port(port))
    if not any(not client or ip_address(client) in source for source in sources):
        entry = f"{port}/tcp from {client}" if client else f"{port}/tcp"
        raise ConfigError(
            f"inventory.declared.firewall would lock onebaton out of {target.name}",
            resolution=f'Add "{entry}", then run the same command again.',
        )
