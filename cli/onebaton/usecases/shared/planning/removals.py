"""What a rollout takes from the front-ends because the repository has removed it."""

import posixpath
import re
from collections.abc import Collection, Iterable, Iterator, Sequence

from onebaton.checks.cloud.removed import Departure, Origins, Removal, list_departures
from onebaton.context.context import Context
from onebaton.core.config.firewall import FIREWALL_ITEM
from onebaton.core.config.inventory import is_below
from onebaton.core.model.finding import Finding
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node
from onebaton.core.model.zone import GRPC_PORT
from onebaton.machines.definition.records import find_record
from onebaton.machines.definition.settings import list_items
from onebaton.machines.image import baked
from onebaton.upgrade.adoption.firewall.translate import is_firewall_tool
from onebaton.upgrade.rollout.situation import Situation
from onebaton.usecases.shared.planning.foreseen import refuse_required
from onebaton.usecases.shared.target.overlay import read_image_files

_BAKED, _PACKAGES = "inventory.baked: ", "image.packages: "
_FILE = re.compile(rf"{_BAKED}(/.*) \(\d+, (\w+)\)")


def find_departures(context: Context, situation: Situation) -> tuple[Departure, ...]:
    """What goes on purpose. Nothing does from an adopted machine, which no commit describes.

    :raises RefusedError: if the repository or the cloud still needs something that goes.
    """
    leader, config = situation.leader, context.config
    if leader is None or leader.node is None or not situation.old_leads or config.clone is not None:
        return ()
    removal = _compare(context, leader.node, situation.desired.image)
    origins = context.cloud.read_origins(leader.host, removal) if removal else Origins()
    found = list_departures(removal, origins, kept=(config.zone.port, GRPC_PORT))
    declared = {f"port:{port}" for port in config.fates.declared.ports}
    refusals = [_still_declared(one) for one in found if one.is_certain and one.item in declared]
    refusals += _find_orphaned_hooks(context, situation, removal)
    refuse_required(context, (*refusals, *_find_unmounted_datastores(context, leader.node)))
    if _loses_firewall(context, leader.node, removal):
        found.append(Departure(FIREWALL_ITEM, "its entries in the inventory", is_certain=True))
    return tuple(one for one in found if one.item not in declared)


def list_unbaked_items(context: Context, nodes: Iterable[Node], image: Image) -> Collection[str]:
    """The packages, units and users that were baked for these nodes, and are not for the image."""
    digests = {node.spec.image_digest for node in nodes}
    lines = (line for digest in digests for line in _list_removed(context, digest, image))
    return {item for item in _select(lines, _BAKED) if not item.startswith("/")}


def _list_removed(context: Context, digest: str, image: Image) -> list[str]:
    catalogue = context.catalogue
    former = catalogue.by_digest(digest) if digest != image.digest else None
    wanted = catalogue.inputs(image) if former is not None else ()
    return sorted({*catalogue.inputs(former)} - {*wanted}) if former and wanted else []


def _select(lines: Iterable[str], prefix: str) -> frozenset[str]:
    return frozenset(line.removeprefix(prefix) for line in lines if line.startswith(prefix))


def _compare(context: Context, node: Node, image: Image) -> Removal:
    catalogue, definitions = context.catalogue, context.definitions
    lines = _list_removed(context, node.spec.image_digest, image)
    absent, disabled = frozenset[str](), frozenset[str]()
    if (former := catalogue.by_digest(node.spec.image_digest)) and catalogue.inputs(former):
        packages = catalogue.packages(image)
        absent = frozenset(catalogue.packages(former).keys() - packages.keys() if packages else ())
        added = {*catalogue.inputs(image)} - {*catalogue.inputs(former)}
        disabled = _select(added, f"{_BAKED}disabled:")
    files = {match[1]: match[2] for match in map(_FILE.fullmatch, lines) if match}
    texts = _read_baked(context, files)
    wanted = definitions.wanted.overlay
    known = (_BAKED, _PACKAGES, context.config.base_setting[0])
    return Removal(
        named=_select(lines, _PACKAGES) | _select(lines, f"{_BAKED}package:"),
        absent=absent,
        units=_select(lines, f"{_BAKED}unit:") | disabled,
        files={path: (digest, texts.get(path, "")) for path, digest in files.items()},
        settings={
            f"/{name}": (entry.text, wanted[name].text if name in wanted else "")
            for name, entry in (definitions.find_overlay(node.host) or {}).items()
            if entry != wanted.get(name)
        },
        programs=tuple(line.rsplit(" (", 1)[0] for line in lines if not line.startswith(known)),
    )


