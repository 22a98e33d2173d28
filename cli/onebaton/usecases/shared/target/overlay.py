"""Compares ``configuration.directory`` with the servers' files, and fetches their edits into it."""

from collections.abc import Sequence
from pathlib import Path

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.config.overlay import DEFAULT_DIRECTORY, OverlayConfig
from onebaton.core.errors import OnebatonError
from onebaton.core.model.finding import Finding
from onebaton.core.model.image import Image
from onebaton.core.model.world import Member, World
from onebaton.machines.node.files import Files, read_files
from onebaton.machines.node_files.hardware import declare_hardware
from onebaton.machines.node_files.overlay import directory
from onebaton.machines.node_files.overlay.fetch import (
    ServerFiles,
    advise_review,
    fetch_edits,
    list_fetched_scripts,
)
from onebaton.machines.node_files.overlay.merge import Merge
from onebaton.machines.node_files.overlay.model import Overlay
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner


def has_overlay(context: Context) -> bool:
    """Whether the repository has changes, or a node has those of an earlier commit."""
    is_named = context.config.configuration is not None
    return is_named or any(record.overlay for record in context.definitions.load())


def read_servers(context: Context, world: World) -> list[ServerFiles]:
    """The leader first. A server that cannot be read is left out, with a warning."""
    members = {member.host: member for member in world.leader_first if member.facts is not None}
    found = []
    for host, edited in on_each([*members], context.inspector.read_edited).items():
        if isinstance(edited, OnebatonError):
            context.reporter.warn(f"the files of {host.name} were not compared: {edited.message}")
        else:
            found.append(ServerFiles(host.name, edited, read_own_image(context, members[host])))
    return found


def read_own_image(context: Context, member: Member) -> Files:
    image = context.catalogue.by_digest(member.node.spec.image_digest) if member.node else None
    return read_image_files(context, image) if image is not None else {}


def read_image_files(context: Context, image: Image) -> Files:
    archive = context.catalogue.configuration(image)
    return read_files(archive) if archive else {}


def check_against_image(context: Context, image: Image) -> None:
    """Raises ConfigError with file and line."""
    if (settings := context.config.configuration) is not None:
        overlay = context.definitions.wanted.overlay
        directory.check_overlay(settings, overlay, read_image_files(context, image))


def check_against_servers(
    context: Context, world: World, image: Image
) -> tuple[list[Finding], list[str]]:
    """Return the conflicts with the servers' edits, and warnings of misspelt names."""
    fresh, servers = read_image_files(context, image), read_servers(context, world)
    overlay = context.definitions.wanted.overlay
    accepted, is_clone = context.accepted.items, context.config.clone is not None
    conflicts: list[Finding] = []
    for server in servers if fresh else ():
        merge = Merge(overlay, server.name, server.edited, fresh, accepted, is_clone)
        conflicts += merge.find_conflicts()
    edited = servers[0].edited if servers else None
    return conflicts, [*directory.list_unknown_settings(overlay, fresh, edited)]


def add_edits(
    context: Context, overlay: Overlay, servers: Sequence[ServerFiles], scanner: SecretScanner
) -> tuple[Overlay, list[str]]:
    """A file that the inventory names is left to it."""
    names = {name for server in servers for name in server.edited.present}
    return fetch_edits(
        overlay, servers, scanner, [n for n in names if context.config.fates.fate_of(f"/{n}")]
    )


def fetch_overlay(context: Context, world: World, scanner: SecretScanner) -> None:
    default = context.options.config.absolute().with_name(DEFAULT_DIRECTORY)
    settings = context.config.configuration or OverlayConfig(directory=str(default))
    place = Path(settings.directory)
    before = directory.read_overlay(settings) if place.exists() else {}
    servers = read_servers(context, world)
    after, warnings = add_edits(context, before, servers, scanner)
    for server in servers[:1]:
        after = declare_hardware(after, server.edited, context.config.image.version)
    for path in directory.write_overlay(place, before, after):
        context.reporter.note(f"{'wrote' if path.exists() else 'removed'} {path}")
    for advice in advise_review(place / name for name in list_fetched_scripts(before, after)):
        context.reporter.note(advice)
    for name, entry in after.items():
        if scanner.holds_own_secret(entry.text):
            warnings.append(f"{place / name} holds a secret of the zone: see docs/configuration.md")
    for warning in warnings:
        context.reporter.warn(warning)
