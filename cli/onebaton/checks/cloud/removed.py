"""What goes with the inputs that the repository has removed since a node was created. No I/O.

A port is no loss if the repository gave it to the old leader, has taken its cause away, and the new
nodes show just that: its unit is gone, or runs without the port. A service that fails is a loss.
So is whatever a person has added, because no input of the image accounts for it.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from onebaton.machines.node.inspection.listening import OPENNEBULA_UNITS, is_operator_port

_NUMBER = re.compile(r"(?<![\w.])\d{2,5}(?![\w.])")
_ADDRESS = re.compile(r"^\s*:?(?:host|bind):.*", re.MULTILINE)
_OF_SERVICE = re.compile(r"/etc/one/(?:one)?(\w+)-server\.conf")
_OF_ONED = ("/etc/one/oned.conf", "/etc/one/monitord.conf")


@dataclass(frozen=True, slots=True)
class Removal:
    """The inputs of a node that the repository no longer has.

    :param named: the packages that it no longer names.
    :param absent: all packages that the new image lacks.
    :param units: those that it no longer enables.
    :param files: the former digest and the present text of each baked file that it has changed or
        removed.
    :param settings: the former and the present text of each such file of the overlay.
    :param programs: scripts of the bake that it has changed or removed. Their effect is unknown.
    """

    named: frozenset[str] = frozenset()
    absent: frozenset[str] = frozenset()
    units: frozenset[str] = frozenset()
    files: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    settings: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    programs: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return any((self.named, self.units, self.files, self.settings, self.programs))


@dataclass(frozen=True, slots=True)
class Unit:
    """``is_baked``: its file is as the image had it. ``is_wanted``: something may start it."""

    path: str = ""
    package: str = ""
    is_baked: bool = False
    is_wanted: bool = False
    is_active: bool = False


@dataclass(frozen=True, slots=True)
class Origins:
    """What ``origins.sh`` prints.

    :param ports: the unit of each listening port.
    :param needed: the packages that were asked about, and all that they need.
    :param numbers: those in each file that was asked about, unless it was edited by hand.
    """

    ports: Mapping[int, str] = field(default_factory=dict)
    units: Mapping[str, Unit] = field(default_factory=dict)
    needed: frozenset[str] = frozenset()
    numbers: Mapping[str, frozenset[int]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Departure:
    """An item of the cloud's checks that goes on purpose.

    :param cause: the input that it goes with.
    :param proof: what new nodes have to show. A service of the leader does not run there yet.
    :param is_certain: whether it is known to go before the new nodes exist.
    """

    item: str
    cause: str
    unit: str = ""
    proof: Literal["unit-gone", "unit-runs", "none"] = "none"
    is_certain: bool = False

    def is_shown_by(self, node: Origins) -> bool:
        unit = node.units.get(self.unit, Unit())
        if self.item in {f"port:{port}" for port in node.ports} and self.proof != "none":
            return False
        return {"unit-gone": not unit.is_wanted, "unit-runs": unit.is_active}.get(self.proof, True)

    def __str__(self) -> str:
        unit = f" of {self.unit}" if self.unit else ""
        verb = "goes" if self.is_certain else "may go"
        return f"{self.item.replace(':', ' ')}{unit} {verb} with {self.cause}"


def parse_origins(output: str) -> Origins:
    ports, units, needed, numbers = {}, {}, set(), {}
    for line in output.splitlines():
        match line.split("\t"):
            case ["port", port, _, unit]:
                ports[int(port)] = unit
            case ["unit", name, path, package, origin, state, activity]:
                is_wanted = bool(path) and not state.startswith(("disabled", "masked"))
                units[name] = Unit(
                    path, package, origin == "baked", is_wanted, activity == "active"
                )
            case ["needed", name]:
                needed.add(name)
            case ["numbers", path, found]:
                numbers[path] = _find_numbers(found)
    return Origins(ports, units, frozenset(needed), numbers)


def list_departures(removal: Removal, leader: Origins, kept: Collection[int]) -> list[Departure]:
    """:param kept: ports that the zone needs, whatever was removed."""
    causes = (
        _find_causes(removal, leader, port, unit)
        for port, unit in sorted(leader.ports.items())
        if port not in kept and (unit in OPENNEBULA_UNITS or is_operator_port(port, unit))
    )
    return [departure for found in causes for departure in found]


def _find_causes(removal: Removal, leader: Origins, port: int, name: str) -> Iterator[Departure]:
    item, unit = f"port:{port}", leader.units.get(name)
    if unit is None:
        return
    if unit.package in removal.absent and (unit.package in leader.needed or removal.programs):
        yield Departure(item, f"the package {unit.package}", name, "unit-gone", is_certain=True)
    elif name in OPENNEBULA_UNITS:
        paths = (
            path for path, texts in removal.settings.items() if _moves(name, port, path, texts)
        )
        yield from (Departure(item, f"the former settings of {path}", name) for path in paths)
    else:
        if name in removal.units or unit.path in removal.files:
            yield Departure(item, f"the unit {name}", name, "unit-gone")
        elif removal.programs and unit.is_baked:
            yield Departure(item, f"the former {', '.join(removal.programs)}", name, "unit-gone")
        for path, (_, text) in removal.files.items():
            if port in leader.numbers.get(path, frozenset()) - _find_numbers(text):
                yield Departure(item, f"the former {path}", name, "unit-runs")


def _moves(unit: str, port: int, path: str, texts: Sequence[str]) -> bool:
    """Whether a change of the overlay may take a port of OpenNebula from the virtual IP."""
    former, present = texts
    if service := _OF_SERVICE.fullmatch(path):
        if unit != f"opennebula-{service[1]}.service":
            return False
        if {*_ADDRESS.findall(former)} - {*_ADDRESS.findall(present)}:
            return True
    elif path not in _OF_ONED or unit != "opennebula.service":
        return False
    return port in _find_numbers(former) - _find_numbers(present)


def _find_numbers(text: str) -> frozenset[int]:
    return frozenset(map(int, _NUMBER.findall(re.sub("#.*", "", text))))
