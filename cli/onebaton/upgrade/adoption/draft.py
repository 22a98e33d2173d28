"""Drafts the ``cluster.yaml`` of an existing zone, marking guesses and listing losses."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from ipaddress import IPv4Interface
from pathlib import Path
from urllib.parse import urlsplit

from onebaton.core.config.packages import is_removed
from onebaton.core.config.podman import PRIVILEGED_PACKAGES, find_covered
from onebaton.core.config.schema import OnedConfig
from onebaton.core.config.starter import GENERATIONS, HYPERVISORS, PLATFORMS, interface_of
from onebaton.core.model.facts import VENDOR_HOOK, describe_bound
from onebaton.upgrade.adoption import proposal
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.foreign import ForeignMachine
from onebaton.upgrade.adoption.image import Target, draft_image
from onebaton.upgrade.adoption.interpreters import fit_to_system
from onebaton.upgrade.adoption.inventory import belongs_to_host
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.kvm import draft_kvm
from onebaton.upgrade.adoption.losses import list_losses
from onebaton.upgrade.adoption.needs import Forecast
from onebaton.upgrade.adoption.network import bound_directory, is_shared_mount
from onebaton.upgrade.adoption.podman import Hosting, draft_hosts
from onebaton.upgrade.adoption.ports import list_port_notes
from onebaton.upgrade.adoption.solo import Solo
from onebaton.upgrade.adoption.survey import ForeignZone, vips_of

#: The platform to suggest instead of ``kvm``, by the output of `systemd-detect-virt`. A virtual IP
#: cannot move from EC2 to a hypervisor.
_PLATFORMS: Mapping[str, str] = {
    "amazon": "aws",
    "podman": "podman",
    **dict.fromkeys(("docker", "lxc", "lxc-libvirt", "openvz", "systemd-nspawn"), "module"),
}
#: Reading more than this would add a second to the downtime.
LARGE_SQLITE_BYTES = 64 << 20


def describe(
    found: ForeignZone,
    platform: str,
    base: Path,
    target: Target | None = None,
    hosting: Hosting | None = None,
) -> Draft:
    """Draft the configuration; paths below ``base`` are written relative to it."""
    if hosting is not None:
        found = replace(found, solo_size=1)
    access, machine, zone = found.access, found.machine, found.zone
    servers = ", ".join(f"{server.name} ({server.address})" for server in zone.servers)
    leader = f"led by {found.leader.name}" if found.leader is not None else "without a leader"
    schema = found.facts.schema if found.facts is not None else None
    draft = Draft(
        f"the zone {zone.name} of {servers}, {leader}, with OpenNebula {machine.version} and "
        f"schema {schema or 'unknown'}, on {datetime.now(UTC):%Y-%m-%d}",
        {key: {} for key in ("zone", "image", "platform", "network", "ssh", "database", "oned")},
    )
    draft.settings["zone"] = _zone(draft, found, platform, base)
    draft.settings["platform"] = {"kind": platform, **PLATFORMS[platform]}
    target = target or Target()
    if target.login_file is not None:
        target = replace(target, login_file=Path(_path(target.login_file, base)))
    draft_image(draft, machine, target)
    if platform == "kvm":
        draft_kvm(draft, found)
    elif hosting is not None:
        draft_hosts(draft, hosting)
    else:
        draft.guess("platform", _reason(machine.virtualisation, platform))
    draft.settings["network"] = _network(draft, found, platform)
    draft.settings["ssh"] = {
        **({"user": access.ssh_user} if access.ssh_user != "root" else {}),
        **({"port": access.ssh_port} if access.ssh_port != 22 else {}),
        "key": _path(access.ssh_key, base),
    }
    names = {"name": ("DB_NAME", "opennebula"), "user": ("USER", "oneadmin")}
    for key, (attribute, default) in names.items():
        if (value := machine.settings.get(f"DB/{attribute}", default)) != default:
            draft.settings["database"][key] = value
    draft.settings["oned"] = dict(_raft(machine))
    broadcast_ms = draft.settings["oned"].get("broadcast_timeout_ms", 0)
    if isinstance(broadcast_ms, int) and broadcast_ms > 500:
        draft.settings["rollout"] = {"steered_election_timeout_ms": 2 * broadcast_ms}
    is_sqlite = machine.settings.get("DB/BACKEND", "sqlite").lower() == "sqlite"
    if is_sqlite and found.facts is not None and found.facts.database_bytes > LARGE_SQLITE_BYTES:
        draft.settings.setdefault("rollout", {})["track_changes"] = True
        draft.guess(
            "rollout.track_changes",
            "the database is large. This shortens the downtime by temporary triggers in the old "
            "front-end's database (docs/single.md). Remove it if that must only be read.",
        )
    draft.settings["hypervisors"], draft.remarks["hypervisors"] = {"upgrade": True}, HYPERVISORS
    draft.settings = {key: section for key, section in draft.settings.items() if section}
    draft.losses += list_losses(found)
    draft.notes += _notes(found)
    draft.notes += list_port_notes(found, draft.version)
    items = {item.id: item for item in _place_items(draft, found, platform)}
    mounts = [
        item.id.removeprefix("mount:") for item in filter(is_shared_mount, found.inventory.items)
    ]
    unmet = Forecast(items, lambda _item: None, mounts, draft.version).list_unmet(
        found.inventory.needs
    )
    draft.proposals = proposal.propose([*items.values(), *unmet])
    return draft


def _notes(found: ForeignZone) -> Iterator[str]:
    facts = found.facts
    for name, own in found.all_facts.items():
        if own.local_datastores:
            yield (
                f"the files in {own.local_places} on the disk of {name} will be copied to the next "
                "leader. Only shared storage keeps them if a node is lost (docs/failover.md)"
            )
    if facts is not None and facts.bound_objects:
        yield (
            f"{found.host.name} is a hypervisor too, and stays one with its VMs. The rollout gives "
            f"its address to {describe_bound(facts.bound_objects)} (docs/single.md)"
        )
    followers = {name: m for name, m in found.machines.items() if name != found.host.name}
    if logs := [f"{m.vm_logs} on {name}" for name, m in followers.items() if m.vm_logs]:
        yield (
            f"the followers' logs of VMs, /var/log/one/ID.log, stay there ({', '.join(logs)}): "
            "copy those that you need before you remove these machines"
        )
    for reference in found.references:
        remedy = reference.remedy or "The rollout moves it to the new nodes."
        yield f"points at {reference.target}: {reference.what}. {remedy}"


def _place_items(draft: Draft, found: ForeignZone, platform: str) -> Iterator[Item]:
    """The items for ``inventory``; some belong in other sections."""
    volumes, has_hosts = [], platform == "podman" and "hosts" in draft.settings["platform"]
    is_moved = platform == "aws" and found.machine.virtualisation != "amazon"
    for item in fit_to_system(found.inventory.items, draft.system):
        kind, _, name = item.id.partition(":")
        if platform == "podman" and kind == "mount" and (own := find_covered(name)):
            doubt = f"each node needs its own {own}: put only the datastores into platform.volumes"
            yield replace(item, fate="dropped", doubt=doubt)
        elif has_hosts and is_shared_mount(item):
            volumes.append(f"{name}:{name}")
        elif has_hosts and belongs_to_host(item):
            continue
        elif has_hosts and kind == "package" and name in PRIVILEGED_PACKAGES:
            yield replace(
                item, fate="dropped", doubt="it stays on the hosts: no container can use it"
            )
        elif has_hosts and item.package.removeprefix("package:") in PRIVILEGED_PACKAGES:
            yield replace(item, fate="dropped", doubt="")
        elif item.id == "package:lvm2" and found.san_datastores:
            yield replace(item, doubt="a datastore without BRIDGE_LIST needs it, and the SAN")
        elif platform == "podman" and (directory := bound_directory(item)):
            volumes.append(f"{directory}:{name}")
        elif is_moved and kind in ("nameserver", "route", "time-server") and not item.doubt:
            yield replace(item, doubt="it may not be reachable from AWS")
        elif kind == "package" and is_removed(name, draft.version):
            yield replace(item, fate="dropped", doubt="")
        elif kind != "package" or name not in found.machine.packages:  # else in image.packages
            yield item
    if volumes:
        draft.settings["platform"]["volumes"] = volumes
        place = "the hosts" if has_hosts else "this machine"
        draft.guess("platform.volumes", f"directories of {place} that the old servers share.")


def platform_of(machine: ForeignMachine) -> str:
    return _PLATFORMS.get(machine.virtualisation, "kvm")


def _reason(virtualisation: str, platform: str) -> str:
    seen = {"": "run on an unknown platform", "none": "run on bare metal"}.get(
        virtualisation, f"run on {virtualisation}"
    )
    todo = {
        "podman": "`podman` creates local containers, for tests.",
        "module": "`module` is a directory with your own Terraform module (docs/platforms.md).",
    }.get(platform, "All ids and addresses are examples: replace them.")
    return f"the old servers {seen}. {todo}"


def _path(path: Path, base: Path) -> str:
    absolute = path.absolute()
    return str(absolute.relative_to(base)) if absolute.is_relative_to(base) else str(absolute)


def _zone(draft: Draft, found: ForeignZone, platform: str, base: Path) -> dict[str, object]:
    access, machine = found.access, found.machine
    name = re.sub(r"[^a-z0-9]+", "-", found.zone.name.lower()).strip("-") or "cloud"
    name = (name if name[0].isalpha() else f"z{name}")[:40].strip("-")
    if name != found.zone.name:
        draft.guess(
            "zone.name",
            f"OpenNebula calls the zone {found.zone.name}. Node names derive from this setting "
            f"({name}-a1), which cannot be changed later.",
        )
    vips = vips_of(machine)
    if found.solo is not None:
        vips = [(interface_of(platform), found.solo.vip)]
    elif found.size != len(found.zone.servers):
        draft.guess("zone.size", "the zone has one server less, and needs an odd number.")
    at = urlsplit(access.endpoint).hostname
    # First the virtual IP from the command line, then those in the servers' subnet.
    vips.sort(key=lambda vip: (str(vip[1].ip) != at, vip[1].ip not in found.address.network))
    settings: dict[str, object] = {"name": name, "size": found.size}
    if found.zone.id:
        settings["id"] = found.zone.id
    settings |= draft_federation(draft, machine)
    port = int(machine.settings.get("PORT", "2633"))
    if port != 2633:
        settings["port"] = port
    if not vips:
        vips = [("eth0", IPv4Interface("192.0.2.100/24"))]
        draft.losses.append("a virtual IP: no Raft hook has one, and a rollout needs it")
    old, new = {interface for interface, _ in vips}, interface_of(platform)
    vips = [(new, address) for _, address in vips]
    if old != {new}:
        draft.guess(
            "zone.vip",
            f"new nodes have the interface {new}, the old servers {' and '.join(sorted(old))}.",
        )
    first, *more = ({"address": str(address), "interface": nic} for nic, address in vips)
    settings["vip"] = first
    if more:
        settings["more_vips"] = more
    if found.solo is not None:
        settings["single_server"] = str(found.solo.address)
        _describe_solo(draft, found.solo)
    monitored_at = machine.settings.get("NETWORK/MONITOR_ADDRESS", "auto")
    own = {str(address.ip) for _, address in machine.addresses} - {str(vip.ip) for _, vip in vips}
    if monitored_at not in ("auto", str(vips[0][1].ip), *own):
        settings["monitor_address"] = monitored_at
    hook = machine.hook("leader")
    options = hook.arguments[1 + 2 * len(hook.vips) :]
    # Without Raft no hook has ever run.
    if (
        found.solo is None
        and hook.command is not None
        and (hook.command, options) != (VENDOR_HOOK, ())
    ):
        settings["hook"] = [hook.command, *options]
        draft.guess(
            "zone.hook",
            "the old servers' own hook. It is carried over if it is below /var/lib/one/remotes; "
            "otherwise install it with image.scripts.",
        )
    credentials: dict[str, object] = {"password": {"file": _path(access.password_file, base)}}
    if access.user != "oneadmin":
        credentials = {"user": access.user, **credentials}
    settings["credentials"] = credentials
    return settings


def draft_federation(draft: Draft, machine: ForeignMachine) -> dict[str, object]:
    role = machine.settings.get("FEDERATION/MODE", "").lower()
    if role not in ("master", "slave"):
        return {}
    draft.notes.append(
        f"its role in a federation is {role}: all slaves are upgraded before the master, each "
        "with its own cluster.yaml (docs/federation.md)"
    )
    master = machine.settings.get("FEDERATION/MASTER_ONED", "")
    return {"federation": {"role": role, **({"master": master} if master else {})}}


def _describe_solo(draft: Draft, solo: Solo) -> None:
    draft.guess("zone.size", "one, three or five. Three servers on three hosts survive a failure.")
    if solo.has_vip:
        draft.notes.append(
            f"{solo.vip.ip} becomes the zone's virtual IP: remove it from the network settings of "
            "the old front-end, which must not take it again after a reboot"
        )
    else:
        draft.guess(
            "zone.vip",
            "nothing answers at this address now. The rollout's first step adds it to the old "
            "front-end, and the cut-over moves it.",
        )


def _network(draft: Draft, found: ForeignZone, platform: str) -> dict[str, object]:
    subnet = found.address.network
    free = [str(address) for address in found.free]
    others = "" if found.facts is None else ", and no hypervisor or virtual network has them"
    draft.guess(
        "network.generations",
        f"nothing answers at these addresses now{others}. Reserve them permanently, outside the "
        f"DHCP range. {GENERATIONS}",
    )
    own: dict[str, object] = {}
    gateway = found.machine.gateway
    if platform in ("kvm", "module") and gateway:
        own = {"gateway": gateway, "nameservers": list(found.machine.nameservers)}
    elif platform == "podman" and gateway not in ("", str(subnet.network_address + 1)):
        own = {"gateway": gateway}
    return {
        "subnet": str(subnet),
        **own,
        "generations": {"a": free[: found.size], "b": free[found.size : 2 * found.size]},
    }


def _raft(machine: ForeignMachine) -> Iterator[tuple[str, object]]:
    """The RAFT settings that are not defaults."""
    for name, setting in OnedConfig.model_fields.items():
        value = int(machine.settings.get(f"RAFT/{name.upper()}", setting.default))
        if value != setting.default:
            yield name, value
