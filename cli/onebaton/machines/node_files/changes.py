"""Carries over what an operator changed in OpenNebula's configuration files.

A new node starts with the files of its image. A server's files are therefore compared with their
originals, and each change is applied to the image's files. Conflicts are reported, so that no
change is lost unnoticed.

The files may hold passwords: they are never shown, and stay in memory.
"""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import partial

from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import ConfigChange
from onebaton.machines.node import oned_conf
from onebaton.machines.node.files import File, Files, read_files
from onebaton.machines.node_files.settings.three_way import carry_over, merge_lines
from onebaton.machines.node_files.web_views import place_in

#: The files of an image as they were baked, on each of its nodes (``85-configuration.sh``).
IMAGE_ARCHIVE = "/usr/share/onebaton/configuration.tar.gz"
#: It is in these archives only if it is not UTC.
TIME_ZONE = "etc/localtime"
#: The path under which changed mounts are reported.
MOUNTS = "/etc/fstab"
#: The path that is reported if the changes on a machine cannot be read at all.
_DIRECTORY = "/etc/one"
#: Files in the grammar of ``oned.conf``.
_ONED_CONF = "etc/one/oned.conf"
STATEMENT_FILES = (_ONED_CONF, "etc/one/monitord.conf")
#: Where inherited changes wait until a node is configured (``present_conf.sh``).
BASIS = {_ONED_CONF: "etc/one/oned.conf.onebaton-dist"}
#: The settings, by file, in which a front-end's own address gives way to the virtual IP.
MOVED_SETTINGS = {
    _ONED_CONF: ("ONEGATE_ENDPOINT",),
    "etc/one/onegate-server.conf": ("host", "bind", "one_xmlrpc", "oneflow_server", "ssl_server"),
    "etc/one/oneflow-server.conf": ("host", "bind", "one_xmlrpc", "subscriber_endpoint"),
    "etc/one/oneform-server.conf": ("host", "bind", "one_xmlrpc"),
    "etc/one/oneks-server.conf": ("bind", "one_xmlrpc", "subscriber_endpoint"),
    "etc/one/fireedge-server.conf": ("host", "one_xmlrpc", "oneflow_server", "endpoint"),
}
#: FireEdge starts on every server, so it cannot listen at the virtual IP alone.
_ON_EVERY_SERVER = ("etc/one/fireedge-server.conf", "host")
#: Read by the migrators of the next release, which does not ship them.
FOR_MIGRATORS = ("etc/one/sunstone-views.yaml",)
#: onebaton writes other contents on each server.
PER_SERVER = ("etc/one/prometheus/prometheus.yml",)
#: On a node: the record of its overlay (``overlay/model.py``).
APPLIED = "var/lib/onebaton/overlay.json"
#: miniONE copied these hooks into every network driver. They do nothing for other hypervisors, and
#: from OpenNebula 7.0 on they fail, so that no VM with a NIC boots.
_FIRECRACKER_HOOK = re.compile(r"var/lib/one/remotes/vnm/[^/]+/(pre|clean)\.d/firecracker")
#: Up to 7.4.0 the packages have a stub of it, which an operator's script replaces.
_FENCE_SCRIPT = "var/lib/one/remotes/hooks/ft/fence_host.sh"
_FIRECRACKER_DRIVER = "var/lib/one/remotes/vmm/firecracker/deploy"
_ORIGINAL, _DIGESTS, _MOUNTS = "original/", "digests", "mounts"


