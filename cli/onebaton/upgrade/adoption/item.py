"""An inventory item: something that a front-end has and a fresh image lacks."""

from dataclasses import dataclass

from onebaton.core.config.inventory import Fate


@dataclass(frozen=True, slots=True)
class Item:
    """An item with its proposed fate.

    :param id: an absolute path, or ``KIND:NAME``.
    :param what: a short description.
    :param doubt: why the operator must decide; empty if the proposed fate is obvious.
    :param value: compared between servers: a digest, the target of a link, the address of a host.
    :param entry: for the fate ``declared``: the name of its list, and an entry or a tuple of them.
    :param group: an entry that stands for this item and others: a directory, or a pattern.
    :param package: the item of the package that it belongs to. It is dropped with that package.
    :param servers: those that have it.
    """

    id: str
    what: str
    fate: Fate
    doubt: str = ""
    value: str = ""
    entry: tuple[str, object] | None = None
    group: str = ""
    package: str = ""
    servers: tuple[str, ...] = ()
    may_hold_secret: bool = False

    @property
    def is_kept_file(self) -> bool:
        return self.id.startswith("/") and self.fate in ("baked", "carried")

    @property
    def name(self) -> str:
        """Its name in ``cluster.yaml`` and in messages."""
        return self.group or self.id
