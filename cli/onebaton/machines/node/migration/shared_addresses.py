"""Finds the addresses that several VMs have. ``onedb fsck`` of 6.10 does not notice them."""

from collections.abc import Iterable, Iterator, Sequence

from onebaton.core.util.lists import grouped

#: The VMs of a virtual router share a NIC that has only a floating address.
_LEASED = "/VM/TEMPLATE/*[NETWORK_ID and MAC and not(FLOATING_ONLY = 'YES')]"
#: Each value lists the NICs in the same order, with spaces between them.
QUERY = (
    f'SELECT oid, name, EXTRACTVALUE(body, "{_LEASED}/NETWORK_ID"), '  # noqa: S608 - constants
    f'EXTRACTVALUE(body, "{_LEASED}/MAC"), EXTRACTVALUE(body, "{_LEASED}[IP]/MAC"), '
    f'EXTRACTVALUE(body, "{_LEASED}/IP") FROM vm_pool WHERE state <> 6 ORDER BY oid'
)


def describe_shared(rows: Iterable[Sequence[str]]) -> Iterator[str]:
    leases, addresses = [], dict[tuple[str, str], str]()
    for number, name, networks, macs, macs_with_ip, ips in rows:
        own = dict(zip(macs_with_ip.split(), ips.split(), strict=False))
        for lease in {*zip(networks.split(), macs.split(), strict=False)}:
            leases.append((lease, f"VM {number} ({name})"))
            addresses[lease] = own.get(lease[1], lease[1])
    for lease, vms in sorted(grouped(leases).items()):
        if len(vms) > 1:
            yield f"{' and '.join(vms)} have the address {addresses[lease]} of network {lease[0]}"
