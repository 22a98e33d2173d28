"""The disks and images in a repository: archives of entries, and catalogues of these."""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pydantic import TypeAdapter

from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.state.store import read_json
from onebaton.core.util.lists import name_some
from onebaton.maintenance.backup.catalogue import Catalogue, Stored, divide
from onebaton.maintenance.backup.restic import Restic, Snapshot
from onebaton.zone.localfiles.archives import ARCHIVE_END, Archives
from onebaton.zone.localfiles.model import NAMED, Copy

#: The paths of all catalogues and archives begin with this.
PREFIX = "/disks-"
_DAMAGED = "Check the repository with `onebaton backup verify`, and use another backup."


@dataclass(frozen=True, slots=True)
class DiskStore:
    """``snapshots`` are the repository's catalogues and archives, by their paths."""

    restic: Restic
    snapshots: Mapping[str, Snapshot]

    @classmethod
    def of(cls, restic: Restic, stored: Sequence[Snapshot]) -> "DiskStore":
        return cls(restic, {one.path: one for one in stored if one.path.startswith(PREFIX)})

    def read_catalogue(self, path: str) -> Catalogue:
        """A backup without disks has no path."""
        if not path:
            return Catalogue()
        content = self.restic.read_to_memory(self.find(path))
        return read_json(content, Catalogue, what=f"the backup's {path}", resolution=_DAMAGED)

    def find(self, path: str) -> Snapshot:
        if path not in self.snapshots:
            raise StepFailedError(f"the backup's {path} is missing", resolution=_DAMAGED)
        return self.snapshots[path]

    def save_catalogue(self, catalogue: Catalogue, *, at: float, tags: Mapping[str, str]) -> str:
        path = f"{PREFIX}{secrets.token_hex(8)}.json"
        self.restic.save(path, TypeAdapter(Catalogue).dump_json(catalogue), at=at, tags=tags)
        return path

    def save(
        self, archives: Archives, copies: Sequence[Copy], *, at: float, tags: Mapping[str, str]
    ) -> Iterator[Catalogue]:
        """Yields each new archive's entries, without those that have changed while it was read."""
        for batch in divide(copies):
            path, host = f"{PREFIX}{secrets.token_hex(8)}.tar", batch[0].host
            source = lambda: archives.pack(batch)  # noqa: B023, E731 - called at once
            self.restic.save_large(path, source, at=at, tags=tags, ending=ARCHIVE_END)
            stored = [Stored(copy.directory, copy.entry, path) for copy in batch]
            size_kib = sum(one.entry.size_kib for one in stored)
            yield Catalogue((*_list_present(archives, host, stored),), {path: size_kib})

    def load(
        self, archives: Archives, catalogue: Catalogue, host: SshTarget
    ) -> Iterator[list[Copy]]:
        """Yields the host's new copies of each archive, which are hidden.

        restic authenticates their contents. Their names, sizes and times are compared here.
        """
        for path, stored in self._count(catalogue, f"restoring disks and images on {host.name}"):
            size_kib, entries = catalogue.sizes_kib[path], [one.entry for one in stored]
            with self.restic.read(self.find(path)) as source:
                copies = archives.unpack(source, size_kib, host, stored[0].directory, entries)
            arrived = {copy.path for copy in copies}
            if wrong := [one.path for one in stored if one.path not in arrived]:
                raise StepFailedError(
                    f"the files of the backup differ from its list: {name_some(wrong, NAMED)}",
                    resolution=f"The file system of {host.name} has to keep modification times in "
                    f"microseconds. If it does: {_DAMAGED}",
                )
            yield copies

    def compare(self, archives: Archives, catalogue: Catalogue, host: SshTarget) -> int:
        """Compare the contents of the versions that the host still has; returns their number."""
        count = 0
        for path, stored in self._count(catalogue, f"comparing disks and images with {host.name}"):
            if not _list_present(archives, host, stored):
                continue
            with self.restic.read(self.find(path)) as source:
                differing = archives.compare(source, host, stored[0].directory)
            present = _list_present(archives, host, stored)
            if wrong := [one.path for one in present if one.entry.name in differing]:
                raise StepFailedError(
                    f"the backup has other contents than {host.name}: {name_some(wrong, NAMED)}",
                    details=["their sizes and modification times are the same"],
                    resolution="Check that machine's disk, and which version is intact. To store "
                    "that machine's version, `touch` its files, and run `onebaton backup`.",
                )
            count += len(present)
        return count

    def _count(self, catalogue: Catalogue, what: str) -> Iterator[tuple[str, list[Stored]]]:
        archives = catalogue.by_archive()
        for number, item in enumerate(archives.items(), start=1):
            self.restic.reporter.progress(f"{what}: archive {number} of {len(archives)}")
            yield item


def _list_present(archives: Archives, host: SshTarget, stored: Sequence[Stored]) -> list[Stored]:
    """Those of one directory that the host has in use, in this version."""
    directory, names = stored[0].directory, [one.entry.name for one in stored]
    found = archives.list_files(host, also=[directory], names=names).at(directory).entries
    versions = {(name, entry.version) for name, entry in found.items()}
    return [one for one in stored if (one.entry.name, one.entry.version) in versions]
