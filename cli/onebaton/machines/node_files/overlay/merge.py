"""Applies an overlay to the files that a new node inherits from a server. No I/O.

The inherited files have the server's overlay already, migrated to the new release if necessary. So
a setting is written only if the overlay has changed it, or if the inheritance would not keep it.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.finding import Finding
from onebaton.core.model.losses import offer_losses
from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import APPLIED, BASIS, Edited
from onebaton.machines.node_files.overlay.model import (
    ROOTS,
    SERVICES,
    STATEMENTS,
    Applied,
    Overlay,
    WholeFile,
    digest_value,
    read_changes,
    read_values,
    syntax_of,
)
from onebaton.machines.node_files.settings.syntax import REFERENCE, Key, Reveal, Values


@dataclass(frozen=True)
class Merge:
    """``edited`` is from the server ``origin``, and ``fresh`` has the files of the new image.

    :param is_clone: the repository always wins there, and files that the image lacks are left out.
    """

    overlay: Overlay
    origin: str
    edited: Edited
    fresh: Files
    accepted: Collection[str] = ()
    is_clone: bool = False

    @cached_property
    def applied(self) -> Applied:
        return Applied.of(self.edited)

    @cached_property
    def _files(self) -> list["_FileMerge"]:
        return [_FileMerge(self, name) for name in sorted({*self.overlay, *self.applied.overlay})]

    @property
    def changed(self) -> list[str]:
        """The files in which the overlay has something that the server has not run with."""
        return [one.name for one in self._files if not one.is_obsolete and one.list_news()]

    def find_conflicts(self) -> Iterator[Finding]:
        for one in self._files:
            path = f"/{one.name}"
            if one.is_obsolete and one.list_news() and not self.is_clone:
                yield Finding(
                    "configuration-obsolete",
                    f"the new image has no {path}",
                    f"configuration.directory changes {', '.join(map(str, one.list_news()))} there",
                    "Move the change to the file that has this setting in the release of "
                    "image.version, or add the file's package to image.packages.",
                )
            elif keys := one.list_conflicts():
                yield Finding(
                    "configuration-conflict",
                    f"an edit of {path} on {self.origin} conflicts with the repository",
                    ", ".join(map(str, keys)),
                    "To keep the edit, run `onebaton inventory --fetch` and commit the result. To "
                    f"discard it, add: {offer_losses([f'edit:{path}'])}",
                    loss=f"edit:{path}",
                )

    def apply(self, inherited: Files, reveal: Reveal) -> Files:
        """The files to write on the new node. A conflicting edit stays in effect."""
        files = dict(inherited)
        for one in (one for one in self._files if not one.is_obsolete):
            place = BASIS.get(one.name, one.name)
            file = one.apply(files.pop(place, self.fresh.get(one.name)), reveal)
            if file is not None and file != self.fresh.get(one.name):
                files[place] = file
        return {**files, APPLIED: self._record(files).as_file()} if self.overlay else files

    def _record(self, files: Files) -> Applied:
        written: dict[str, dict[str, str]] = {}
        names = {place: name for name, place in BASIS.items()}
        for place in (place for place in files if place.startswith(ROOTS)):
            name = names.get(place, place)
            syntax = syntax_of(name, is_shipped=name in self.fresh)
            now, stock = (read_values(syntax, f) for f in (files[place], self.fresh.get(name)))
            differing = (key for key in {*now, *stock} if now.get(key) != stock.get(key))
            written[name] = {str(key): digest_value(now.get(key)) for key in differing}
        for one in self._files:
            for key in one.list_conflicts():
                expected = self.applied.expect(one.name, key, one.stock)
                written.setdefault(one.name, {})[str(key)] = expected
        return Applied(self.overlay, written)


class _FileMerge:
    """One file: ``stock`` and ``present`` are the server's values, and ``fresh`` the image's."""

    def __init__(self, merge: Merge, name: str) -> None:
        edited, image = merge.edited, merge.fresh.get(name)
        self.name, self._merge = name, merge
        self.new, self.old = merge.overlay.get(name), merge.applied.overlay.get(name)
        was_shipped = name in edited.digests or name in SERVICES or bool(STATEMENTS.fullmatch(name))
        self.is_obsolete = image is None and was_shipped
        self.syntax = syntax = syntax_of(name, is_shipped=image is not None or was_shipped)
        self.fresh = read_values(syntax, image)
        self.stock = read_values(syntax, edited.originals.get(name, image))
        self._is_stock = name not in edited.present and name not in edited.digests
        present = self.stock if self._is_stock else read_values(syntax, edited.present.get(name))
        self.present: Values = present
        self.wanted = read_changes(syntax, self.new, self.fresh)
        self.former = read_changes(syntax, self.old, self.fresh)
        #: A setting that has left the overlay returns to the image's value.
        self.targets = {**{key: self.fresh.get(key) for key in self.former}, **self.wanted}

    def list_news(self) -> list[Key]:
        return [key for key in self.wanted if self._is_changed(key) and not self._is_present(key)]

    def list_conflicts(self) -> list[Key]:
        merge = self._merge
        if self.is_obsolete or merge.is_clone or is_accepted(f"edit:/{self.name}", merge.accepted):
            return []
        return [*filter(self._is_conflict, self.targets)]

    def _is_changed(self, key: Key) -> bool:
        return self.wanted.get(key, ...) != self.former.get(key, ...)

    def _is_present(self, key: Key) -> bool:
        return self.syntax.matches(self.targets[key], self.present.get(key))

    def _is_conflict(self, key: Key) -> bool:
        present, stock = self.present.get(key), self.stock.get(key)
        if self._is_present(key) or self.syntax.matches(self.former.get(key, stock), present):
            return False
        is_edited = digest_value(present) != self._merge.applied.expect(self.name, key, self.stock)
        return is_edited or (self._is_changed(key) and present != stock)

    def _is_due(self, key: Key, inherited: Values) -> bool:
        if not self._is_present(key):
            is_default = self._is_stock and self.name in self._merge.fresh
            return self._is_changed(key) or self._is_conflict(key) or is_default
        is_renamed = key in self.stock and key not in self.fresh
        is_carried = inherited.get(key) != self.fresh.get(key) or is_renamed
        # The secrets of other files are renewed on the running nodes.
        has_secret = STATEMENTS.fullmatch(self.name) and REFERENCE.search(self.targets[key] or "")
        return not is_carried or bool(has_secret)

    def apply(self, file: File | None, reveal: Reveal) -> File | None:
        inherited, kept = read_values(self.syntax, file), self.list_conflicts()
        for key, target in self.targets.items():
            if key in kept or not self._is_due(key, inherited) or target == inherited.get(key):
                continue
            value = target and self.syntax.insert_secrets(target, reveal)
            if value is None and isinstance(self.syntax, WholeFile):
                return None
            if file is None or file.link:
                file = self._merge.fresh.get(self.name) or self._create()
            file = file.with_text(self.syntax.write(file.text, key, value))
        return file and self._with_permissions(file)

    def _create(self) -> File:
        return File(b"", 0o644, "root" if self.name.startswith("etc/") else "oneadmin")

    def _with_permissions(self, file: File) -> File:
        if self.new is None or file.link:
            return file
        mode = file.mode
        if self.name not in self._merge.fresh and self.new.is_executable != bool(mode & 0o100):
            mode = mode | (mode & 0o444) >> 2 if self.new.is_executable else mode & 0o666
        if REFERENCE.search(self.new.text):
            return replace(file, mode=mode & 0o770, group="oneadmin")
        return replace(file, mode=mode)
