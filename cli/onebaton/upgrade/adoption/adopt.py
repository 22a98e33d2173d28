"""Adopts a zone: reads it, then writes its ``cluster.yaml`` and the files that it names."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.config.overlay import DEFAULT_DIRECTORY, OverlayConfig
from onebaton.core.config.schema import SshConfig
from onebaton.core.config.starter import write_module, write_new
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import OnebatonError, RefusedError, UsageError
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.series.catalogue import series_of
from onebaton.core.series.versions import version_key
from onebaton.core.state.secrets import resolve
from onebaton.core.util.plural import plural
from onebaton.machines.node.access.names import ServerNames
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node_files.edits import read_edits
from onebaton.machines.node_files.hardware import declare_hardware
from onebaton.machines.node_files.overlay.directory import read_overlay, write_overlay
from onebaton.machines.node_files.overlay.fetch import (
    ServerFiles,
    advise_review,
    fetch_edits,
    list_fetched_scripts,
)
from onebaton.machines.oned.api import OneZone, session_of
from onebaton.machines.oned.datastores import read_container_obstacles
from onebaton.upgrade.adoption.data import compare_servers
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.draft import describe, platform_of
from onebaton.upgrade.adoption.foreign import read_key
from onebaton.upgrade.adoption.hypervisors import ask_hypervisors, examine_hypervisors
from onebaton.upgrade.adoption.image import find_target, read_login
from onebaton.upgrade.adoption.podman import examine_front_ends, explain
from onebaton.upgrade.adoption.proposal import fetch_baked
from onebaton.upgrade.adoption.survey import Access, ForeignZone, open_scanner, survey_zone, vips_of


@dataclass(frozen=True, slots=True)
class Adopted:
    """The files written. ``baked`` has the paths that were copied into ``directory``.

    :param software: what ``checks/cloud/host_software.sh`` has answered on each hypervisor.
    :param unequal: the servers that lack a write, or may lack one.
    """

    draft: Draft
    module: Path | None
    directory: Path
    baked: list[str]
    needs_rehearsal: bool
    software: Mapping[str, tuple[int, str]]
    unequal: Sequence[Finding] = ()


def adopt_zone(
    access: Access,
    out: Path,
    platform: str | None,
    version: str | None,
    reporter: Reporter,
    *,
    force: bool,
    login_file: Path | None,
) -> Adopted:
    """Write the ``cluster.yaml`` of an existing zone.

    Nothing lasting is changed in the zone or on its machines.
    """
    base = out.absolute().parent
    directory = out.with_name(InventoryConfig().directory)
    source = SecretSource(file=access.password_file)
    password = resolve(source, key="--password-file", reporter=reporter, user=access.user)
    login = read_login(login_file, reporter)
    session = session_of(access.user, password)
    settings = SshConfig(user=access.ssh_user, port=access.ssh_port, key=access.ssh_key)
    names = ServerNames(settings, urlsplit(access.endpoint).hostname or "")
    known_hosts = base / ".onebaton" / "known_hosts"
    with Ssh(settings, known_hosts=known_hosts, host_key=str, resolve=names.resolve) as ssh:
        zone_id = OneZone(session).settings(access.endpoint).zone_id
        open_api = partial(OneZone, session, zone_id=zone_id, resolve=names.resolve)
        found = survey_zone(access, open_api(), ssh, reporter, password)
        installed = found.machine.version
        reporter.progress("looking for the release")
        target = find_target(found.machine, version, login)
        if target.version is not None and version_key(target.version) < version_key(installed):
            raise RefusedError(
                f"--version: the zone runs {installed}, and OpenNebula cannot downgrade",
                resolution=f"Name {installed} or a later release.",
            )
        storage = read_container_obstacles(open_api(timeout_s=60.0), access.endpoint)
        found, hosting, reasons = replace(found, storage=storage), None, list[Finding]()
        if platform == "podman" or (platform is None and platform_of(found.machine) != "aws"):
            reporter.progress("examining the front-ends as hosts")
            hosting = examine_front_ends(ssh, found, storage)
            # Front-ends in local containers get further ones beside them.
            if hosting.obstacles and (platform is None or platform_of(found.machine) == "podman"):
                reasons, hosting = hosting.obstacles, None
        platform = platform or ("podman" if hosting else platform_of(found.machine))
        reporter.progress("examining the hypervisors")
        api, script = open_api(timeout_s=60.0), shell.script("checks/cloud/host_software.sh")
        software = ask_hypervisors(api, access.endpoint, ssh, found.host, script)
        if platform == "kvm":
            subnet = found.address.network
            hypervisors = examine_hypervisors(api, access.endpoint, ssh, found.host, subnet)
            found = replace(found, hypervisors=hypervisors)
        draft = describe(found, platform, base, target, hosting)
        unequal = compare_servers(ssh, found, reporter)
        if reasons and platform == "kvm":
            draft.notes.append(f"the front-ends cannot host the new nodes: {explain(reasons[0])}")
        entries = [str(entry.value) for entry in draft.proposals if entry.key == "baked"]
        changes = out.with_name(DEFAULT_DIRECTORY)
        if not force:
            _require_free(directory, entries)
        reporter.progress("reading OpenNebula's configuration and hooks")
        _write_changes(draft, ssh, found, changes, password)
        copy_key(draft, ssh, found.host, base, force=force)
        baked = fetch_baked(ssh, found.hosts, found.inventory.items, entries, directory)
    write_new(out, draft.text, force=force)
    module = write_module(out.with_name("module")) if platform == "module" else None
    is_new_series = series_of(draft.version) != series_of(installed)
    needs_rehearsal = is_new_series or len(found.zone.servers) == 1
    return Adopted(draft, module, directory, baked, needs_rehearsal, software, unequal)


def _write_changes(
    draft: Draft, ssh: Ssh, found: ForeignZone, directory: Path, password: Secret
) -> None:
    """What is left out is still carried over from machine to machine."""
    vips = [str(address.ip) for _, address in vips_of(found.machine)]
    try:
        before = read_overlay(OverlayConfig(directory=str(directory))) if directory.exists() else {}
        edits = on_all(found.hosts, partial(read_edits, ssh, vips=vips))
        servers = [ServerFiles(host.name, edited) for host, edited in edits.items()]
        overlay, warnings = fetch_edits(before, servers, open_scanner(ssh, found.hosts, password))
    except OnebatonError as error:
        draft.notes.append(f"the configuration was not written to {directory}: {error.summary}")
        return
    overlay = declare_hardware(overlay, servers[0].edited, draft.version)
    write_overlay(directory, before, overlay)
    draft.settings["configuration"] = {"directory": directory.name}
    draft.notes.append(f"wrote your changes of {plural(len(overlay), 'file')} to {directory}")
    draft.notes += advise_review(directory / name for name in list_fetched_scripts(before, overlay))
    draft.notes += (f"{warning}; new nodes still inherit it" for warning in warnings)


def _require_free(directory: Path, entries: list[str]) -> None:
    paths = (directory / entry[1:] for entry in entries if entry.startswith("/"))
    if existing := [str(path) for path in paths if path.exists()]:
        raise UsageError(
            "copies of baked files already exist",
            details=existing,
            resolution="Name a file in another directory (--out), or pass --force.",
        )


def copy_key(draft: Draft, ssh: Ssh, host: SshTarget, base: Path, *, force: bool) -> None:
    """Save the repository's key beside the file, unless one exists."""
    if not draft.key or ((base / "opennebula.asc").exists() and not force):
        return
    is_path = draft.key.startswith("/")
    content = read_key(ssh, host, draft.key) if is_path else draft.key.encode()
    (base / "opennebula.asc").write_bytes(content)