def _read_baked(context: Context, paths: Collection[str]) -> dict[str, str]:
    files = baked.read_files(context.config.fates) if paths else ()
    return {path: content.decode(errors="replace") for path, content, _ in files if path in paths}


def _loses_firewall(context: Context, node: Node, removal: Removal) -> bool:
    fates, record = context.config.fates, find_record(context.definitions.load(), node)
    packages = (f"package:{name}" for name in removal.named & removal.absent)
    had = (record is not None and FIREWALL_ITEM in record.items) or any(
        map(is_firewall_tool, packages)
    )
    return had and not fates.declared.firewall and not any(map(is_firewall_tool, fates.baked))


def _still_declared(departure: Departure) -> Finding:
    return Finding(
        "declared-port-goes",
        f"{departure}, but inventory.declared.ports has it",
        "the rollout would fail its check of that port",
        "Remove the port from inventory.declared.ports, or keep its package. If another service "
        f"of the new image takes the port: --accept-loss {departure.item}",
        loss=departure.item,
    )


def _find_unmounted_datastores(context: Context, node: Node) -> Iterator[Finding]:
    """A datastore is an object of the database, which a commit cannot remove with its storage."""
    record, wanted = find_record(context.definitions.load(), node), list_items(context.config)
    if record is None or {*record.items} <= {*wanted}:
        return
    had, has = _select(record.items, "mount:"), _select(wanted, "mount:")
    links = {link.path: link.target for link in context.config.fates.declared.links}
    for number, (path, now) in context.cloud.locate_images(node.host).items():
        if link := _find_parent(path, links):
            then = posixpath.join(posixpath.dirname(link), links[link] + path.removeprefix(link))
        else:
            then = path if _find_parent(path, record.items) else now
        if _find_parent(now, had) and not _find_parent(posixpath.normpath(then), has):
            yield Finding(
                "datastore-without-storage",
                f"datastore {number} has images in {now}",
                "the repository has removed its mount or its link, so new nodes would lack them",
                "Keep both, or delete the images first. To go on without them: "
                f"--accept-loss datastore:{number}",
                loss=f"datastore:{number}",
            )


def _find_parent(path: str, directories: Iterable[str]) -> str | None:
    return next((one for one in directories if is_below(path, one)), None)


def _find_orphaned_hooks(
    context: Context, situation: Situation, removal: Removal
) -> Sequence[Finding]:
    """A hook is an object of the database, which a commit cannot remove with its script."""
    changed = (*removal.files.items(), *removal.settings.items())
    paths = {path for path, (_, text) in changed if not text}
    paths = {path for path in paths if context.config.fates.fate_of(path) != "carried"}
    if not paths or situation.leader is None:
        return ()
    hooks = context.cloud.list_hooks(situation.leader.host)
    used = {name: path for name, path in hooks.items() if path in paths}
    shipped = read_image_files(context, situation.desired.image) if used else {}
    return [
        Finding(
            "hook-without-script",
            f"the hook {name} runs {path}, which the repository has removed",
            "it would fail on the new nodes",
            f"Delete the hook (`onehook delete`), or keep it broken: --accept-loss hook:{name}",
            loss=f"hook:{name}",
        )
        for name, path in used.items()
        if path.removeprefix("/") not in shipped
    ]
