"""The packages, units, listening ports and users of a front-end that a fresh image lacks."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.adoption import debian
from onebaton.adoption.item import Item
from onebaton.adoption.scan import Scan
from onebaton.image.recipe import debian_packages
from onebaton.node.listening import is_operator_port

#: Dependencies of other OpenNebula packages, or always in the image.
IMPLIED_PACKAGES = re.compile(r"opennebula-(common|tools|libs|rubygems|migration|node).*")


@dataclass(frozen=True)
class Software:
    """The packages of one machine and their dependencies; ``edited`` ones have changed files."""

    scan: Scan
    edited: frozenset[str]

    @cached_property
    def _packages(self) -> Mapping[str, tuple[str, str, str]]:
        """The dependencies, recommendations and priority of each package."""
        return {row[0]: (row[1], row[2], row[4]) for row in self.scan.rows("package")}

    @cached_property
    def _providers(self) -> Mapping[str, set[str]]:
        found = defaultdict[str, set[str]](set)
        for name, _, _, provides, _ in self.scan.rows("package"):
            for word in (name, *map(_bare, provides.split(","))):
                found[word].add(name)
        return found

    def _needed_by(self, name: str, *, recommended: bool = False) -> Iterator[str]:
        """A package's certain dependencies. Among alternatives, a bake may choose differently."""
        needs, recommends, _ = self._packages[name]
        for choice in filter(str.strip, f"{needs},{recommends if recommended else ''}".split(",")):
            words = map(_bare, choice.split("|"))
            installed = {found for word in words for found in self._providers.get(word, ())}
            if len(installed) == 1:
                yield from installed

    def _closure(self, names: Iterable[str], *, recommended: bool = False) -> set[str]:
        found = {name for name in names if name in self._packages}
        waiting = [*found]
        while waiting:
            new = {*self._needed_by(waiting.pop(), recommended=recommended)} - found
            found |= new
            waiting += new
        return found

    @cached_property
    def _in_image(self) -> frozenset[str]:
        """Installed packages that every image has."""
        required = (name for name, (*_, rank) in self._packages.items() if rank == "required")
        base = self._closure((*required, "apt", *debian_packages("podman")))
        return frozenset(base | set(filter(IMPLIED_PACKAGES.fullmatch, self._packages)))

    @cached_property
    def _units(self) -> Mapping[str, str]:
        """The package of each enabled unit; empty if it has none."""
        paths = self.scan.owners.items()
        files = {path.rpartition("/")[2]: pkg for path, pkg in paths if "/systemd/system/" in path}
        enabled = (unit for unit in self.scan.names("unit") if not debian.is_platform_unit(unit))
        return {unit: files.get(re.sub(r"@.*\.", "@.", unit), "") for unit in enabled}

    @cached_property
    def _active(self) -> frozenset[str]:
        """Packages that were configured, or that listen on the network."""
        listening = {self._units.get(unit, "") for _, _, unit in self._ports}
        return frozenset((self.edited | listening) - {""})

    @cached_property
    def _ports(self) -> list[tuple[str, ...]]:
        """On onebaton's nodes, the ports of the image's own units are left out."""
        return [
            (port, address, unit)
            for port, address, unit in self.scan.rows("port")
            if is_operator_port(int(port), unit)
            if not self.scan.is_own or unit == "-" or unit in self._units
        ]

    @cached_property
    def _chosen(self) -> Mapping[str, Item]:
        """The item of each package that was installed on purpose, not as a dependency."""
        own = {name for name in self._packages if name.startswith("opennebula")}
        if self.scan.is_like_image:
            names = set(self.scan.names("manual"))
            names = {name for name in names if not name.startswith("lib") or name in self._leaves}
            services = {*self._units.values(), *self._active} - {""}
            names |= services - self._closure(names) - self._closure(own, recommended=True)
            names &= set(self.scan.names("installed"))
        else:
            names = {*self._leaves, *self._active, *debian.DEBIAN_NAMES, *own}
        names = names & self._packages.keys() - self._in_image
        return {name: self._propose(name) for name in sorted(names)}

    @cached_property
    def _leaves(self) -> frozenset[str]:
        needed = {dep for name in self._packages for dep in self._needed_by(name) if dep != name}
        return frozenset(self._packages.keys() - needed)

    def _propose(self, name: str) -> Item:
        item = Item(f"package:{name}", "package", "baked")
        system = self.scan.distribution
        if name.startswith("opennebula"):
            return item
        if self.scan.is_like_image and debian.is_platform_package(name):
            return replace(item, fate="dropped")
        if self.scan.is_like_image and name in self.scan.names("third-party"):
            return replace(item, doubt="not from Debian: a bake finds it only if Debian has it too")
        if self.scan.is_like_image or name in debian.DEBIAN_NAMES:
            return replace(item, id=f"package:{self._debian_name(name)}")
        if name in self._active and not debian.is_platform_package(name):
            doubt = f"configured or listening on {system}: to keep it, bake Debian's package"
            return replace(item, fate="dropped", doubt=doubt)
        return Item(
            f"package:{system}/{name}",
            f"package of {system}",
            "dropped",
            doubt="new nodes run Debian: bake its packages for those that you need",
            group=f"package:{system}/*",
        )

    def _debian_name(self, name: str) -> str:
        return name if self.scan.is_like_image else debian.DEBIAN_NAMES[name]

    @cached_property
    def _reasons(self) -> Mapping[str, Item]:
        """For each package outside the image, the chosen item that needs it."""
        found: dict[str, Item] = {}
        for name, item in sorted(self._chosen.items(), key=lambda pair: pair[1].fate):
            for needed in self._closure([name]) - self._in_image:
                found.setdefault(needed, item)
        return {**found, **self._chosen}

    def package_item(self, name: str) -> Item | None:
        """The item that installs or drops a package."""
        return self._reasons.get(name)

    def items(self) -> Iterator[Item]:
        yield from self._chosen.values()
        units = {unit: item for unit in self._units if (item := self._unit(unit)) is not None}
        yield from units.values()
        yield from self._disabled()
        for port, _, unit in self._ports:
            item = Item(f"port:{port}", f"port of {unit}", "declared", entry=("ports", int(port)))
            if unit == "-":
                doubt = "no systemd service listens there: bake a unit for it, and declare the port"
                yield replace(item, what="port of a process", fate="dropped", doubt=doubt)
            elif (owner := units.get(unit)) is not None and owner.fate == "dropped":
                yield replace(item, fate="dropped")
            else:
                yield item
        for name in set(self.scan.names("user")) - debian.PLATFORM_USERS:
            doubt = "a baked user has no password, no keys and an empty home directory"
            yield Item(f"user:{name}", "local user", "baked", doubt=doubt)

    def _unit(self, unit: str) -> Item | None:
        package, is_preset = self._units[unit], unit in self.scan.names("preset")
        item = Item(f"unit:{debian.DEBIAN_UNITS.get(unit, unit)}", "enabled unit", "baked")
        if not package:
            return item
        owner = self.package_item(package)
        if owner is None or owner.id.startswith("package:opennebula"):
            return item if self.scan.is_like_image and not is_preset else None
        is_kept = owner.fate == "baked"
        # Another distribution's package has other units than Debian's, except for its main one.
        is_main = item.id == f"unit:{owner.id.removeprefix('package:')}.service"
        if is_kept and not self.scan.is_like_image and not is_main:
            return None
        return replace(item, fate="baked" if is_kept else "dropped", package=owner.id)

    def _disabled(self) -> Iterator[Item]:
        """Units that a baked package enables, but the operator disabled."""
        if self.scan.is_own or not self.scan.is_like_image:
            return
        for unit in set(self.scan.names("preset")) - set(self.scan.names("unit")):
            owner = self.package_item(self.scan.owners.get(f"/lib/systemd/system/{unit}", ""))
            if owner is not None and owner.fate == "baked" and not debian.is_platform_unit(unit):
                yield Item(f"disabled:{unit}", "disabled unit", "baked", package=owner.id)


def _bare(relation: str) -> str:
    """The name in a relation such as ``python3:any (>= 3.9)``."""
    return re.sub(r":any$", "", relation.strip().partition(" ")[0])
