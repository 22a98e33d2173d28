"""What kept files refer to, and which of that new nodes will certainly lack. Pure.

This is a forecast, made before there is an image. A rollout looks the same references up on the
new nodes themselves (``checks/cloud/local.sh``).
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from onebaton.core.config.inventory import Fate, can_move, is_below
from onebaton.core.config.packages import describe_removal, is_removed, list_removed_ports
from onebaton.core.util.lists import grouped, name_some
from onebaton.machines.node_files.carried import debian_path
from onebaton.upgrade.adoption import debian
from onebaton.upgrade.adoption.files import CARRIED_BYTES
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Scan
from onebaton.upgrade.adoption.services import list_unit_files
from onebaton.upgrade.adoption.software import Software

#: The origins of the references in OpenNebula's own settings, and in its objects and their drivers.
SETTINGS, OBJECTS = "/etc/one", "objects"
PASSWORD_ITEM = "database-password:oned"  # noqa: S105 - a name
#: The packages of Python's modules, except for its standard library.
_PYTHON_MODULE = re.compile(r"python3-(?!libs$|minimal$)[\w.-]+")
#: Every node has these, although no package owns them.
_STANDARD_DIRECTORIES = ("/home", "/media", "/mnt", "/opt", "/root", "/srv")
#: Packages and the platform create files there that no package owns.
_may_be_generated = debian.match_names(
    "/etc /usr /bin /sbin /lib* /var/lib /var/cache /var/log /var/spool /var/mail /var/www/html"
)


@dataclass(frozen=True, slots=True)
class Need:
    """A reference that resolves on a front-end.

    :param origin: the unit, crontab or settings; ``file`` is that, or a script that it names.
    :param place: the path that provides it.
    :param package: the package with that path.
    :param package_item: the item that decides whether new nodes get that package, if one does.
    :param is_foreign: the front-end has another distribution than new nodes.
    """

    server: str
    origin: str
    file: str
    kind: str
    name: str
    place: str
    can_carry: bool
    package: str
    package_item: str
    is_foreign: bool = False

    @property
    def is_data(self) -> bool:
        """Whether an object takes the file into a VM's context. ``file`` names that object."""
        return self.origin == OBJECTS and not self.file.startswith("/")

    @property
    def item(self) -> str:
        """Its name in ``inventory.dropped``, and in the checks of a rollout."""
        if self.origin.startswith("hook:"):
            return self.origin
        is_bare = self.kind in ("path", "program", "interpreter")
        return f"reference:{self.name if is_bare else f'{self.kind}:{self.name}'}"


def parse_needs(server: str, rows: Iterable[Sequence[str]], machine: Scan) -> Iterator[Need]:
    software = Software(machine, frozenset())
    for origin, file, kind, name, found_at, shape, size, package in rows:
        can_carry = shape == "f" and int(size) <= CARRIED_BYTES and can_move(found_at)
        owner = software.package_items.get(package)
        # The image has platform packages of its own, and other distributions have other names.
        is_certain = machine.is_like_image and not debian.is_platform_package(package)
        item = owner.id if owner and is_certain else ""
        files = debian_path(origin), debian_path(file)
        place, is_foreign = debian_path(found_at), not machine.is_like_image
        yield Need(server, *files, kind, name, place, can_carry, package, item, is_foreign)


def keep_needed(items: Iterable[Item], needs: Iterable[Need]) -> Iterator[Item]:
    """Carry the files that objects need, although their names are those of a machine's own."""
    needed = {need.place for need in needs if need.is_data and need.can_carry}
    for item in items:
        is_lost = item.id in needed and item.fate == "dropped" and not item.doubt
        yield replace(item, fate="carried", group="", package="") if is_lost else item


@dataclass(frozen=True)
class Forecast:
    """Judges needs by the fates of an inventory.

    :param items: by id, each with the fate that it has or is proposed to get.
    :param fate_of: the configured fate of any path or item.
    :param version: of OpenNebula on the new nodes.
    """

    items: Mapping[str, Item]
    fate_of: Callable[[str], Fate | None]
    mount_points: Sequence[str]
    version: str

    def list_unmet(self, needs: Iterable[Need]) -> Iterator[Item]:
        """A decision for each thing that new nodes would lack."""
        open_needs = (n for n in needs if self._is_kept(n) and self.fate_of(n.item) is None)
        judged = ((self._judge(need), need) for need in open_needs)
        for pairs in grouped((item.id, (item, need)) for item, need in judged if item).values():
            files = name_some(sorted({need.file for _, need in pairs}), 5)
            servers = tuple(dict.fromkeys(need.server for _, need in pairs))
            yield replace(pairs[0][0], what=f"needed by {files}", servers=servers)

    def _is_kept(self, need: Need) -> bool:
        if need.origin in (SETTINGS, OBJECTS):
            return need.kind == "path" and not need.package
        if need.origin.startswith("hook:"):
            return need.kind == "library"
        units = (item for item in self.items.values() if item.id.startswith("unit:"))
        users = {unit.fate for unit in units if need.origin in list_unit_files(unit.id[5:])}
        origin = self.items.get(need.origin)
        return origin is not None and origin.fate != "dropped" and users != {"dropped"}

    def _judge(self, need: Need) -> Item | None:
        dropped = Item(need.item, "", "dropped")
        if need.kind == "password":
            doubt = "each new node gives oned a random password, unless database.password is set"
            return replace(dropped, id=PASSWORD_ITEM, doubt=doubt)
        package = list_removed_ports().get(need.name, "") if need.kind == "port" else need.package
        if is_removed(package, self.version):
            remedy = "Point a proxy at FireEdge's port 2616, which serves the consoles too"
            return replace(dropped, doubt=f"{describe_removal(package)}. {remedy}")
        if owner := self.items.get(need.package_item):
            is_lost = owner.fate == "dropped" and self.fate_of(f"package:{package}") != "baked"
            doubt = f"new nodes lack {need.name}: bake package:{package}"
            return replace(dropped, doubt=doubt) if is_lost else None
        if need.is_foreign and need.kind == "library" and _PYTHON_MODULE.fullmatch(package):
            return self._judge_module(need)
        return self._judge_path(need) if need.place and not package else None

    def _judge_module(self, need: Need) -> Item | None:
        """Distributions mostly agree on the names of Python's packages."""
        item = f"package:{need.package.lower()}"
        if self.fate_of(item) is not None or item in self.items:
            return None
        doubt = f"new nodes lack the module {need.name}: check that Debian's package has this name"
        return Item(item, "", "baked", doubt)

    def _judge_path(self, need: Need) -> Item | None:
        path, fate = need.place, self.fate_of(need.place)
        below = [item for item in self.items.values() if is_below(item.id, path)]
        is_provided = fate not in (None, "dropped") or any(i.fate != "dropped" for i in below)
        if is_provided or any(is_below(path, mount) for mount in self.mount_points):
            return None
        is_standard = path in _STANDARD_DIRECTORIES or debian.is_platform_file(path)
        is_operators_data = need.is_data and bool(below)
        if (is_standard and not is_operators_data) or (not below and _may_be_generated(path)):
            return None
        doubt = f"new nodes lack {path}"
        if fate is None and not below and need.can_carry:
            return Item(path, "", "carried", doubt)
        remedy = "put it on shared storage, as a node's own disk is replaced with the node"
        remedy = f"bake or carry {below[0].name}" if below else remedy
        return Item(need.item, "", "dropped", f"{doubt}: {remedy}")
