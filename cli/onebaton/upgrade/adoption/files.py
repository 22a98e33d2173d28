"""The files and symbolic links of a front-end that differ from its packages."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import filterfalse
from pathlib import PurePosixPath

from onebaton.core.config.inventory import can_move, is_below
from onebaton.core.util.lists import grouped
from onebaton.machines.node.inspection.listening import OPENNEBULA_UNITS
from onebaton.machines.node_files.carried import debian_path, is_link_directory
from onebaton.upgrade.adoption import debian, services
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Entry, Scan
from onebaton.upgrade.adoption.software import SERVES_A_BRIDGE, Software

#: Size limits for proposing a file for git, and for a copy through memory.
BAKED_BYTES, CARRIED_BYTES = 1 << 20, 16 << 20
#: Links that packages create: to a CA certificate, the alias of a unit, and OpenNebula's gems. The
#: last is the mask of ``oned``, which onebaton sets and removes.
_GENERATED_LINK = re.compile(
    r"/etc/ssl/certs/[^/]+ /usr/(local/)?share/ca-certificates/.*"
    r"|/etc/systemd/(system|user)/[^/]+ (/usr)?/lib/systemd/.*"
    r"|/usr/share/one/gems \S*gems-dist/?"
    r"|/etc/systemd/system/opennebula\.service (\.\./\.\./\.\.)?/dev/null"
)
_PATCHED = "your copy would replace the new release's: apply your patch with image.scripts"


@dataclass(frozen=True)
class Files:
    scan: Scan

    @cached_property
    def _digests(self) -> Mapping[str, str]:
        return self.scan.by_path("digest")

    @cached_property
    def _packaged(self) -> Mapping[str, str]:
        return self.scan.by_path("packaged")

    @cached_property
    def _different(self) -> tuple[Entry, ...]:
        templates = set(self.scan.names("template"))

        def differs(entry: Entry) -> bool:
            path, digest = entry.path, self._digests.get(entry.path)
            if entry.kind == "d":
                return is_link_directory(path) and self.scan.is_like_image
            # In place of a link, a package may have had a file or a directory.
            is_replaced = path.startswith("/var/lib/one/") or self._packaged.get(path)
            if (entry.kind == "l" and is_replaced) or self.scan.is_add_on_file(path):
                return True
            if not entry.size and debian.is_delicate_file(path):
                return False
            if path in self.scan.owners or path in self._packaged:
                return bool(digest and self._packaged.get(path) not in (None, "", digest))
            if entry.kind == "l":
                return not _GENERATED_LINK.fullmatch(f"{path} {entry.target}")
            # What a package's script has copied is in /etc; a hook may be a copy of an example.
            return not (entry.size and digest in templates and path.startswith("/etc/"))

        return tuple(e for e in self.scan.entries if differs(e) and e.path not in self._patched)

    @cached_property
    def _patched(self) -> frozenset[str]:
        return frozenset(filterfalse(debian.is_web_image, self.scan.names("patched")))

    @property
    def edited_packages(self) -> frozenset[str]:
        paths = (entry.path for entry in self._different if not debian.is_platform_file(entry.path))
        return frozenset(self.scan.owners[path] for path in paths if path in self.scan.owners)

    def items(self, software: Software) -> Iterator[Item]:
        suspected = {*self.scan.names("secret")}
        by_path = sorted(self._different, key=lambda entry: entry.path)
        for group, entries in sorted(grouped((self._group(e.path), e) for e in by_path).items()):
            proposed = _with_service(self._propose(group, entries, software), software)
            for entry in entries:
                value = entry.target or self._digests.get(entry.path) or str(entry.size)
                value = "" if entry.kind == "d" else value
                yield replace(
                    proposed,
                    id=debian_path(entry.path),
                    value=value,
                    may_hold_secret=entry.path in suspected,
                )
        yield from self._removed(software)
        for path in sorted(self._patched):
            yield Item(path, "patched file of OpenNebula", "dropped", _PATCHED)

    def _group(self, path: str) -> str:
        """The topmost directory that no package owns, or the path itself."""
        for parent in map(str, reversed(PurePosixPath(path).parents[:-2])):
            is_searched = any(parent.startswith(f"{root}/") for root in debian.SEARCHED)
            is_own = parent not in self.scan.owners and not debian.is_shared_directory(parent)
            if is_link_directory(parent) or (is_searched and is_own):
                return parent
        return path

    def _propose(self, group: str, entries: list[Entry], software: Software) -> Item:
        first, package = entries[0], self.scan.owners.get(group, "")
        is_changed = first.path in self._packaged and not self.scan.is_add_on_file(first.path)
        what = "changed file" if is_changed else "added file"
        if first.path != group or first.kind == "d":
            what = "directory"
        owner = software.package_items.get(package)
        item = Item(group, what, "carried", group=debian_path(group))
        if (dropped := self._drop_if_machines_own(item)) is not None:
            return dropped
        if is_changed and owner is not None and not owner.group:
            item = replace(item, package=owner.id)
            if owner.fate == "dropped":
                return replace(item, fate="dropped")
        if not {entry.path for entry in entries}.isdisjoint(self.scan.names("bound")):
            return replace(item, fate="dropped", doubt=SERVES_A_BRIDGE)
        if first.kind == "l" and any(is_below(path, group) for path in self.scan.names("local")):
            doubt = "its files are on this machine's own disk, like images: see `onebaton doctor`"
            return replace(item, what=f"link to {first.target}", fate="dropped", doubt=doubt)
        if first.path == group and first.kind == "l":
            entry = ("links", {"path": group, "target": first.target})
            item = replace(item, what=f"link to {first.target}", fate="declared", entry=entry)
        elif self._is_plain(entries):
            item = replace(item, fate="baked")
        if debian.is_opennebula_unit_file(group) and first.target != "/dev/null":
            return self._decide_unit_file(item)
        return self._with_doubts(item, entries, is_changed=is_changed)

    def _decide_unit_file(self, item: Item) -> Item:
        """Ask about a whole unit file, which would hide the unit of each later release."""
        unit = item.id.rpartition("/")[2]
        places = (f"/lib/systemd/system/{unit}", f"/usr/lib/systemd/system/{unit}")
        remedy = f"move your changes into a drop-in, such as {item.id}.d/local.conf"
        if unit in OPENNEBULA_UNITS or any(place in self.scan.owners for place in places):
            doubt = f"it would replace the new release's unit: {remedy}"
            return replace(item, fate="dropped", doubt=doubt, entry=None)
        return replace(item, doubt=f"if a release of OpenNebula has a unit of this name, {remedy}")

    def _drop_if_machines_own(self, item: Item) -> Item | None:
        """Drop what belongs to the platform or the hypervisor; ask if it changes behaviour."""
        group = item.id
        directory, _, name = group.rpartition("/")
        if directory.startswith("/etc/systemd/") and (snap := services.match_snap(name)):
            return replace(item, fate="dropped", group=f"{directory}/{snap[0]}")
        if debian.is_time_file(group):
            return replace(item, fate="dropped", group=group)
        if self.scan.is_hypervisor and debian.is_hypervisor_file(group):
            return replace(item, fate="dropped", group="/".join(group.split("/")[:3]))
        if group in self.scan.names("setting") or debian.changes_behaviour(group):
            doubt = "it changes how the machine behaves; new nodes have their own version"
            return replace(item, fate="dropped", doubt=doubt, group=group)
        if debian.is_platform_file(group):
            return replace(item, fate="dropped", group=self._platform_area(group))
        return None

    def _with_doubts(self, item: Item, entries: list[Entry], *, is_changed: bool) -> Item:
        size = sum(entry.size for entry in entries)
        if "\n" in item.id or not (item.fate == "declared" or can_move(item.id)):
            doubt = "cluster.yaml cannot name it: rename it, or install it with image.scripts"
            return replace(item, fate="dropped", doubt=doubt, group=item.id.replace("\n", "*"))
        if item.id.startswith("/usr/share/one/gems"):
            doubt = "each release has its own gems: install yours again with image.scripts"
            return replace(item, fate="dropped", doubt=doubt, group="/usr/share/one/gems*")
        if size > CARRIED_BYTES:
            doubt = f"{size >> 20} MiB is too much to carry: install it with image.scripts"
            return replace(item, fate="dropped", doubt=doubt)
        if doubt := self._explain_other_system(item.id, is_changed=is_changed):
            return replace(item, fate="dropped", doubt=doubt)
        if debian.is_delicate_file(item.id):
            return replace(item, doubt="it may lock onebaton out of a node, or stop its database")
        return item

    def _explain_other_system(self, path: str, *, is_changed: bool) -> str:
        """Why Debian cannot use another distribution's file as it is; empty if it can."""
        if self.scan.is_like_image:
            return ""
        for directory, place in debian.DEBIAN_PLACES.items():
            if is_below(path, directory) and not path.endswith((".pem", ".crt", ".key")):
                return f"Debian does not read {directory}: bake its content in {place}"
        if is_changed or debian.is_delicate_file(path):
            return f"written for {self.scan.distribution}: make the change in Debian's file"
        return ""

    def _platform_area(self, path: str) -> str:
        """The topmost platform directory above a file: one entry drops all of it."""
        parents = map(str, reversed(PurePosixPath(path).parents))
        return next(filter(debian.is_platform_file, parents), path)

    @cached_property
    def _public_texts(self) -> frozenset[str]:
        """A server's certificate is carried like its key, so that its renewal needs no bake."""
        names = self.scan.names
        return frozenset(names("text")).difference(names("secret"), names("certificate"))

    def _is_plain(self, entries: list[Entry]) -> bool:
        """Whether these are small, public text files of root, which git preserves exactly."""
        return sum(entry.size for entry in entries) <= BAKED_BYTES and all(
            entry.kind == "f"
            and (entry.path in self._public_texts or not entry.size)
            and (entry.owner, entry.mode | 0o111) == ("root:root", 0o755)
            and not entry.path.startswith("/var/")
            for entry in entries
        )

    def _removed(self, software: Software) -> Iterator[Item]:
        """Packaged files in /etc that were deleted."""
        if self.scan.is_own or not self.scan.is_like_image:
            return
        present = {entry.path for entry in self.scan.entries}
        searched = {"/etc", *self.scan.names("directory")}
        for path in self._packaged.keys() & self.scan.owners.keys() - present:
            is_seen = path.rpartition("/")[0] in searched and not debian.is_machine_state(path)
            owner = software.package_items.get(self.scan.owners[path])
            if path.startswith("/etc/") and is_seen and not debian.is_platform_file(path):
                package = owner.id if owner is not None else ""
                yield Item(f"removed:{path}", "removed file", "baked", package=package)


def _with_service(item: Item, software: Software) -> Item:
    """The files of a service that needs a decision are not copied without one."""
    found = re.match(r"/(?:etc(?:/default)?|opt|usr/local/etc)/([^/]+)", item.id)
    if found is None or item.fate == "dropped":
        return item
    service, danger = software.find_service(found[0]), services.find_danger(found[1])
    if service.startswith("package:"):
        return replace(item, fate="dropped", doubt="", package=service)
    if danger:
        return replace(item, fate="dropped", doubt=danger, group=found[0])
    if service and not item.doubt:
        return replace(item, doubt=f"it seems to belong to {service}")
    return item
