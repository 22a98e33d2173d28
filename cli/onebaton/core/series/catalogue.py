"""Finds the files of the series, and answers questions about a release from them."""

import importlib
import pkgutil
from collections.abc import Iterable
from functools import cache

from onebaton.core.series import releases
from onebaton.core.series.faults import Fault
from onebaton.core.series.model import MovedDrivers, Series, Systems, Trait
from onebaton.core.series.versions import numbers_of, version_key


@cache
def list_series() -> tuple[Series, ...]:
    """The oldest first."""
    names = (module.name for module in pkgutil.iter_modules(releases.__path__))
    found = (importlib.import_module(f"{releases.__name__}.{name}").SERIES for name in names)
    return tuple(sorted(found, key=lambda series: version_key(series.name)))


def find_series(release: str) -> Series | None:
    numbers = numbers_of(release)
    for series in list_series():
        if numbers_of(series.first) <= numbers and numbers[:2] <= version_key(series.name):
            return series
    return None


def series_of(release: str) -> str:
    """Its name, also if it has no file."""
    series = find_series(release)
    return series.name if series else ".".join(map(str, version_key(release)[:2]))


def is_older_series(release: str, other: str) -> bool:
    """An empty release is unknown, and neither older nor newer."""
    names = [version_key(series_of(one)) for one in (release, other)]
    return bool(release and other) and names[0] < names[1]


def list_crossed(old: str, new: str) -> list[Series]:
    """The series whose changes an upgrade brings."""
    return [s for s in list_series() if numbers_of(old) < numbers_of(s.first) <= numbers_of(new)]


def newest_release() -> str:
    """The default of new zones: the first final release of the newest series that has one."""
    finals = ((f"{series.name}.0", series.compared) for series in list_series())
    return [final for final, compared in finals if numbers_of(final) <= numbers_of(compared)][-1]


def oldest_series() -> str:
    return list_series()[0].name


def first_with(trait: Trait) -> str:
    return next(series.traits[trait] for series in list_series() if trait in series.traits)


def has_trait(release: str, trait: Trait) -> bool:
    return numbers_of(first_with(trait)) <= numbers_of(release)


def supports_grpc(release: str) -> bool:
    """Whether its ``oned`` serves gRPC, and reads the servers' ENDPOINT_GRPC."""
    return has_trait(release, "gRPC")


def find_systems(release: str) -> Systems | None:
    series = find_series(release)
    listed = series.systems if series else {}
    begun = [first for first in listed if numbers_of(first) <= numbers_of(release)]
    return listed[max(begun, key=numbers_of)] if begun else None


def find_removed(release: str) -> dict[tuple[str, str], str]:
    """The series that removed each driver that a release lacks, by kind of user and driver."""
    return {
        (kind, driver): series.name
        for series in list_crossed("", release)
        for kind, drivers in series.removed_drivers.items()
        for driver in drivers
    }


def find_moved_drivers(old: str, new: str) -> MovedDrivers | None:
    moves = [series.moved_drivers for series in list_crossed(old, new) if series.moved_drivers]
    return moves[-1] if moves else None


def list_driver_directories() -> list[str]:
    """Where a host of any series has its drivers by default."""
    moves = (series.moved_drivers for series in list_series())
    return [directory for move in moves if move for directory in (move.former, move.directory)]


def name_unknown_messages(messages: Iterable[str]) -> str:
    """Of ``machines/image/driver_messages.sh``. Their results would not be handed over."""
    known = {message for series in list_series() for message in series.messages.split()}
    return ", ".join(sorted({*messages} - known))


def list_faults() -> list[Fault]:
    return [fault for series in list_series() for fault in series.faults]


def list_new_faults(running: str, target: str) -> list[Fault]:
    """List the faults that the target release has and the running release lacks."""
    return [fault for fault in list_faults() if fault.is_in(target) and not fault.is_in(running)]
