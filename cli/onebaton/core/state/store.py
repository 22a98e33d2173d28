"""Keeps the state in a directory with atomic writes, and reads and writes its JSON records."""

import contextlib
import fcntl
import functools
import hashlib
import json
import os
import re
import tempfile
from collections.abc import Iterator
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Any, Generic, TypeVar

from pydantic import ConfigDict, TypeAdapter, ValidationError

from onebaton.core.errors import UnavailableError, UnreadableError
from onebaton.core.ports import Store
from onebaton.core.state.mounts import require_mounted

#: One part of a key between slashes: never empty, hidden, ``.`` or ``..``.
_PART = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._%+-]*", re.ASCII)
#: Prefix of files that are being written; no key starts with a dot.
_TEMPORARY = ".writing-"
#: The file that is locked while ``replace`` compares and writes.
_GUARD = ".guard"


def is_key(name: str) -> bool:
    return all(_PART.fullmatch(part) for part in name.split("/"))


def require_key(key: str) -> str:
    if not is_key(key):
        raise ValueError(f"not a key: {key!r}")
    return key


class DirectoryStore:
    """Implements ``Store`` with one file per key; raises UnavailableError."""

    def __init__(self, root: Path) -> None:
        require_mounted(root)
        self._root = root

    def read(self, key: str) -> bytes | None:
        path = self._path(key)
        with _explained("read", path), contextlib.suppress(FileNotFoundError):
            return path.read_bytes()
        return None

    def write(self, key: str, content: bytes) -> None:
        path = self._path(key)
        with _explained("write", path), self._temporary(path, content) as temporary:
            temporary.replace(path)
            _sync_directory(path.parent)

    def create(self, key: str, content: bytes) -> bool:
        path = self._path(key)
        with _explained("write", path), self._temporary(path, content) as temporary:
            # With O_EXCL other processes could read the file before it is complete.
            try:
                os.link(temporary, path)
            except FileExistsError:
                return False
            _sync_directory(path.parent)
        return True

    def replace(self, key: str, expected: bytes, content: bytes) -> bool:
        """Compare and swap: of several writers, one succeeds.

        Only this method takes the directory's lock, so never ``write`` a key that is replaced.
        """
        path = self._path(key)
        with _explained("write", path):
            path.parent.mkdir(parents=True, exist_ok=True)
            with (path.parent / _GUARD).open("ab") as guard:
                fcntl.flock(guard, fcntl.LOCK_EX)
                if self.read(key) != expected:
                    return False
                self.write(key, content)
        return True

    def delete(self, key: str) -> None:
        path = self._path(key)
        with _explained("remove", path), contextlib.suppress(FileNotFoundError):
            path.unlink()
            _sync_directory(path.parent)

    def keys(self, prefix: str) -> Iterator[str]:
        found = []
        for directory, _, names in os.walk(self._root):
            relative = Path(directory).relative_to(self._root)
            found += [(relative / name).as_posix() for name in names if not name.startswith(".")]
        yield from sorted(key for key in found if key.startswith(prefix))

    def _path(self, key: str) -> Path:
        return self._root / require_key(key)

    @contextlib.contextmanager
    def _temporary(self, path: Path, content: bytes) -> Iterator[Path]:
        path.parent.mkdir(parents=True, exist_ok=True)
        handle, name = tempfile.mkstemp(prefix=_TEMPORARY, dir=path.parent)
        temporary = Path(name)
        try:
            with os.fdopen(handle, "wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            yield temporary
        finally:
            # A rename has removed it already. A failure here does not mean that the write failed.
            with contextlib.suppress(OSError):
                temporary.unlink()


def _sync_directory(directory: Path) -> None:
    """Write a directory to the disk, so that a crash cannot lose a rename in it."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


@contextlib.contextmanager
def _explained(verb: str, path: Path) -> Iterator[None]:
    """Turn an OSError into an UnavailableError that reads "cannot ``verb`` ``path``"."""
    try:
        yield
    except OSError as error:
        raise UnavailableError(
            f"cannot {verb} {path}: {error.strerror}",
            resolution="Make the state directory readable and writable (`state` in cluster.yaml).",
        ) from error


T = TypeVar("T")
#: Version of the notes' format.
FORMAT = 1


@dataclass(eq=False)
class Note(Generic[T]):
    """A dataclass value in its own file, as ``{"format": 1, "note": ...}``.

    :param about: describes the file in messages.
    :param field: replaces the name ``note``; ``None`` puts the value's fields beside ``format``.
    """

    store: Store
    kind: type[T]
    _: KW_ONLY
    key: str
    about: str
    resolution: str
    field: str | None = "note"

    def load(self) -> T | None:
        """Read the value; ``None`` if there is none. Raises UnreadableError if it is damaged."""
        content = self.store.read(self.key)
        if content is None:
            return None
        what = f"{self.about} ({self.key} under `state`)"
        file = read_json(content, dict[str, object], what=what, resolution=self.resolution)
        if file.get("format") != FORMAT:
            raise UnreadableError(
                f"{what} cannot be read",
                details=[f"format {file.get('format')}; this version reads {FORMAT}"],
                resolution=self.resolution,
            )
        del file["format"]
        name = self.field or "note"
        value = json.dumps({name: None, **file} if self.field else {name: file}).encode()
        read: dict[str, T] = read_json(
            value,
            dict[str, self.kind],  # type: ignore[name-defined] # known at run time alone
            what=what,
            resolution=self.resolution,
            known_keys=True,
        )
        return read[name]

    def save(self, value: T) -> None:
        """Write the value; it is durable when this returns."""
        plain = _adapter(self.kind).dump_python(value, mode="json")  # type: ignore[arg-type] # types can be hashed
        file = {"format": FORMAT, **({self.field: plain} if self.field else plain)}
        self.store.write(self.key, json.dumps(file, indent=1).encode() + b"\n")

    def forget(self) -> None:
        """Remove the file, if it exists."""
        self.store.delete(self.key)


def read_json(
    content: bytes, kind: type[T], *, what: str, resolution: str, known_keys: bool = False
) -> T:
    """Parse JSON of type ``kind``; UnreadableError lists all problems of the file ``what``.

    :param known_keys: refuse unknown keys, which a later version may have written.
    """
    adapter: TypeAdapter[T] = _adapter(kind, known_keys=known_keys)  # type: ignore[arg-type] # types can be hashed
    try:
        return adapter.validate_json(content, strict=True)
    except ValidationError as error:
        raise UnreadableError(
            f"{what} cannot be read",
            details=[
                f"{'.'.join(map(str, problem['loc'])) or 'file'}: {problem['msg']}"
                for problem in error.errors(include_url=False, include_input=False)
            ],
            resolution=resolution,
        ) from None


@functools.cache
def _adapter(kind: Any, *, known_keys: bool = False) -> TypeAdapter[Any]:  # noqa: ANN401 - any type
    # Cached, because building an adapter takes longer than reading a file with it.
    return TypeAdapter(kind, config=ConfigDict(extra="forbid") if known_keys else None)


def canonical(data: object) -> bytes:
    """Serialise to canonical JSON, so that equal data has equal digests."""
    return json.dumps(
        data, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False
    ).encode()


def digest_of(data: object) -> str:
    return f"sha256:{hashlib.sha256(canonical(data)).hexdigest()}"
