"""A machine's files in memory, and the tar archives in which they travel."""

import io
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Self


@dataclass(frozen=True, slots=True)
class File:
    """A file, or a symbolic ``link`` whose content is its target."""

    content: bytes
    mode: int = 0o640
    owner: str = "root"
    group: str = "oneadmin"
    link: bool = False

    @property
    def text(self) -> str:
        return self.content.decode("utf-8", "surrogateescape")

    def with_text(self, text: str) -> Self:
        return replace(self, content=text.encode("utf-8", "surrogateescape"))


#: Files by their path, without a leading slash.
Files = Mapping[str, File]


def read_files(archive: bytes) -> dict[str, File]:
    files = {}
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            if member.issym():
                target = member.linkname.encode("utf-8", "surrogateescape")
                files[member.name] = File(
                    target, member.mode, member.uname, member.gname, link=True
                )
            elif (content := tar.extractfile(member)) is not None:
                files[member.name] = File(content.read(), member.mode, member.uname, member.gname)
    return files


def pack_files(files: Files) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, file in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(file.content), file.mode
            member.uname, member.gname = file.owner, file.group
            if file.link:
                member.type, member.size, member.linkname = tarfile.SYMTYPE, 0, file.text
            tar.addfile(member, io.BytesIO(file.content))
    return packed.getvalue()