@dataclass(frozen=True, slots=True)
class Edited:
    """What differs on a server, as ``changed_configuration.sh`` found it.

    :param present: changed and added files and links.
    :param originals: the originals of changed and removed files, where they were found.
    :param digests: SHA-256 or MD5 of every changed and removed file as it was.
    :param mounts: a line of ``fstab(5)`` for each network file system below ``/var/lib/one``.
    :param version: of OpenNebula there; empty if it is not known.
    :param migrated: files that ``onecfg`` has migrated to the new release.
    :param addresses: the server's own, without the virtual IPs.
    :param time_zone: its ``/etc/localtime``, unless that is UTC.
    :param applied: the text of :data:`APPLIED`; empty without an overlay.
    """

    present: Files
    originals: Files
    digests: Mapping[str, str]
    mounts: tuple[str, ...] = ()
    version: str = ""
    migrated: frozenset[str] = frozenset()
    addresses: tuple[str, ...] = ()
    time_zone: File | None = None
    applied: str = ""


@dataclass(frozen=True, slots=True)
class Inheritance:
    """A server's ``changes``, conflicts included, and the files to write and remove on nodes."""

    changes: tuple[ConfigChange, ...]
    files: Files
    removed: tuple[str, ...]


def read_edited(archive: bytes) -> Edited:
    """Parse the output of ``changed_configuration.sh``; LookupError or ValueError if malformed."""
    files = read_files(archive)
    pairs = (line.split("  ", 1) for line in files.pop(_DIGESTS).text.splitlines())
    # Backups of an earlier onebaton have no such files.
    mounts = files.pop(_MOUNTS, File(b"")).text.splitlines()
    version = files.pop("version", File(b"")).text.strip()
    addresses = files.pop("addresses", File(b"")).text.split()
    time_zone = files.pop(TIME_ZONE, None)
    applied = files.pop(APPLIED, File(b"")).text
    if files.pop("own-hostname", None) and (conf := files.get(_ONED_CONF)):
        # Each new node is given its own.
        files[_ONED_CONF] = conf.with_text(oned_conf.without(conf.text, "HOSTNAME"))
    return Edited(
        present={name: file for name, file in files.items() if not name.startswith(_ORIGINAL)},
        originals={
            name.removeprefix(_ORIGINAL): file
            for name, file in files.items()
            if name.startswith(_ORIGINAL)
        },
        digests={name: digest for digest, name in pairs},
        mounts=tuple(mounts),
        version=version,
        addresses=tuple(addresses),
        time_zone=time_zone,
        applied=applied,
    )


def unread(error: OnebatonError) -> ConfigChange:
    """Stands for all changes on a machine where they could not be read."""
    return ConfigChange(_DIRECTORY, "what was changed could not be read", error.message)


def inherit(edited: Edited, fresh: Files, accepted: Collection[str] = ()) -> Inheritance:
    """Apply an operator's changes to ``fresh``, the configuration files of a new image.

    :param accepted: paths; such an edited file is left out if the image no longer has it.
    """
    edited = replace(
        edited,
        present={place_in(fresh, name): file for name, file in edited.present.items()},
        originals={place_in(fresh, name): file for name, file in edited.originals.items()},
        digests={place_in(fresh, name): digest for name, digest in edited.digests.items()},
    )
    changes: list[ConfigChange] = []
    files: dict[str, File] = {}
    removed: list[str] = []
    gone = edited.digests.keys() - fresh.keys() - {*FOR_MIGRATORS}
    discarded = {name for name in gone if is_accepted(f"/{name}", accepted)}
    discarded |= _list_obsolete_hooks(edited, fresh)
    for name in sorted({*edited.present, *edited.digests} - discarded):
        present, new = edited.present.get(name), fresh.get(name)
        if present == new or (present and new and present.content == new.content):
            continue  # the image has this change already
        if name in FOR_MIGRATORS and present is not None and new is None:
            files[name] = present
            changes += [ConfigChange(f"/{name}", "changed")] if name in edited.digests else []
            continue
        if name in FOR_MIGRATORS and name not in edited.digests:
            continue  # it is always in the archive, changed or not
        original = edited.originals.get(name)
        if original is None and new is not None and has_digest(new, edited.digests.get(name)):
            original = new
        if present is None:
            what, file = "removed", None
            is_same = original and new and original.content == new.content
            conflict = "" if is_same else "the image has another version of it"
            removed += [] if conflict else [name]
        elif present.link:
            what, file, conflict = f"link to {present.text}", present, ""
        elif name not in edited.digests:
            is_free = new is None or name == _FENCE_SCRIPT
            what, file = "added", present if is_free else None
            conflict = "" if is_free else "the image has another file of this name"
        else:
            what, conflict, file = _carry(name, original, present, new, name in edited.migrated)
        if what:
            changes.append(ConfigChange(f"/{name}", what, conflict))
        if file is not None:
            files[BASIS.get(name, name)] = file
    mounts = map(str.split, edited.mounts)
    changes += [ConfigChange(MOUNTS, f"{source} at {place}") for source, place, *_ in mounts]
    # An image that sets a time zone of its own keeps it.
    if edited.time_zone is not None and TIME_ZONE not in fresh:
        zone = edited.time_zone.text.rpartition("zoneinfo/")[2] if edited.time_zone.link else ""
        changes.append(ConfigChange(f"/{TIME_ZONE}", f"time zone {zone}".strip()))
        files[TIME_ZONE] = edited.time_zone
    return Inheritance(tuple(changes), files, tuple(removed))


