"""An image's archive without the layers that a host has already.

podman needs a file for each layer, but does not read one whose digest it knows. So those are empty.
"""

import io
import json
import tarfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

_CHUNK_BYTES = 1 << 20
_MANIFEST = "manifest.json"


@dataclass(frozen=True, slots=True)
class Delta:
    """``members`` are those of ``archive``, which ``podman save`` has written, but its manifest."""

    archive: Path
    members: Sequence[tarfile.TarInfo]
    manifest: dict[str, Any]

    @classmethod
    def of(cls, archive: Path, present: Iterable[Sequence[str]]) -> Self:
        """``present`` has the layers' digests of each image on the host, the lowest first."""
        with tarfile.open(archive) as tar:
            (manifest,) = _read_json(tar, _MANIFEST)
            digests = _read_json(tar, manifest["Config"])["rootfs"]["diff_ids"]
            members = [member for member in tar.getmembers() if member.name != _MANIFEST]
        bases = {(*image[:count],) for image in present for count in range(1, len(image) + 1)}
        shared = sum((*digests[:count],) in bases for count in range(1, len(digests) + 1))
        files = manifest["Layers"]
        for member in members:
            if member.name in files[:shared] and member.name not in files[shared:]:
                member.size = 0
                member.pax_headers = {}
        return cls(archive, members, manifest)

    @property
    def size(self) -> int:
        """The size in bytes, without the headers."""
        return sum(member.size for member in self.members)

    def read(self, name: str) -> Iterator[bytes]:
        """The image arrives with this name: podman's daily timer removes one that has none."""
        manifest = json.dumps([self.manifest | {"RepoTags": [name]}]).encode()
        header = tarfile.TarInfo(_MANIFEST)
        header.size = len(manifest)
        yield header.tobuf() + manifest + bytes(-header.size % tarfile.BLOCKSIZE)
        with self.archive.open("rb") as file:
            for member in self.members:
                yield member.tobuf()
                file.seek(member.offset_data)
                for done in range(0, member.size, _CHUNK_BYTES):
                    yield file.read(min(_CHUNK_BYTES, member.size - done))
                yield bytes(-member.size % tarfile.BLOCKSIZE)
        yield bytes(2 * tarfile.BLOCKSIZE)


def _read_json(tar: tarfile.TarFile, name: str) -> Any:  # noqa: ANN401 - podman's own JSON
    return json.load(tar.extractfile(name) or io.BytesIO())
