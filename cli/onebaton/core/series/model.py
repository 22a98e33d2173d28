"""What the file of a series can say. All but its systems are changes since the series before."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from onebaton.core.series.downgrade.step import Downgrade
from onebaton.core.series.faults import Fault

#: What all releases have from a certain one on. "needs node packages": its drivers do not run with
#: the packages of an earlier series.
Trait = Literal["gRPC", "needs node packages", "safe live migration on thin LVM"]


@dataclass(frozen=True, slots=True)
class Systems:
    """The certified systems, by ``ID`` and ``VERSION_ID`` of ``os-release``.

    A version covers its point releases. A distribution that is left out is unknown, and so are the
    versions in ``unconfirmed``.
    """

    certified: Mapping[str, Sequence[str]]
    unconfirmed: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def supports(self, distribution: str, version: str) -> bool | None:
        """Whether the release supports this system; ``None`` if that is unknown."""

        def is_in(versions: Mapping[str, Sequence[str]]) -> bool:
            return any(f"{version}.".startswith(f"{v}.") for v in versions.get(distribution, ()))

        if distribution not in self.certified or not version or is_in(self.unconfirmed):
            return None
        return is_in(self.certified)


class MovedDrivers(NamedTuple):
    """The drivers' directory on the hosts has moved, and the node packages create the new one.

    :param helpers: the programs below ``former`` that the earlier drivers run with sudo. The new
        packages allow them only in another place.
    """

    former: str
    directory: str
    helpers: Sequence[str]


class NewDefault(NamedTuple):
    """A default in ``vmm_exec_kvm.conf``; the trials call its effect ``effect_id``."""

    section: str
    attribute: str
    value: str
    effect: str
    effect_id: str


class Misfit(NamedTuple):
    """From the release ``since`` on, an operation with all ``traits`` ends in another way.

    :param is_mutual: whether neither release can end the other's operation. Otherwise only the
        earlier release cannot end an operation of the later one.
    """

    since: str
    states: str
    traits: tuple[str, ...] = ()
    is_mutual: bool = False


class Harmless(NamedTuple):
    """Differences in the trials that no user notices; ``trials/effects.toml`` has the paths.

    :param paths: patterns, as are ``old`` and ``new`` for the values. An absent value is empty.
    :param ignoring: a regular expression: the values are equal without what it matches.
    :param new_only: only for objects that the trial has created.
    :param call: a pattern: only for these calls of ``calls.toml``.
    """

    paths: Sequence[str]
    why: str
    old: str = "*"
    new: str = "*"
    ignoring: str = "(?s).*"
    new_only: bool = False
    call: str = "*"


@dataclass(frozen=True, slots=True)
class Series:
    """The releases with one database schema, such as 7.4.0 and 7.4.1.

    :param beta: its first release, if that has a number below the series' own.
    :param compared: its last release whose source was compared with the other series. Without one,
        running operations are not handed over. Later patch releases count as known: none has ever
        changed a state's number, or removed a driver's message.
    :param systems: of front-ends and KVM nodes, by the first release that they apply to.
    :param traits: each with its first release.
    :param removed_packages: each with the package that replaces it, if there is one.
    :param removed_ports: the default ports of those packages' services.
    :param removed_drivers: by the kind of object that names them: host, datastore or network.
    :param messages: of the VM, datastore and marketplace drivers, separated by blanks.
    :param harmless: they apply only to a zone of an earlier series.
    :param key_tables: they hold private keys. In a clone they are empty, and ``oned`` refills them.
    :param interdependent: the rows that its migrator cannot convert one by one, as a condition in
        SQL for each table. Each batch of a stand-by migrates them all.
    :param downgrade: undoes its migrator.
    """

    name: str
    beta: str = ""
    compared: str = ""
    systems: Mapping[str, Systems] = field(default_factory=dict)
    traits: Mapping[Trait, str] = field(default_factory=dict)
    removed_packages: Mapping[str, str] = field(default_factory=dict)
    removed_ports: Mapping[str, str] = field(default_factory=dict)
    removed_drivers: Mapping[str, Sequence[str]] = field(default_factory=dict)
    moved_drivers: MovedDrivers | None = None
    new_defaults: Sequence[NewDefault] = ()
    messages: str = ""
    misfits: Sequence[Misfit] = ()
    harmless: Sequence[Harmless] = ()
    faults: Sequence[Fault] = ()
    key_tables: Sequence[str] = ()
    interdependent: Mapping[str, str] = field(default_factory=dict)
    downgrade: Downgrade | None = None

    @property
    def first(self) -> str:
        """Its first release."""
        return self.beta or f"{self.name}.0"