def _list_obsolete_hooks(edited: Edited, fresh: Files) -> set[str]:
    """The vendor's network hooks for Firecracker, if the image no longer has that driver."""
    if _FIRECRACKER_DRIVER in fresh:
        return set()
    return {
        name
        for name, file in edited.present.items()
        if _FIRECRACKER_HOOK.fullmatch(name)
        and "exit 0 if hypervisor != 'firecracker'" in file.text
    }


def move_services(files: Files, addresses: Collection[str], vip: str) -> Files:
    """Replace an old front-end's own addresses where services listen at them or announce them."""
    if not addresses:
        return files
    own = rf"(?<![\d.])(?:{'|'.join(map(re.escape, addresses))})(?![\d.])"
    moved = dict(files)
    for name, keys in MOVED_SETTINGS.items():
        place = BASIS.get(name, name)
        for key in keys if place in files else ():
            new = "0.0.0.0" if (name, key) == _ON_EVERY_SERVER else vip  # noqa: S104 - its default
            line = re.compile(rf"^([ \t]*:?{key}[ \t]*[=:][^#\n]*){own}", re.M | re.I)
            moved[place] = moved[place].with_text(line.sub(rf"\g<1>{new}", moved[place].text))
    return moved


def _carry(
    name: str, original: File | None, present: File, new: File | None, is_migrated: bool
) -> tuple[str, str, File | None]:
    """Apply the changes of one file to the image's version of it.

    :param is_migrated: ``present`` is a file of the new release, and can replace the image's.
    :returns: the change, its conflict, and the file with all changes that do not conflict.
    """
    if new is None:
        return "changed; the release no longer ships it", "", present
    if original is None and not is_migrated:
        return "changed", "the package that it came with was not found", None
    original = original or new
    if name not in STATEMENT_FILES:
        text = merge_lines(original.text, present.text, new.text)
        if text is None and is_migrated:
            return "changed; onecfg's file replaces the image's", "", present
        if text is None:
            return "changed", "the image has other lines at the same places", None
        return "changed", "", present.with_text(text)
    merged = carry_over(original.text, present.text, new.text, file=name)
    conflicts = ", ".join(merged.conflicts)
    return (
        ", ".join((*merged.changed, *merged.conflicts)),
        f"the image has other values of {conflicts}" if conflicts else "",
        new.with_text(merged.text) if merged.changed else None,
    )


def has_digest(file: File, digest: str | None) -> bool:
    """Whether this is the content of which ``digest`` is the MD5 (packages) or the SHA-256."""
    kinds = (hashlib.sha256, partial(hashlib.md5, usedforsecurity=False))
    return any(kind(file.content).hexdigest() == digest for kind in kinds)
