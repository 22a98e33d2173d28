"""The packages, units, listening ports and users of a front-end that a fresh image lacks."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.core.util.lists import grouped, name_some
from onebaton.machines.image.recipe import debian_packages
from onebaton.machines.node.inspection.listening import is_operator_port
from onebaton.upgrade.adoption import debian, services
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Scan

#: Dependencies of other OpenNebula packages, or always in the image.
IMPLIED_PACKAGES = re.compile(r"opennebula-(common|tools|libs|rubygems|migration|node).*")
SERVES_A_BRIDGE = "it is configured for a bridge of the hypervisor, which stays on the old machine"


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
        required = (name for name, (*_, rank) in self._packages.items() if rank == "required")
        base = self._closure((*required, "apt", *debian_packages("podman")))
        return frozenset(base | set(filter(IMPLIED_PACKAGES.fullmatch, self.scan.vendor_packages)))

    @cached_property
    def _units(self) -> Mapping[str, str]:
        """The package of each enabled unit; empty if it has none."""
        paths = self.scan.owners.items()
        files = {path.rpartition("/")[2]: pkg for path, pkg in paths if "/systemd/system/" in path}
        owners = {u: files.get(re.sub(r"@.*\.", "@.", u), "") for u in self.scan.names("unit")}
        return {u: owner for u, owner in owners.items() if not debian.is_platform_unit(u, owner)}

    @cached_property
    def _own(self) -> frozenset[str]:
        """OpenNebula's packages for a front-end."""
        return frozenset(n for n in self.scan.vendor_packages if re.match("opennebula(?!-node)", n))

    @cached_property
    def _add_ons(self) -> frozenset[str]:
        """Other packages with files in OpenNebula's directories, or with its name."""
        places = ("/var/lib/one/", *(f"{place}/" for place in debian.PROGRAM_DIRECTORIES))
        names = {name for name, path in self.scan.rows("owned") if path.startswith(places)}
        names |= {name for name in self._packages if "opennebula" in name}
        return frozenset(names - self.scan.vendor_packages)

    @cached_property
    def _unknown(self) -> Mapping[str, list[str]]:
        """The enabled units that are not known to be harmless, by their package."""
        given = self._in_image | self._closure(self._own) | self.scan.vendor_packages
        return grouped(
            (package, unit)
            for unit, package in self._units.items()
            if not (package in given or debian.is_platform_package(package) or self._stays(package))
            if not package or package in self._add_ons or not services.is_harmless(unit)
        )

    def _list_unknown(self, name: str) -> list[str]:
        """List the unknown units that installing a package would bring."""
        return sorted(u for needed in self._closure([name]) for u in self._unknown.get(needed, ()))

    @cached_property
    def _sole_owners(self) -> Mapping[str, str]:
        owners = grouped((path, name) for name, path in self.scan.rows("owned"))
        return {path: names[0] for path, names in owners.items() if len(names) == 1}

    def find_service(self, path: str) -> str:
        """The item of the unknown service whose settings are at a path such as ``/etc/NAME``."""
        stem = path.rpartition("/")[2].partition(".")[0]
        if debian.is_shared_directory(path) or stem in ("ceph", "opennebula"):
            return ""  # the drivers need Ceph's files, whatever else of Ceph runs here
        for package, units in self._unknown.items():
            named = [unit for unit in units if re.match(rf"{re.escape(stem)}d?\b", unit)]
            # Another package's directory is not this service's, although it has its name.
            if named and not package and path not in self.scan.owners:
                return f"unit:{named[0]}"
            owner = self.package_items.get(package)
            is_own = self._sole_owners.get(path) == package and not path.endswith(".d")
            if owner is not None and (is_own or (named and path not in self.scan.owners)):
                return owner.id
        return ""

    @cached_property
    def _active(self) -> frozenset[str]:
        """Packages that were configured, or that listen on the network."""
        listening = {self._units.get(unit, "") for _, _, unit in self._ports}
        return frozenset((self.edited | listening) - {""})

    @cached_property
    def _ports(self) -> list[tuple[str, ...]]:
        """List the ports, without those of the image's own units on onebaton's nodes."""
        return [
            (port, address, unit)
            for port, address, unit in self.scan.rows("port")
            if is_operator_port(int(port), unit)
            if not self.scan.is_own or unit == "-" or unit in self._units
        ]

    @cached_property
    def _chosen(self) -> Mapping[str, Item]:
        """The item of each package that was installed on purpose, not as a dependency."""
        if self.scan.is_like_image:
            names = set(self.scan.names("manual"))
            names = {name for name in names if not name.startswith("lib") or name in self._leaves}
            running = {*self._units.values(), *self._active} - {""}
            names |= running - self._closure(names) - self._closure(self._own, recommended=True)
            # No image has these, even if they came as dependencies.
            names |= set(filter(self._stays, running))
            names &= set(self.scan.names("installed"))
        else:
            names = {*self._leaves, *self._active, *debian.DEBIAN_NAMES, *self._own}
            names |= {*self._add_ons, *self._unknown}
        names = names & self._packages.keys() - self._in_image
        return {name: self._propose(name) for name in sorted(names)}

    @cached_property
    def _leaves(self) -> frozenset[str]:
        needed = {dep for name in self._packages for dep in self._needed_by(name) if dep != name}
        return frozenset(self._packages.keys() - needed)

    def _propose(self, name: str) -> Item:
        item = Item(f"package:{name}", "package", "baked")
        if self._stays(name) or (self.scan.is_like_image and debian.is_platform_package(name)):
            return replace(item, fate="dropped")
        if name in map(self.scan.owners.get, self.scan.names("bound")):
            return replace(item, fate="dropped", doubt=SERVES_A_BRIDGE)
        if name in self.scan.vendor_packages:
            return item
        if doubt := self._find_doubt(name):
            return replace(item, fate="dropped", doubt=doubt)
        if self.scan.is_like_image:
            doubt = "not from Debian: a bake finds it only if Debian has it too"
            return replace(item, doubt=doubt if name in self.scan.names("third-party") else "")
        return self._translate(name, item)

    def _find_doubt(self, name: str) -> str:
        """Why a package is not proposed for baking."""
        if name in self._add_ons:
            return (
                "an add-on, which is in no repository of the bake. Its files in OpenNebula's "
                "directories are taken over; if it has others, install it with image.scripts"
            )
        units = self._list_unknown(name) if self.scan.is_like_image else self._unknown.get(name)
        if not units:
            return ""
        danger = services.find_danger(name, *units)
        # Other distributions enable dozens of services. These are named in one decision.
        is_apart = self.scan.is_like_image or (danger and not debian.is_preinstalled(name))
        return f"it runs {name_some(units, 3)}: {danger or services.UNKNOWN}" if is_apart else ""

    def _translate(self, name: str, item: Item) -> Item:
        """The item of another distribution's package."""
        system = self.scan.distribution
        if name in debian.DEBIAN_NAMES:
            return replace(item, id=f"package:{debian.DEBIAN_NAMES[name]}")
        if name in self._active and not debian.is_platform_package(name):
            instead = "package:apache2" if name == "httpd" else "Debian's package"
            doubt = f"configured or listening on {system}: to keep it, bake {instead}"
            return replace(item, fate="dropped", doubt=doubt)
        doubt = "new nodes run Debian: bake its packages for those that you need"
        if running := ", ".join(sorted(filter(None, self._unknown))):
            doubt += f". These have enabled services: {running}"
        return Item(
            f"package:{system}/{name}",
            f"package of {system}",
            "dropped",
            doubt=doubt,
            group=f"package:{system}/*",
        )

    def _stays(self, name: str) -> bool:
        """Whether a package belongs to the machine's role as a hypervisor."""
        return self.scan.is_hypervisor and debian.is_hypervisor_package(name)

    @cached_property
    def package_items(self) -> Mapping[str, Item]:
        """For each package outside the image, the chosen item that installs or drops it."""
        found: dict[str, Item] = {}
        for name, item in sorted(self._chosen.items(), key=lambda pair: pair[1].fate):
            for needed in self._closure([name]) - self._in_image:
                found.setdefault(needed, item)
        return {**found, **self._chosen}

    def items(self, files: Mapping[str, Item]) -> Iterator[Item]:
        """Yield the machine's items. ``files`` are those that are paths."""
        yield from self._chosen.values()
        found = ((unit, self._unit(unit)) for unit in self._units)
        units = {unit: self._with_files(unit, item, files) for unit, item in found if item}
        yield from units.values()
        yield from self._disabled()
        for port, _, unit in self._ports:
            item = Item(f"port:{port}", f"port of {unit}", "declared", entry=("ports", int(port)))
            if unit == "-":
                doubt = "no systemd service listens there: bake a unit for it, and declare the port"
                yield replace(item, what="port of a process", fate="dropped", doubt=doubt)
            elif (owner := units.get(unit)) is not None and owner.fate == "dropped":
                # The operator may replace the service, and then wants the port to be checked.
                doubt = "its service is dropped; put it into declared.ports if new nodes serve it"
                package = self.package_items.get(self._units[unit], owner)
                is_decision = (owner.doubt or package.doubt) not in ("", SERVES_A_BRIDGE)
                yield replace(item, fate="dropped", doubt=doubt if is_decision else "")
            else:
                yield item
        for directory in self.scan.names("data"):
            doubt = "it stays on the old machines, and new nodes start without it"
            yield Item(directory, debian.SERVICE_DATA[directory], "dropped", doubt)
        for name in set(self.scan.names("user")) - debian.PLATFORM_USERS:
            doubt = "a baked user has no password, no keys and an empty home directory"
            yield Item(f"user:{name}", "local user", "baked", doubt=doubt)

    def _with_files(self, unit: str, item: Item, files: Mapping[str, Item]) -> Item:
        """A unit is baked only if new nodes get its unit files."""
        own = [files[path] for path in services.list_unit_files(unit) if path in files]
        lacking = [file.id for file in own if file.fate == "dropped"]
        # On onebaton's nodes, a file of the image is no item.
        if not (own or self._units[unit] or self.scan.is_own):
            lacking.append("its unit file")
        if item.fate != "baked" or not lacking:
            return item
        doubt = f"new nodes lack {', '.join(lacking)}: to bake the unit, bake or carry that too"
        return replace(item, fate="dropped", doubt=doubt)

    def _unit(self, unit: str) -> Item | None:
        package, is_preset = self._units[unit], unit in self.scan.names("preset")
        item = Item(f"unit:{debian.DEBIAN_UNITS.get(unit, unit)}", "enabled unit", "baked")
        if unit in debian.HYPERVISOR_UNITS:
            return replace(item, fate="dropped")
        if not package:
            return _propose_own_unit(unit, item)
        owner = self.package_items.get(package)
        # OpenNebula's units have the same names on all distributions.
        if package in self.scan.vendor_packages or owner is None:
            is_same = self.scan.is_like_image or package in self.scan.vendor_packages
            if package not in self.scan.vendor_packages and not services.is_harmless(unit):
                item = _propose_own_unit(unit, item)
            return item if is_same and not is_preset else None
        is_kept = owner.fate == "baked"
        if is_kept and unit in self._unknown.get(package, ()):
            doubt = f"to keep it, bake Debian's package with this service: {services.UNKNOWN}"
            return replace(item, fate="dropped", doubt=doubt, package=owner.id)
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
            package = self.scan.owners.get(f"/lib/systemd/system/{unit}", "")
            owner = (
                None if debian.is_platform_unit(unit, package) else self.package_items.get(package)
            )
            if owner is not None and owner.fate == "baked":
                yield Item(f"disabled:{unit}", "disabled unit", "baked", package=owner.id)


def _propose_own_unit(unit: str, item: Item) -> Item:
    """Propose the fate of a unit that no package's decision covers."""
    if snap := services.match_snap(unit):
        return replace(item, fate="dropped", group=f"unit:{snap[0]}", doubt=snap[1])
    if danger := services.find_danger(unit):
        return replace(item, fate="dropped", doubt=danger)
    if unit.endswith(".timer"):
        doubt = "baked, it moves to the new nodes; drop it if it serves the machine itself"
        return replace(item, doubt=doubt)
    return replace(item, doubt=services.UNKNOWN)


def _bare(relation: str) -> str:
    """The name in a relation such as ``python3:any (>= 3.9)``."""
    return re.sub(r":any$", "", relation.strip().partition(" ")[0])
