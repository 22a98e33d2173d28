"""Packs the running onebaton and its dependencies as wheels, from their installed files."""

import base64
import csv
import hashlib
import io
import re
import zipfile
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

import onebaton
from onebaton.core.errors import UsageError
from onebaton.core.templates import part

_PURE = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
#: What an installer or a run has added to a package.
_ADDED = re.compile(
    r"(^|/)(\.\.|__pycache__|\.terraform)/|\.egg-info/"
    r"|^[^/]+\.dist-info/(RECORD|INSTALLER|REQUESTED|direct_url\.json|uv_\w+\.json)$"
)


def list_installed() -> dict[str, metadata.Distribution]:
    """onebaton, and all that it needs on this Python."""
    found, waiting, seen = {}, [("onebaton", "")], set()
    while waiting:
        if (wanted := waiting.pop()) in seen:
            continue
        seen.add(wanted)
        name, extra = wanted
        installed = next(iter(metadata.distributions(name=name)), None)
        if installed is None or installed.files is None:
            raise UsageError(
                f"this onebaton cannot be pinned: pip has not installed {name}",
                resolution="Run one from a virtual environment (docs/install.md).",
            )
        found[name] = installed
        for needed in map(Requirement, installed.requires or ()):
            if needed.marker is None or needed.marker.evaluate({"extra": extra}):
                waiting += [(canonicalize_name(needed.name), one) for one in ("", *needed.extras)]
    return found


def _list_files(name: str, installed: metadata.Distribution) -> Iterator[tuple[str, Path]]:
    files = ((str(file), Path(file.locate())) for file in installed.files or ())
    if name != "onebaton":
        yield from files
        return
    # In a checkout, the installation only points at the source.
    yield from ((place, path) for place, path in files if ".dist-info/" in place)
    parts = {f"onebaton/_parts/{one}": part(one) for one in ("packer", "terraform", "templates")}
    for place, root in {"onebaton": Path(onebaton.__file__).parent, **parts}.items():
        yield from ((f"{place}/{path.relative_to(root)}", path) for path in root.rglob("*"))


def pack_wheel(name: str, installed: metadata.Distribution) -> tuple[str, bytes]:
    """A wheel's name and content. The same files give the same bytes."""
    listed = _list_files(name, installed)
    paths = {place: path for place, path in listed if path.is_file() and not _ADDED.search(place)}
    files = {place: path.read_bytes() for place, path in paths.items()}
    stem = f"{name.replace('-', '_')}-{installed.version}"
    tops = (place.partition("/")[0] for place in files)
    info = next((top for top in tops if top.endswith(".dist-info")), f"{stem}.dist-info")
    # An older pip installs a source package without these two.
    files.setdefault(f"{info}/METADATA", (installed.read_text("PKG-INFO") or "").encode())
    wheel = files.setdefault(f"{info}/WHEEL", _PURE.encode()).decode()
    files[f"{info}/RECORD"] = _list_digests(files, f"{info}/RECORD")
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for place, content in sorted(files.items()):
            entry = zipfile.ZipInfo(place)
            is_program = place in paths and paths[place].stat().st_mode & 0o100
            entry.external_attr = (0o100755 if is_program else 0o100644) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    tags = zip(*(tag.split("-") for tag in re.findall(r"^Tag: (\S+)", wheel, re.M)), strict=True)
    return f"{stem}-{'-'.join('.'.join(sorted({*one})) for one in tags)}.whl", packed.getvalue()


def _list_digests(files: dict[str, bytes], own_name: str) -> bytes:
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    for place, content in sorted(files.items()):
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        table.writerow((place, f"sha256={digest}", len(content)))
    table.writerow((own_name, "", ""))
    return text.getvalue().encode()
