"""Changes of a stale database that keep OpenNebula from using anything twice. No I/O.

They are written before its servers start: afterwards, a user could be faster.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from onebaton.core.series.downgrade.rows import Pair, Ref, Row, put
from onebaton.upgrade.rollback import stale

#: Levels of a lock: the first blocks every action, the second only changes.
USE, MANAGE = 1, 2
#: The holder of an address on hold: the VM -1.
_ON_HOLD = 0x10_FFFF_FFFF
_PENDING, _HOLD = 1, 2
_COMMANDS = {"vm_pool": "onevm", "image_pool": "oneimage"}


@dataclass(slots=True)
class Usage:
    """What the hypervisors and datastores use in another way than the stale database says.

    :param locks: the level of the lock that each VM and image needs.
    :param macs: the MAC addresses of the leases that are in use, as numbers.
    """

    locks: dict[Ref, int] = field(default_factory=dict)
    macs: set[int] = field(default_factory=set)

    def add(self, others: Iterable["Usage"]) -> None:
        for other in others:
            self.macs |= other.macs
            for ref, level in other.locks.items():
                self.locks[ref] = min(level, self.locks.get(ref, level))


def find_usage(pair: Pair) -> Usage:
    """Find the locks and leases for an object whose resources differ between the databases."""
    _, old, new = pair
    if old is None:
        return Usage()
    if old.table == "network_pool" and new is not None:
        return Usage(
            macs={
                stale.read_mac(addresses.findtext("MAC")) + index
                for addresses in new.xml.iterfind("AR_POOL/AR")
                for index in stale.read_leases(addresses)
            }
        )
    if old.table not in _COMMANDS:
        return Usage()
    level = USE
    if old.table == "image_pool" and new is not None:
        before, after = ({*stale.list_resources(row)} for row in (old, new))
        # Any number of VMs may clone an image. It must only not be changed or deleted under them.
        if "persistent" not in after and all(r.startswith("used by") for r in before ^ after):
            level = MANAGE if after - before else 0
    return Usage({(old.table, int(old.id)): level} if level else {})


def lock(row: Row, level: int, now: float) -> str:
    """Lock a VM or an image in the name of oneadmin; returns a sentence for the report."""
    level = min(level, int(row.xml.findtext("LOCK/LOCKED") or level))
    # A pending VM is put on hold, because the scheduler would start it a second time.
    is_pending = row.table == "vm_pool" and row.text("state") == str(_PENDING)
    for column in filter(row.values.get, ("body", "short_body")):
        with row.edit(column) as root:
            for name, value in (("LOCKED", level), ("OWNER", 0), ("TIME", now), ("REQ_ID", -1)):
                put(root, f"LOCK/{name}", int(value))
            if is_pending:
                put(root, "STATE", _HOLD)
    if is_pending:
        row.values["state"] = b"%d" % _HOLD
        how = " and on hold"
    else:
        how = " against changes" if level == MANAGE else ""
    return f"{row} is locked{how}; once it is corrected: `{_COMMANDS[row.table]} unlock {row.id}`"


def hold_leases(row: Row, macs: Iterable[int]) -> str:
    """Put a network's free addresses among these on hold; returns a sentence if there are any."""
    held = []
    with row.edit() as network:
        for addresses in network.iterfind("AR_POOL/AR"):
            first, size = stale.read_mac(addresses.findtext("MAC")), addresses.findtext("SIZE")
            used = {mac - first for mac in macs if 0 <= mac - first < int(size or 0)}
            leases = stale.read_leases(addresses)
            if free := sorted(used - leases.keys()):
                entries = sorted({**leases, **dict.fromkeys(free, _ON_HOLD)}.items())
                put(addresses, "ALLOCATED", "".join(f" {at} {holder}" for at, holder in entries))
                held += [stale.name_lease(addresses, index) for index in free]
        if not held:
            return ""
        put(network, "USED_LEASES", int(network.findtext("USED_LEASES") or 0) + len(held))
    return (
        f"{row} has {', '.join(held)} on hold; once one is free: `onevnet release {row.id} ADDRESS`"
    )
