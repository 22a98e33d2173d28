"""The lock file beside ``cluster.yaml``: which image the nodes of each version run.

It has a further entry for each version that was baked with ``--version``.
"""

import shlex
import tomllib
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated, Literal

import tomli_w
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from onebaton.core.errors import RefusedError, writing
from onebaton.core.model.image import Image, Schema
from onebaton.core.series.versions import version_key

LIMIT_BYTES = 4 << 20
_HEAD = "# Written by `onebaton bake` and `onebaton rebake`. Commit it, and do not edit it.\n"
#: It is passed to programs, and must not look like an option.
_Name = Annotated[str, Field(pattern=r"^[^-\s\p{Cc}][^\p{Cc}]*$")]


class ImageLockError(RefusedError):
    """The lock file cannot be read, or its image cannot be used."""


@dataclass(frozen=True, slots=True)
class LockedImage:
    """An entry of the lock file; :mod:`onebaton.machines.image.inputs` describes ``inputs``.

    :param repository: the URL of the packages' repository; empty for a local directory.
    """

    image: Image
    repository: str
    inputs: tuple[str, ...]
    packages: Mapping[str, str]


class _Entry(BaseModel):
    model_config = ConfigDict(extra="forbid")

    name: _Name
    digest: _Name
    registry: Annotated[str, Field(pattern=r"^(\w\S*@sha256:[0-9a-f]{64})?$")] = ""
    database: Schema
    platform: _Name
    base: str
    repository: str = ""
    recipe_digest: _Name
    built_at: _Name
    packer_version: _Name
    inputs: tuple[str, ...]
    packages: dict[str, str]


class _File(BaseModel):
    model_config = ConfigDict(extra="forbid")

    format: Literal[1]
    images: dict[Annotated[str, Field(pattern=r"^\d+(\.\d+)+$")], _Entry]


def locate_lock(config: Path) -> Path:
    return config.with_suffix(".lock")


def read_lock(path: Path) -> dict[str, LockedImage] | None:
    """The entries by version; ``None`` if there is no such file."""
    try:
        if path.stat().st_size > LIMIT_BYTES:
            raise _unreadable(path, f"it is larger than {LIMIT_BYTES >> 20} MiB")
        file = _File.model_validate(tomllib.loads(path.read_text("utf-8-sig")))
    except FileNotFoundError:
        return None
    except ValidationError as error:
        found = (f"{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in error.errors())
        raise _unreadable(path, *found) from None
    except (OSError, ValueError) as error:
        raise _unreadable(path, str(error)) from None
    return {version: _from_entry(version, entry) for version, entry in file.images.items()}


def write_lock(path: Path, entries: Mapping[str, LockedImage]) -> None:
    images = {version: _to_entry(entries[version]) for version in sorted(entries, key=version_key)}
    text = tomli_w.dumps({"format": 1, "images": images})
    temporary = path.with_name(f".{path.name}.new")
    with writing(path):
        temporary.write_text(_HEAD + text, "utf-8")
        temporary.replace(path)


def _from_entry(version: str, entry: _Entry) -> LockedImage:
    own = entry.model_dump(exclude={"database", "repository", "inputs", "packages"})
    image = Image(**own, version=version, schema=entry.database)
    return LockedImage(image, entry.repository, entry.inputs, entry.packages)


def _to_entry(locked: LockedImage) -> dict[str, object]:
    fields = asdict(locked.image)
    del fields["version"]
    fields["database"] = fields.pop("schema")
    entry = _Entry(
        **fields,
        repository=locked.repository,
        inputs=locked.inputs,
        packages=dict(sorted(locked.packages.items())),
    )
    return entry.model_dump(mode="json", exclude_defaults=True)


def _unreadable(path: Path, *details: str) -> ImageLockError:
    return ImageLockError(
        f"{path} cannot be read",
        details=details[:10],
        resolution="Restore the file from git. After a merge conflict, take one side of the whole "
        f"file (`git checkout --theirs -- {shlex.quote(str(path))}`), and run `onebaton bake`.",
    )
