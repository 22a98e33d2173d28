"""Drafts the section ``platform`` for nodes on the zone's own hypervisors."""

from collections import Counter
from collections.abc import Iterable, Mapping
from math import ceil

from onebaton.core.config.kvm import IMAGES
from onebaton.core.model.facts import Unknown
from onebaton.core.util.plural import plural
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.foreign import Size
from onebaton.upgrade.adoption.hypervisors import Attachment, Candidate
from onebaton.upgrade.adoption.survey import ForeignZone

#: The least and the most that is drafted: an old server may be a whole physical machine.
VCPUS, MEMORY_MIB, DISK_GIB = (2, 16), (2048, 32768), (20, 100)


def draft_kvm(draft: Draft, found: ForeignZone) -> None:
    """Replace the example settings by what the hypervisors and the old servers have."""
    settings = draft.settings["platform"]
    hosts = _choose_hosts(found.hypervisors, found.size)
    if hosts:
        _draft_hosts(draft, found, hosts)
        _draft_bridge(draft, found, hosts)
    else:
        unread = (
            f"{n}: {a.reason}" for n, a in found.hypervisors.items() if isinstance(a, Unknown)
        )
        reason = next(unread, "the zone has no KVM host that is on")
        draft.guess("platform.hosts", f"hosts and bridge are examples, because {reason}.")
    interface = next((name for name, at in found.machine.addresses if at == found.address), "")
    if (mtu := found.machine.mtus.get(interface, 1500)) != 1500:
        settings["mtu"] = mtu
    has_pool = bool(hosts) and all(host.has_default_pool for host in hosts.values())
    settings["pool"] = "default" if has_pool else IMAGES
    _draft_size(draft, [machine.size for machine in found.machines.values()])
    if not all(host.has_kvm for host in hosts.values()):
        settings["emulated"] = True
        draft.guess("platform.emulated", "the hypervisors have no KVM. This is only for tests.")


def _choose_hosts(answers: Mapping[str, Candidate | Unknown], count: int) -> dict[str, Candidate]:
    """Hosts that are alike, with the most available memory. KVM and a bridge come first."""
    usable = {name: host for name, host in answers.items() if isinstance(host, Candidate)}
    kinds = Counter((host.has_kvm, host.attachment) for host in usable.values())

    def rank(kind: tuple[bool, Attachment]) -> tuple[bool, bool, int]:
        return kind[0], kind[1].is_bridge, kinds[kind]

    best = max(kinds, key=rank, default=None)
    alike = [name for name, host in usable.items() if (host.has_kvm, host.attachment) == best]
    alike.sort(key=lambda name: usable[name].available_mib, reverse=True)
    return {name: usable[name] for name in sorted(alike[:count])}


def _draft_hosts(draft: Draft, found: ForeignZone, hosts: Mapping[str, Candidate]) -> None:
    # This machine may not know the names that only the front-ends' /etc/hosts has.
    local = {"localhost", *(item.id.removeprefix("host:") for item in found.inventory.items)}
    reached = (
        host.address if name in local and host.address else name for name, host in hosts.items()
    )
    own = str(found.address.ip)
    places = (own if place == "::1" or place.startswith("127.") else place for place in reached)
    draft.settings["platform"]["hosts"] = [
        f"qemu+ssh://root@{f'[{place}]' if ':' in place else place}/system" for place in places
    ]
    draft.guess(
        "platform.hosts",
        f"new nodes are virtual machines on {', '.join(hosts)}, of the zone's hypervisors. "
        "`ssh root@HOST` must work from this machine without a question. Reserve the nodes' memory "
        "in OpenNebula: `onebaton doctor` says how much.",
    )


def _draft_bridge(draft: Draft, found: ForeignZone, hosts: Mapping[str, Candidate]) -> None:
    settings, attachment = draft.settings["platform"], next(iter(hosts.values())).attachment
    if attachment.is_bridge:
        settings["bridge"] = attachment.device
        if attachment.kind == "openvswitch":
            settings["openvswitch"] = True
        if attachment.vlan:
            settings["vlan"] = attachment.vlan
        return
    subnet = found.address.network
    seen = f"on {attachment.device}, which is no bridge" if attachment.device else "nowhere"
    draft.guess(
        "platform.bridge",
        f"an example. Name a bridge of the hosts that carries {subnet}; they have an address of "
        f"that subnet {seen}.",
    )


def _draft_size(draft: Draft, sizes: Iterable[Size]) -> None:
    old = Size(*map(max, zip(*sizes, strict=True)))
    # The kernel keeps some memory for itself, which the machine does not report.
    memory_mib = ceil(old.memory_mib / 1024) * 1024
    draft.settings["platform"] |= {
        "vcpus": _clamp(old.processors, VCPUS),
        "memory_mib": _clamp(memory_mib, MEMORY_MIB),
        # A cut-over keeps several copies of the database.
        "disk_gib": max(_clamp(old.disk_gib, DISK_GIB), min(old.disk_gib, 3 * old.used_gib)),
    }
    draft.guess(
        "platform.vcpus",
        f"the size of a node. The old servers have {plural(old.processors, 'processor')}, "
        f"{memory_mib} MiB of memory, and use {old.used_gib} of {old.disk_gib} GiB of disk.",
    )


def _clamp(value: int, limits: tuple[int, int]) -> int:
    return max(limits[0], min(value, limits[1]))
