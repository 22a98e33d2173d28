"""The addresses of a single front-end without Raft, and what points at them."""

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface

from onebaton.core import shell
from onebaton.core.errors import RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference, read_references
from onebaton.machines.node.access.ssh import Ssh
from onebaton.upgrade.adoption.foreign import TIMEOUT_S, ForeignMachine


@dataclass(frozen=True, slots=True)
class Solo:
    """A front-end's own ``address``, and the virtual IP of the zone that is to replace it.

    :param has_vip: the machine has that address already; otherwise it is a proposal.
    """

    address: IPv4Address
    vip: IPv4Interface
    has_vip: bool
    references: tuple[Reference, ...] = ()


def choose_addresses(
    machine: ForeignMachine, reached: IPv4Interface, free: Sequence[IPv4Address]
) -> Solo:
    """The machine's first address in the subnet is its own. A later one is a virtual IP.

    :param reached: the address that the operator named. It counts as a virtual IP only then,
        because other additional addresses may belong to other services.
    """
    own = next((at for _, at in machine.addresses if at.ip in reached.network), reached)
    if own.ip != reached.ip:
        return Solo(own.ip, reached, has_vip=True)
    if not free:
        raise RefusedError(
            f"no address is free in {own.network}",
            resolution="The virtual IP and the new nodes need addresses in the front-end's subnet.",
        )
    return Solo(own.ip, IPv4Interface((free[0], own.network.prefixlen)), has_vip=False)


def survey_solo(
    ssh: Ssh,
    host: SshTarget,
    machine: ForeignMachine,
    reached: IPv4Interface,
    free: Sequence[IPv4Address],
) -> Solo:
    solo = choose_addresses(machine, reached, free)
    script = shell.script(
        "upgrade/adoption/references.sh",
        old_address=solo.address,
        port=machine.settings.get("PORT", "2633"),
    )
    done = ssh.run(host, script, timeout_s=TIMEOUT_S, what="searching for uses of its address")
    values = shell.read_pairs(done.stdout)
    references = tuple(read_references(values, str(solo.vip.ip)))
    return Solo(solo.address, solo.vip, solo.has_vip, references)
