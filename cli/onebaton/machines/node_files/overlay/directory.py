"""Reads, checks and writes ``configuration.directory``."""

import os
import re
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from pathlib import Path
from posixpath import basename

from onebaton.core.config.overlay import OverlayConfig
from onebaton.core.config.yaml_file import no_break_hint
from onebaton.core.errors import ConfigError, writing
from onebaton.core.model.secret import PRIVATE_KEY
from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.overlay.model import (
    ROOTS,
    SERVICES,
    Applied,
    Entry,
    Overlay,
    read_changes,
    read_values,
    syntax_of,
)
from onebaton.machines.node_files.settings.syntax import REFERENCE, InvalidLineError

MAX_FILES, MAX_KIB = 1000, 256
#: From this ratio on, a file's name counts as a misspelling of another.
SIMILARITY = 0.9
#: Left by editors, package managers and interpreters.
LEFTOVER = re.compile(r"(^|/)(\.|__pycache__/)|(~|\.(bak|old|orig|dpkg-\w+|rpm\w+))$")


def read_overlay(settings: OverlayConfig | None) -> Overlay:
    """Raises ConfigError for all problems that are known without an image."""
    if settings is None or (settings.may_be_missing and not os.path.lexists(settings.directory)):
        return {}
    directory, overlay, problems = Path(settings.directory), {}, []
    for name in _list_files(directory):
        try:
            overlay[name] = _read_entry(directory / name, name, settings)
        except InvalidLineError as error:
            problems.append("{}:{}: {}".format(directory / name, *error.args))
        except ValueError as error:
            problems.append(f"{directory / name}: {error}")
        except OSError as error:
            problems.append(f"{directory / name}: {error.strerror}")
    _refuse([*problems, *_list_errors(directory, overlay, {})])
    return overlay


def check_overlay(settings: OverlayConfig, overlay: Overlay, image: Files) -> None:
    _refuse([*_list_errors(Path(settings.directory), overlay, image)])


def list_unknown_settings(overlay: Overlay, image: Files, edited: Edited | None) -> Iterator[str]:
    """OpenNebula ignores a misspelt name. Its files mention nearly all, at least in comments.

    :param edited: the leader's files. A setting that works there is migrated, or refused as lost.
        One that the repository has given the leader is not new, and was checked then.
    """
    applied = Applied.of(edited).overlay if edited else {}
    present, originals = (edited.present, edited.originals) if edited else ({}, {})
    for name in sorted(overlay.keys() - image.keys() - applied.keys() - present.keys()):
        if like := _find_similar(name, image):
            yield f"the release has no /{name}, but /{like}: check the file's path"
    for name in sorted(overlay.keys() & image.keys()):
        syntax = syntax_of(name, is_shipped=True)
        words, former_words = _list_words(image[name]), _list_words(originals.get(name))
        in_effect = read_values(syntax, present.get(name))
        known = read_changes(syntax, applied.get(name), {})
        for key in (key for key in read_changes(syntax, overlay[name], {}) if key not in known):
            own = {*re.findall(r"\w+", f"{key.name} {key.attribute}".lower())}
            is_migrated = own <= former_words and key in in_effect
            if not (own <= words or is_migrated):
                yield f"/{name} of the release does not mention {key}: check its spelling"


def _find_similar(name: str, image: Files) -> str | None:
    """A shipped settings file that has nearly this name, or this name in another directory."""
    files = (one for one in sorted(image, key=len, reverse=True) if one.endswith((".conf", "rc")))
    shipped = {basename(one): one for one in files}
    like = get_close_matches(basename(name), shipped, n=1, cutoff=SIMILARITY)
    return shipped[like[0]] if like else None


def _list_words(file: File | None) -> set[str]:
    return {*re.findall(r"\w+", file.text.lower())} if file is not None else set()


def write_overlay(directory: Path, before: Overlay, after: Overlay) -> list[Path]:
    """Returns the files that were written or removed."""
    changed = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
    with writing(directory):
        directory.mkdir(parents=True, exist_ok=True)
        (directory / ".gitkeep").touch()
        for name in changed:
            path = directory / name
            if name in after:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(after[name].text, "utf-8")
                path.chmod(0o755 if after[name].is_executable else 0o644)
            else:
                path.unlink()
    return [directory / name for name in changed]


def _list_files(directory: Path) -> list[str]:
    if not directory.is_dir():
        raise ConfigError(
            f"configuration.directory: there is no directory {directory}",
            resolution="Correct the setting. If git has removed the directory with its last file, "
            "create it with an empty file .gitkeep: a rollout then takes those changes away.",
        )
    names = []
    for path in directory.rglob("*"):
        name = path.relative_to(directory).as_posix()
        is_ignored = LEFTOVER.search(name) or name.startswith("README")
        if not is_ignored and (path.is_symlink() or not path.is_dir()):
            names.append(name)
        if len(names) > MAX_FILES:
            break
    if names and not any(name.startswith(ROOTS) for name in names):
        raise ConfigError(
            f"{directory} is read as your changes of OpenNebula's configuration, but has none",
            details=[f"{directory / min(names)}: it is not below {' or '.join(ROOTS)}"],
            resolution="Give each file the path that it has on the nodes. If the directory has "
            "another purpose, rename it, or name an empty one in configuration.directory.",
        )
    if len(names) > MAX_FILES:
        _refuse([f"{directory}: it has more than {MAX_FILES} files; use inventory.baked"])
    return sorted(names)


def _read_entry(path: Path, name: str, settings: OverlayConfig) -> Entry:
    if not name.startswith(ROOTS):
        raise ValueError(f"it is not below {' or '.join(ROOTS)}; use inventory.baked")
    if path.is_symlink() or not path.is_file() or not name.isprintable():
        raise ValueError("it is no regular file; for a link, use inventory.declared.links")
    if path.stat().st_size > MAX_KIB << 10:
        raise ValueError(f"it is larger than {MAX_KIB} KiB; use inventory.baked")
    text = path.read_text("utf-8-sig", "replace")
    for number, line in enumerate(text.split("\n"), 1):
        if "\ufffd" in line or "\0" in line:
            raise InvalidLineError(number, "this is no text in UTF-8")
        if PRIVATE_KEY.search(line.encode()):
            raise InvalidLineError(number, "a private key belongs into configuration.secrets")
        if unknown := {*REFERENCE.findall(line)} - settings.secrets.keys():
            raise InvalidLineError(number, f"configuration.secrets has no {min(unknown)}")
    return Entry(text, bool(path.stat().st_mode & 0o100))


def _list_errors(directory: Path, overlay: Overlay, image: Files) -> Iterator[str]:
    for name, entry in overlay.items():
        syntax = syntax_of(name, is_shipped=name in image or name in SERVICES)
        try:
            syntax.check(entry.text, read_values(syntax, image.get(name)))
        except InvalidLineError as error:
            yield "{}:{}: {}".format(directory / name, *error.args) + no_break_hint(entry.text)


def _refuse(problems: Sequence[str]) -> None:
    if problems:
        raise ConfigError(
            "the changes of OpenNebula's configuration are invalid",
            details=problems,
            resolution="Correct these files (docs/configuration.md). The zone was not changed.",
        )
