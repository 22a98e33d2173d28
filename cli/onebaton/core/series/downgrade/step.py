"""The inverse of one migrator, as the file of a series describes it."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from onebaton.core.series.downgrade.rows import Ref, Row, remove

#: The tables with quotas; the last has the default ones.
QUOTAS = ("user_quotas", "group_quotas", "system_attributes")
#: A VM takes some of its settings from its host or cluster, and all others from a template.
VM_SETTINGS = ("vm_pool", "template_pool", "host_pool", "cluster_pool")
#: The remedy for a feature in those tables.
RECONFIGURE = (
    "Remove the attribute (`onevm updateconf` while the VM is powered off, or `update` of the "
    "template, host or cluster), or terminate the VM."
)


class NewDatabase(Protocol):
    def read(self, table: str, oid: int) -> Row | None: ...

    def search(self, table: str, text: str) -> Iterable[Row]:
        """The rows whose body contains the text."""


@dataclass(frozen=True, slots=True)
class Subject:
    """A row during its conversion.

    :param row: is changed in place.
    :param old: the same row in the old database, if it exists there.
    :param annotations: what :attr:`Downgrade.annotate` has found for it.
    """

    row: Row
    old: Row | None
    database: NewDatabase
    annotations: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Feature:
    """Something that releases before ``since`` cannot hold or run.

    :param xpath: selects something in the body of a row that uses it.
    :param markers: every such body contains one of them; they narrow the search in a large table.
    :param referred: a table and an XPath. Then ``xpath`` selects ids in that table, and the feature
        is used only if this XPath selects something in such a row.
    :param is_ignored: older releases ignore it, so an object that had it at the cut may keep it.
    """

    id: str
    since: str
    what: str
    tables: tuple[str, ...]
    xpath: str
    remedy: str
    markers: tuple[str, ...] = ("",)
    referred: tuple[str, str] | None = None
    is_ignored: bool = False


@dataclass(frozen=True, slots=True)
class Setting:
    """As :class:`Feature`, for a line of a front-end's file that matches an extended regex."""

    id: str
    since: str
    what: str
    file: str
    pattern: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Declared:
    """A difference that remains after the migrator has upgraded a converted row again.

    :param paths: a regex for whole paths of ``rows.list_differences``.
    :param effect: for the report; empty if nothing of it is visible to users.
    :param omitted: an XPath of elements that are dropped whole. They are removed before the
        comparison, because the paths of their siblings depend on them.
    :param applies: whether the new release's row may differ at a path that matches.
    """

    tables: tuple[str, ...]
    paths: str
    effect: str
    omitted: str = ""
    applies: Callable[[Row, str], bool] = lambda _row, _path: True


Convert = Callable[[Subject], None]


def strip(*xpaths: str) -> Convert:
    """A conversion that removes what these XPaths select in a row's body, in their order."""

    def convert(subject: Subject) -> None:
        with subject.row.edit() as root:
            for xpath in xpaths:
                remove(root, xpath)

    return convert


@dataclass(frozen=True, slots=True)
class Downgrade:
    """Undoes the vendor's ``onedb/local/OLDER_to_NEWER.rb``.

    :param conversions: each with its tables; it raises ValueError for a row that it cannot convert.
    :param added: the new tables, and the new columns as ``table.column``. They are left out.
    :param emptied: old tables whose rows are void since the migration, with the effect of that.
    :param drivers: the new ones, as paths below ``remotes/``.
    :param drops: whether the migrator drops this old row. Then its absence is no deletion.
    :param annotate: finds what other rows say about an object.
    """

    older: str
    newer: str
    conversions: Sequence[tuple[Sequence[str], Convert]]
    declared: Sequence[Declared]
    features: Sequence[Feature]
    settings: Sequence[Setting] = ()
    added: Sequence[str] = ()
    emptied: Mapping[str, str] = field(default_factory=dict)
    drivers: Sequence[str] = ()
    drops: Callable[[Row], bool] = lambda _row: False
    annotate: Callable[[NewDatabase], Mapping[Ref, Sequence[str]]] = lambda _database: {}
