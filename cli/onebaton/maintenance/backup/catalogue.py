"""Which disks and images a backup has, and in which archive each of them is. No I/O.

An archive is stored once, and later catalogues refer to it while its entries stay the same.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from onebaton.core.util.lists import grouped
from onebaton.zone.localfiles.model import Copy, Entry

#: An archive is always read whole. Only a single entry makes it larger than this.
ARCHIVE_KIB = 4 << 20
#: The entries of an archive are stored again once they are less than this share of it.
LEAST_SHARE = 0.5


@dataclass(frozen=True, slots=True)
class Stored:
    """One version of an entry; ``archive`` is a path in the repository."""

    directory: str
    entry: Entry
    archive: str

    @property
    def path(self) -> str:
        return f"{self.directory}/{self.entry.name}"


@dataclass(frozen=True, slots=True)
class Catalogue:
    """At most one version of each path.

    :param sizes_kib: of each archive, with the entries that are no longer listed.
    """

    entries: tuple[Stored, ...] = ()
    sizes_kib: Mapping[str, int] = field(default_factory=dict)

    def keep(self, entries: Iterable[Stored], more_kib: Mapping[str, int] = {}) -> "Catalogue":
        """A catalogue of these entries alone. Of two with one path, the later one counts."""
        kept = sorted({one.path: one for one in entries}.values(), key=lambda one: one.path)
        sizes = {**self.sizes_kib, **more_kib}
        return Catalogue((*kept,), {one.archive: sizes[one.archive] for one in kept})

    def by_archive(self) -> dict[str, list[Stored]]:
        return grouped((one.archive, one) for one in self.entries)

    def list_reusable(self) -> dict[tuple[str, str], Stored]:
        """By path and version. Without this limit, deleted disks would stay in the repository."""
        used = Counter[str]()
        for one in self.entries:
            used[one.archive] += one.entry.size_kib
        return {
            (one.path, one.entry.version): one
            for one in self.entries
            if used[one.archive] >= LEAST_SHARE * self.sizes_kib[one.archive]
        }


def divide(copies: Sequence[Copy]) -> Iterator[list[Copy]]:
    """The copies of each new archive. They are of one directory."""
    for own in grouped((copy.directory, copy) for copy in copies).values():
        batch, size_kib = list[Copy](), 0
        for copy in own:
            if batch and size_kib + copy.entry.size_kib > ARCHIVE_KIB:
                yield batch
                batch, size_kib = [], 0
            batch.append(copy)
            size_kib += copy.entry.size_kib
        yield batch
