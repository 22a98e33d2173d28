"""Proves that another machine reaches a new MAC address on a podman host."""

import contextlib
import re
import socket
from collections.abc import Callable, Iterator
from functools import partial
from ipaddress import IPv4Network

from onebaton.core.concurrency.parallel import has_ended, in_background
from onebaton.core.config.schema import UplinkConfig
from onebaton.core.errors import RefusedError
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Requirement
from onebaton.machines.node.access.reachability import (
    REFUSED,
    find_reachable,
    is_own_address,
    knock,
)
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S, Ssh
from onebaton.machines.platform.podman.hosts.machine import HostedMachine
from onebaton.machines.platform.podman.hosts.survey import target_of

WAIT_S = 10
SSH_PORT = 22
#: Includes the forward delay of a bridge, and other probes of the same host.
TIMEOUT_S = 180.0

_network = Requirement.NETWORK.unmet


def probe_address(ssh: Ssh, host: str, machine: HostedMachine, port: int) -> Iterator[Finding]:
    """Give the host the node's address for some seconds, and connect to a port there."""
    address = machine.spec.address
    witness, connect = _choose_witness(ssh, host, machine, port)
    script, is_answered = machine.probe_script(WAIT_S if witness else 0, (SSH_PORT, port)), False
    run = partial(ssh.run, target_of(host), script, timeout_s=TIMEOUT_S, what=f"probing {address}")
    with in_background(run) as running:
        while not has_ended(running, timeout_s=0.3):
            is_answered |= connect()
    output = running.result().stdout
    result, _, holder = output.strip().rpartition("\n")[2].partition(" ")
    if blocked := re.findall(r"^blocked (\d+)$", output, re.MULTILINE):
        yield _network(
            "host-filtered",
            f"the firewall of {host} blocks its node {machine.spec.name}",
            f"{address} gets no connection to port {' and '.join(blocked)} of the host",
            f"Allow the nodes' addresses on any interface, e.g. with `ufw allow from {address}`: "
            "with macvlan, they arrive on vethob… A node needs ssh to a host that is a hypervisor, "
            "and in a roll the API of an old server.",
            blocks=machine.facts.is_hypervisor and str(SSH_PORT) in blocked,
        )
    if result == "taken" or any(str(own.ip) == address for own in machine.facts.addresses):
        yield _network(
            "address-in-use",
            f"the address {address} of node {machine.spec.name} is in use",
            f"{holder or host} has it",
            "Switch that machine off, or change network.generations.",
        )
    elif not witness:
        yield _network(
            "mac-unprobed",
            f"it is unknown whether other machines reach a new MAC address on {host}",
            "onebaton runs on the only host",
            "Run `onebaton doctor` on another machine.",
            blocks=False,
        )
    elif result != "reached" or not is_answered:
        yield _network(
            "mac-filtered",
            f"a new MAC address on {host} is not reachable",
            f"{witness} got no answer from {address}, port {port}",
            "Allow further MAC addresses on the host's switch port: on VMware by MAC learning and "
            "forged transmits, on Proxmox by turning the MAC filter off. Check firewalls too, also "
            "the host's FORWARD chain for a bridge. In a public cloud, use another platform.",
        )


def require_route(router: UplinkConfig, subnet: IPv4Network, node: tuple[str, int]) -> None:
    """A clone's node answers this machine, if only with a refusal."""
    try:
        with contextlib.suppress(ConnectionRefusedError):
            socket.create_connection(node, timeout=WAIT_S).close()
    except OSError as error:
        raise RefusedError(
            f"this machine does not reach the clone at {node[0]}: {error.strerror or error}",
            resolution=f"Add its route, here or on your gateway: `ip route add {subnet} via "
            f"{router.address}`. Then run the same command again. If clones.router.clients lacks "
            "this machine, add it, and run `onebaton clone refresh`.",
        ) from None


def _choose_witness(
    ssh: Ssh, host: str, machine: HostedMachine, port: int
) -> tuple[str, Callable[[], bool]]:
    """A machine other than the host, and its attempt to connect; no name if there is none."""
    place = machine.spec.address, port
    if not all(is_own_address(str(address.ip)) for address in machine.facts.addresses):
        return "this machine", lambda: knock(place, 0.7) == REFUSED
    other = next((name for name in machine.settings.hosts if name != host), "")
    ask = partial(find_reachable, ssh, target_of(other), [place], connect_timeout_s=1)
    return other, lambda: bool(other and ask(timeout_s=SHORT_TIMEOUT_S))
