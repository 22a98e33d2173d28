"""Checks what ``onecfg`` has made of an operator's edits. No I/O.

``onecfg`` also exits with status 0 if it has dropped an edit, or written a file that its program
rejects (docs/opennebula.md, "Configuration files"). Messages name settings, and never values.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import RefusedError
from onebaton.core.model.facts import ConfigChange
from onebaton.core.model.losses import offer_losses
from onebaton.core.util.lists import grouped, name_some
from onebaton.machines.node.files import Files
from onebaton.machines.node_files import onecfg
from onebaton.machines.node_files.changes import BASIS, FOR_MIGRATORS, Edited, inherit
from onebaton.machines.node_files.lost_edits import Edit, Versions, find_lost
from onebaton.machines.node_files.settings.nested import Setting, Settings, Values, read_settings

#: Lost edits that are only a warning, because they are proven to be harmless: the reason for each.
_HARMLESS = {
    (onecfg.SCHEDULER, "SCHED_INTERVAL"): "oned now calls the scheduler when a VM is pending; see "
    "SCHED_MAX_WND_TIME and SCHED_RETRY_TIME in oned.conf",
}
#: All that the database's migrator reads of the files in ``FOR_MIGRATORS``.
_READ_BY_MIGRATORS = ("labels_groups",)


@dataclass(frozen=True, slots=True)
class Loss:
    """An edited setting that has no effect on new nodes."""

    file: str
    setting: str

    @property
    def item(self) -> str:
        """Its name for ``--accept-loss``."""
        return f"setting:/{self.file}:{self.setting}"


@dataclass(frozen=True, slots=True)
class Review:
    """The checked result of a migration. Files with a conflict are left to ``inherit``.

    :param edited: the operator's changes in terms of the new release.
    :param files: the migrated files as a new node will have them.
    :param defects: what is wrong with some of these.
    :param notes: warnings.
    """

    edited: Edited
    files: Files
    losses: tuple[Loss, ...]
    defects: Mapping[str, str]
    notes: tuple[ConfigChange, ...]


def review(edited: Edited, migrated: Collection[str], results: Files, image: Files) -> Review:
    """Rebase the edits on the output of ``onecfg.sh``, and compare them with what is left.

    :raises RefusedError: if ``onecfg`` failed.
    """
    rebased, notes = onecfg.rebase(edited, migrated, results, image)
    reader = _Reader(edited, migrated, *onecfg.split_results(results), image)
    for name in rebased.migrated & {*migrated}:
        if reader.find_defect(name, reader.own) or reader.has_doubled_record(name):
            rebased = _without_migration(name, rebased, edited)

    found = inherit(rebased, image)
    names = sorted({*migrated, *rebased.migrated, onecfg.RANK})
    conflicting = {change.path for change in found.changes if change.conflict}
    written, final = {}, dict(image)
    for name in names:
        if f"/{name}" in conflicting and name in rebased.present:
            final[name] = rebased.present[name]
        elif file := found.files.get(BASIS.get(name, name)):
            final[name] = written[name] = file
    versions = {name: reader.read_versions(name, final) for name in names}
    lost = [edit for edit in find_lost(versions) if f"/{edit.file}" not in conflicting]

    losses = []
    warnings = [*notes, *_list_unverified(edited, versions)]
    for loss in dict.fromkeys(_name_loss(edit, versions[edit.file]) for edit in lost):
        if reason := _HARMLESS.get((loss.file, loss.setting)):
            what = f"{loss.setting} has no effect any more: {reason}"
            warnings.append(ConfigChange(f"/{loss.file}", what))
        else:
            losses.append(loss)
    defects = {name: defect for name in written if (defect := reader.find_defect(name, written))}
    return Review(rebased, written, tuple(losses), defects, tuple(warnings))


def refuse_losses(found: Review, origin: str, version: str, accepted: Collection[str]) -> None:
    """Raise RefusedError unless each lost edit of the server ``origin`` is accepted."""
    losses = [loss for loss in found.losses if not is_accepted(loss.item, accepted)]
    if not losses:
        return
    items = [loss.item for loss in losses]
    by_file = grouped((loss.file, loss.setting) for loss in losses)
    raise RefusedError(
        f"edited settings of {origin} would have no effect in OpenNebula {version}",
        details=[f"/{name}: {', '.join(settings)}" for name, settings in by_file.items()],
        resolution="If the release has a setting for the same purpose, set it in "
        f"configuration.directory or image.scripts. Then accept the loss: {offer_losses(items)}",
        losses=items,
    )


def refuse_invalid(found: Review, rejected: str) -> None:
    """Raise RefusedError for invalid files; ``rejected`` is the output of ``check_migrated.sh``."""
    defects = dict(found.defects)
    for line in rejected.splitlines():
        name, _, command = line.partition("\t")
        defects[name] = f"`{command}` rejects it"
    if not defects:
        return
    raise RefusedError(
        "changed configuration files would be invalid after their migration",
        details=[f"/{name}: {defect}" for name, defect in sorted(defects.items())],
        resolution="Correct each file on the old servers, or undo its change there and make it in "
        "configuration.directory or image.scripts.",
    )


@dataclass(frozen=True)
class _Reader:
    """Parses the versions of files; ``stock`` and ``own`` are the two results of ``onecfg``."""

    edited: Edited
    migrated: Collection[str]
    stock: Files
    own: Files
    image: Files

    @cached_property
    def _unreadable(self) -> set[str]:
        """The old server's files that cannot be parsed. Their versions are compared as a whole."""
        texts = {name: self.edited.present[name].text for name in self.migrated}
        kinds = {name: onecfg.find_class(name, self.image) for name in texts}
        return {n for n in texts if not read_settings(n, texts[n], kinds[n]).is_valid}

    def read(self, name: str, files: Files) -> Settings:
        if name not in files:
            return Settings()
        kind = "Simple" if name in self._unreadable else onecfg.find_class(name, self.image)
        return read_settings(name, files[name].text, kind)

    def read_versions(self, name: str, final: Files) -> Versions:
        present = self.read(name, self.edited.present).values if name in self.migrated else {}
        original = present
        if name in self.migrated and name in self.edited.originals:
            original = self.read(name, self.edited.originals).values
        stock, own, image, result = (
            self.read(name, files).values for files in (self.stock, self.own, self.image, final)
        )
        if name in self.image:
            # A setting that the release has removed, and no longer mentions, is not read either.
            words = {*re.findall(r"\w+", self.image[name].text)}
            removed = original.keys() - stock.keys() - image.keys()
            obsolete = {key for key in removed if not words.issuperset(_list_words(key))}
            result = {key: value for key, value in result.items() if key not in obsolete}
        elif name in FOR_MIGRATORS:
            result = _below(_READ_BY_MIGRATORS, result)
        return Versions(original, present, stock, own, image, result)

    def find_defect(self, name: str, files: Files) -> str:
        """Describe an error of a file that neither the old server's nor the image's has."""
        result = self.read(name, files)
        present, fresh = self.read(name, self.edited.present), self.read(name, self.image)
        if not result.is_valid and fresh.is_valid:
            return "its syntax is wrong"
        repeated = sorted(result.repeated - present.repeated - fresh.repeated)
        return f"it repeats {name_some([*map(_show, repeated)])}" if repeated else ""

    def has_doubled_record(self, name: str) -> bool:
        """Whether the operator and the release have both changed a list's entry without a name."""
        original = self.read(name, self.edited.originals).records
        present, packaged = self.read(name, self.edited.present), self.read(name, self.stock)
        return bool(original - present.records - packaged.records)


