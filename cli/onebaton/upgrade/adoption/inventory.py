"""The inventory of a zone: what its front-ends have and an image lacks, and each item's fate."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from onebaton.core.config.firewall import FIREWALL_ITEM
from onebaton.core.config.inventory import Fate
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.packages import is_removed
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import ConfigError
from onebaton.core.model.facts import Undecided, Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped, name_some
from onebaton.machines.definition.settings import list_items
from onebaton.machines.image import baked
from onebaton.machines.node.access.answers import query_each
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.files import File, read_files
from onebaton.machines.node_files.carried import debian_path, read_paths
from onebaton.machines.node_files.changes import has_digest
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.upgrade.adoption import database, debian, network
from onebaton.upgrade.adoption.files import Files
from onebaton.upgrade.adoption.firewall.translate import (
    find_firewall,
    is_firewall_tool,
    merge_firewalls,
)
from onebaton.upgrade.adoption.interpreters import find_mismatch, fit_to_system
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.needs import PASSWORD_ITEM, Forecast, Need, keep_needed, parse_needs
from onebaton.upgrade.adoption.scan import Scan, scan, scan_needs
from onebaton.upgrade.adoption.services import list_unit_files
from onebaton.upgrade.adoption.software import Software

#: How many items of a group a message names.
MAX_NAMED = 30


@dataclass(frozen=True, slots=True)
class Inventory:
    """The items of all servers, and the error for each machine that could not be read."""

    items: tuple[Item, ...]
    unread: Mapping[str, str]
    needs: tuple[Need, ...] = ()


def take(
    ssh: Ssh,
    hosts: Sequence[SshTarget],
    database: str = "opennebula",
    scanner: SecretScanner | None = None,
) -> Inventory:
    """Read all machines in parallel; changes nothing.

    :param scanner: searches the files that would be baked. It is needed before any is copied.
    """

    def read(host: SshTarget) -> tuple[list[Item], list[Need]]:
        machine = scan(ssh, host, database)
        if scanner is not None:
            machine = _mark_secrets(ssh, host, machine, scanner)
        items = [*find_items(machine)]
        if machine.is_own:
            return items, []
        kept = {item.id for item in items if item.fate != "dropped" or item.doubt or item.package}
        paths = (entry.path for entry in machine.entries if debian_path(entry.path) in kept)
        needs = [*parse_needs(host.name, scan_needs(ssh, host, paths, database), machine)]
        return [*keep_needed(items, needs)], needs

    answers = query_each(hosts, read)
    found = {name: answer for name, answer in answers.items() if not isinstance(answer, Unknown)}
    unread = {name: fail.reason for name, fail in answers.items() if isinstance(fail, Unknown)}
    needs = tuple(need for _, own in found.values() for need in own)
    return Inventory(compare({name: items for name, (items, _) in found.items()}), unread, needs)


def _mark_secrets(ssh: Ssh, host: SshTarget, machine: Scan, scanner: SecretScanner) -> Scan:
    """Search the files that would be baked. The machine itself has only looked for keywords."""
    paths = {item.id for item in find_items(machine) if item.is_kept_file and item.fate == "baked"}
    if not paths:
        return machine
    files = read_files(read_paths(ssh, [host], sorted(paths), paths.__contains__))
    paths -= {f"/{name}" for name, file in files.items() if not scanner.may_hold_secret(file.text)}
    found = ([entry.path] for entry in machine.entries if debian_path(entry.path) in paths)
    return replace(
        machine, records={**machine.records, "secret": [*machine.rows("secret"), *found]}
    )


def find_items(machine: Scan) -> Iterator[Item]:
    files = Files(machine)
    software = Software(machine, files.edited_packages)
    paths = {item.id: item for item in files.items(software)}
    firewall = find_firewall(machine) if machine.rows("filter") else None
    for item in (*software.items(paths), *paths.values()):
        is_replaced = firewall and firewall.fate == "declared" and is_firewall_tool(item.id)
        yield replace(item, fate="dropped", doubt="") if is_replaced else item
    yield from filter(None, [firewall])
    yield from network.find_items(machine)
    yield from database.find_items(machine)


def compare(servers: Mapping[str, Iterable[Item]]) -> tuple[Item, ...]:
    """Merge the items of all servers. An item that differs between them needs a decision."""
    found: defaultdict[str, dict[str, Item]] = defaultdict(dict)
    for server, items in servers.items():
        for item in items:
            found[item.id].setdefault(server, item)
    return tuple(_merge(found[key], len(servers)) for key in sorted(found))


def _merge(versions: Mapping[str, Item], count: int) -> Item:
    # A file is baked only if no server's version of it may hold a secret.
    safest = max(versions.values(), key=lambda version: version.fate != "baked")
    item = replace(safest, servers=(*versions,))
    if item.id == FIREWALL_ITEM:
        return replace(merge_firewalls([*versions.values()], count), servers=item.servers)
    if item.doubt or item.fate == "dropped":
        return item
    if len({version.value for version in versions.values()}) > 1:
        fate: Fate = "carried" if item.fate == "baked" else item.fate
        return replace(
            item, fate=fate, doubt="it differs between servers; new nodes get one version"
        )
    # More names or packages do no harm, and only the leader has some of the ports.
    if len(versions) < count and not item.id.startswith(("host:", "package:", "port:")):
        return replace(
            item, doubt=f"it is only on {', '.join(versions)}; all new nodes would get it"
        )
    return item


def fate_of(item: Item, config: ClusterConfig) -> Fate | None:
    fates = config.fates
    kind, _, name = item.id.partition(":")
    fate = fates.fate_of(item.id)
    if fate == "declared" and not fates.declarations[item.id] & {"", item.value}:
        return None
    if fate is not None:
        return fate
    if kind == "package" and name in (*config.image.packages, *fates.packages):
        return "baked"
    is_gone = kind == "package" and is_removed(name, config.image.version)
    is_gone |= bool(config.podman_hosts) and belongs_to_host(item)
    if is_gone or _fate_of_package(item, config) == "dropped":
        return "dropped"
    if kind == "unit" and _name_package(item) in fates.packages:
        return "baked"  # Debian enables a package's units
    return "declared" if _is_given_elsewhere(item, config) else None


def _name_package(item: Item) -> str:
    return item.package.removeprefix("package:").rpartition("/")[2]


def _fate_of_package(item: Item, config: ClusterConfig) -> Fate | None:
    """Debian's package may be baked in place of another distribution's."""
    if _name_package(item) in config.fates.baked_names("package"):
        return "baked"
    return config.fates.fate_of(item.package) if item.package else None


def list_edited_paths(inventory: Inventory, config: ClusterConfig) -> list[str]:
    """Files that an operator may have written, and has not decided to drop."""
    return [
        item.id
        for item in inventory.items
        if item.id.startswith("/") and (item.fate != "dropped" or item.doubt)
        if fate_of(item, config) not in ("dropped", "declared")
    ]


def belongs_to_host(item: Item) -> bool:
    """Whether an item is part of podman, which a front-end needs only to host nodes."""
    packages = (name for name in (item.id, item.package) if name.startswith("package:"))
    names = (name.removeprefix("package:").rpartition("/")[2] for name in packages)
    return debian.is_podman_file(item.id) or any(map(debian.is_podman_package, names))


def _is_given_elsewhere(item: Item, config: ClusterConfig) -> bool:
    """Whether a setting outside ``inventory`` provides an item."""
    kind, _, name = item.id.partition(":")
    platform = config.platform
    if item.id == PASSWORD_ITEM:
        return config.database.password is not None
    if item.id == FIREWALL_ITEM:
        # The rollout compares the effect of the baked tool.
        return any(is_firewall_tool(e) and e[0] != "/" for e in config.fates.baked)
    if kind == "nameserver":
        return name in map(str, config.network.nameservers)
    if kind == "interface":
        links = platform.interfaces if isinstance(platform, KvmConfig | PodmanConfig) else ()
        subnets = {str(address.network) for link in links for address in link.addresses.a}
        return item.value in subnets or name in {vip.interface for vip in config.zone.vips}
    if isinstance(platform, KvmConfig):
        return kind == "mount" and name in {share.path for share in platform.shares}
    volumes = platform.mounts if isinstance(platform, PodmanConfig) else ()
    return kind == "mount" and name in {volume.mount_point for volume in volumes}


def without_fate(inventory: Inventory, config: ClusterConfig) -> list[Item]:
    fates = [(i, fate_of(i, config)) for i in fit_to_system(inventory.items, config.distribution)]
    undecided = [_follow_package(item, config) for item, fate in fates if fate is None]
    items = (*undecided, *(replace(item, fate=fate) for item, fate in fates if fate))
    forecast = Forecast(
        {item.id: item for item in items},
        config.fates.fate_of,
        [name.removeprefix("mount:") for name in list_items(config) if name.startswith("mount:")],
        config.image.version,
    )
    unmet = forecast.list_unmet(need for need in inventory.needs if _is_in_copy(need, config))
    return [*undecided, *(item for item in unmet if fate_of(item, config) is None)]


def _is_in_copy(need: Need, config: ClusterConfig) -> bool:
    """The operator may have removed the reference from the copy of a baked file."""
    copy = baked.local_copy(config.fates, need.file)
    if config.fates.fate_of(need.file) != "baked" or not copy.is_file():
        return True
    is_implied = need.kind == "password" or "/." in need.name or need.name == "cron"
    return is_implied or need.name in re.sub(
        r"(^|\s)#(?!!).*", "", copy.read_text(errors="replace")
    )


def _follow_package(item: Item, config: ClusterConfig) -> Item:
    """A file that was to be dropped with its package, which the operator has baked instead."""
    is_follower = item.fate == "dropped" and item.id.startswith("/") and not item.doubt
    if is_follower and _fate_of_package(item, config) == "baked":
        doubt = f"it belongs to the baked package:{_name_package(item)}"
        return replace(item, fate="carried", doubt=doubt)
    return item


def review(inventory: Inventory, config: ClusterConfig) -> tuple[Undecided, ...]:
    """Items that new nodes would lack without a decision."""
    lacking = without_fate(inventory, config)
    dropped = {item.id for item in lacking if item.id.startswith("package:")}
    # The fate of a package decides that of its units and files.
    lacking = [item for item in lacking if item.package not in dropped]
    found = [
        Undecided(name, describe(items), servers_of(items), items[0].fate, hint=items[0].doubt)
        for name, items in by_name(lacking).items()
    ]
    found += [
        Undecided(name, "could not be inventoried", (name,), problem=why)
        for name, why in inventory.unread.items()
    ]
    checks = (_outdated_copies, _for_other_system, _units_without_files)
    return (*found, *(problem for check in checks for problem in check(inventory, config)))


def _units_without_files(inventory: Inventory, config: ClusterConfig) -> Iterator[Undecided]:
    items = {item.id: item for item in inventory.items}
    for unit in config.fates.baked_names("unit"):
        own, files = items.get(f"unit:{unit}"), filter(None, map(items.get, list_unit_files(unit)))
        dropped = [file.id for file in files if fate_of(file, config) == "dropped"]
        if own is not None and dropped and not own.package:
            problem = f"it is baked, but {dropped[0]} is dropped: put both into the same list"
            yield Undecided(own.id, own.what, own.servers, problem=problem)


def _for_other_system(inventory: Inventory, config: ClusterConfig) -> Iterator[Undecided]:
    """Files that were baked or carried before the operating system of new nodes was changed."""
    system = config.distribution
    unusable = (item for item in inventory.items if find_mismatch(item.id, system))
    kept = (item for item in unusable if fate_of(item, config) in ("baked", "carried"))
    for name, items in by_name(kept).items():
        remedy = "move it to inventory.dropped, and install it again with a script in image.scripts"
        problem = f"{find_mismatch(items[0].id, system)}: {remedy}"
        yield Undecided(name, items[0].what, servers_of(items), problem=problem)


def review_image(
    config: ClusterConfig, image: bytes | None, servers: tuple[str, ...]
) -> tuple[Undecided, ...]:
    """Report an image that was baked with a different ``inventory.baked``.

    :param image: the archive of its configuration files; ``None`` if there is none.
    """
    if image is None or not (config.fates.baked or config.fates.packages):
        return ()
    try:
        digest = hashlib.sha256(baked.pack(config.fates)).hexdigest()
    except ConfigError as error:
        problem = "; ".join(error.details)
    else:
        if read_files(image).get(baked.DIGEST_FILE, File(b"")).text.strip() == digest:
            return ()
        problem = "the image was baked with other items or files; run `onebaton bake`"
    return (Undecided("inventory.baked", "packages, units and files", servers, problem=problem),)


def _outdated_copies(inventory: Inventory, config: ClusterConfig) -> Iterator[Undecided]:
    """Baked files whose copy on this machine is missing, or differs from the servers' file."""
    for item in inventory.items:
        if item.id.startswith("/") and fate_of(item, config) == "baked":
            copy = baked.local_copy(config.fates, item.id)
            if not copy.is_file():
                yield Undecided(item.id, item.what, item.servers, problem=f"there is no {copy}")
            elif not has_digest(File(copy.read_bytes()), item.value):
                problem = f"{copy} has different content"
                yield Undecided(item.id, item.what, item.servers, problem=problem, is_lost=False)


def by_name(items: Iterable[Item]) -> dict[str, list[Item]]:
    """Group items by their entry in ``cluster.yaml``."""
    return grouped((item.name, item) for item in items)


def servers_of(items: Iterable[Item]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(server for item in items for server in item.servers))


def describe(items: Sequence[Item]) -> str:
    if len(items) == 1 and items[0].id == items[0].name:
        return items[0].what
    names = [item.id.rpartition("/")[2] for item in items if item.id != item.name]
    return f"{items[0].what}: {name_some(names, MAX_NAMED) or 'empty'}"