def _without_migration(name: str, rebased: Edited, edited: Edited) -> Edited:
    """Restore the old server's version of a file, so that ``inherit`` merges it by lines.

    ``onecfg`` compares a list's entries as a whole. Of one that both sides changed, it keeps both.
    """
    originals = {other: file for other, file in rebased.originals.items() if other != name}
    if name in edited.originals:
        originals[name] = edited.originals[name]
    return replace(
        rebased,
        present={**rebased.present, name: edited.present[name]},
        originals=originals,
        digests={**rebased.digests, name: edited.digests[name]},
        migrated=rebased.migrated - {name},
    )


def _list_unverified(edited: Edited, versions: Mapping[str, Versions]) -> Iterator[ConfigChange]:
    """Name what has left each file without an original, whose edits are therefore not known."""
    for name, file in versions.items():
        if name in edited.originals or name in FOR_MIGRATORS:
            continue
        gone = (key for key in file.present if key not in file.final)
        if names := [*dict.fromkeys(_name(key, file.final) for key in gone)]:
            yield ConfigChange(
                f"/{name}",
                "its package was not found, so check whether you had edited one of the settings "
                f"that it no longer has: {name_some(names)}",
            )


def _name_loss(edit: Edit, file: Versions) -> Loss:
    """Name a lost edit. An added section that is lost as a whole is one loss."""
    return Loss(edit.file, _name(edit.setting, {**file.original, **file.final}))


def _name(setting: Setting, known: Values) -> str:
    """Name the outermost section that has none of the ``known`` settings, or else the setting."""
    sections = (setting.path[:length] for length in range(1, len(setting.path)))
    return _show(next((one for one in sections if not _below(one, known)), setting.path))


def _list_words(setting: Setting) -> list[str]:
    return re.findall(r"\w+", " ".join(setting.path))


def _below(section: tuple[str, ...], values: Values) -> Values:
    return {key: value for key, value in values.items() if key.path[: len(section)] == section}


def _show(path: tuple[str, ...]) -> str:
    return "/".join(name.removeprefix(":") for name in path) or "content"
