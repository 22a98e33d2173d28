"""Migrates an operator's configuration changes to another release with the vendor's ``onecfg``.

A line merge cannot follow a setting that was renamed, or moved to another file. So ``onecfg`` of
the new image migrates two copies of the old configuration: as it was packaged, and as it was
edited. The difference between the two results is the operator's change in terms of the new release.
:func:`onebaton.machines.node_files.changes.inherit` applies it to the files of the image, and
``onecfg_review.py`` checks the result.
"""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from fnmatch import fnmatchcase

from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import RefusedError
from onebaton.core.model.facts import ConfigChange
from onebaton.core.series.versions import version_key
from onebaton.core.util import oned_syntax
from onebaton.machines.node import oned_conf
from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import FOR_MIGRATORS, STATEMENT_FILES, Edited
from onebaton.machines.node_files.settings.arguments import is_list, unite_arguments
from onebaton.machines.node_files.settings.three_way import carry_over
from onebaton.machines.node_files.web_views import place_in

#: ``onecfg``'s list of files. An image's archive has it only if the image has migrators too.
FILE_LIST = "usr/share/one/onecfg/etc/files.yaml"
#: Prints an archive of all that ``onecfg`` migrates.
PACK_SCRIPT = """cd /
find -H etc/one var/lib/one/remotes/etc -type f ! -name '*.onebaton-*' -print0 2>/dev/null |
  tar -c -f - --hard-dereference --null -T - || [ "${PIPESTATUS[1]}" = 0 ]"""
_VERSION = "var/lib/one/remotes/VERSION"
_STOCK, _EDITED = "stock/", "edited/"
_ENTRY = re.compile(r"^- name: *'?/([^'\n]+)'?\n(?: .*\n)*? +class: *(\S+)", re.MULTILINE)
#: ``onecfg`` moves only some settings of this file (docs/opennebula.md, "Configuration files").
SCHEDULER, RANK = "etc/one/sched.conf", "etc/one/schedulers/rank.conf"
_UNITED = (
    "its package was not found, so its lists of drivers have yours and all of the new release, "
    "even one that you had removed"
)


def version_of(image: Files) -> str:
    return "".join(image.get(_VERSION, File(b"")).text.split()[-1:])


def find_class(name: str, image: Files) -> str:
    """Look up how ``onecfg`` reads a file, such as ``Yaml``; empty if it does not know the file."""
    for pattern, kind in _ENTRY.findall(image.get(FILE_LIST, File(b"")).text):
        if fnmatchcase(name, pattern.replace("**/", "")):
            return str(kind)
    return ""


def list_migrated(edited: Edited, image: Files, accepted: Collection[str] = ()) -> frozenset[str]:
    is_upgrade = () < version_key(edited.version) < version_key(version_of(image))
    if not is_upgrade or FILE_LIST not in image:
        return frozenset()
    return frozenset(
        name
        for name in edited.present.keys() & edited.digests.keys()
        if find_class(name, image)
        and not edited.present[name].link
        and place_in(image, name) == name
        and not is_accepted(f"/{name}", accepted)
    )


def preview(change: ConfigChange, migrated: Collection[str]) -> ConfigChange:
    """A change as a plan shows it. Conflicts are known only when ``onecfg`` has run on a node."""
    if change.path.removeprefix("/") not in migrated:
        return change
    return ConfigChange(change.path, f"{change.what} (through onecfg)")


def make_copies(whole: Files, edited: Edited, migrated: Collection[str]) -> dict[str, File]:
    """The input of ``onecfg.sh``; ``whole`` is all configuration files of the old server."""
    stock = {**whole, **edited.originals}
    own = {**stock, **{name: edited.present[name] for name in migrated}}
    return {
        f"{prefix}{name}": _without_server_id(file) if name in STATEMENT_FILES else file
        for prefix, files in ((_STOCK, stock), (_EDITED, own))
        for name, file in sorted(files.items())
    }


def _without_server_id(file: File) -> File:
    """All servers then have the same input, and share one result. A new node gets its own id."""
    return file.with_text(re.sub(r"(?m)^([^#\n]*\bSERVER_ID\s*=\s*\"?)\d+", r"\g<1>-1", file.text))


def split_results(results: Files) -> tuple[dict[str, File], dict[str, File]]:
    """Split the output of ``onecfg.sh`` into the packaged and the edited copy."""

    def below(prefix: str) -> dict[str, File]:
        return {n.removeprefix(prefix): file for n, file in results.items() if n.startswith(prefix)}

    return below(_STOCK), below(_EDITED)


def rebase(
    edited: Edited, migrated: Collection[str], results: Files, image: Files
) -> tuple[Edited, tuple[ConfigChange, ...]]:
    """Express the changes in terms of the new release.

    :param results: the output of ``onecfg.sh``.
    :param image: the image's files. ``onecfg`` also creates those of packages that it lacks.
    :returns: these changes, and a note for each file whose lists were united.
    :raises RefusedError: if ``onecfg`` failed.
    """
    if "failed" in results:
        raise _explain(results["failed"].text, migrated)
    stock, own = split_results(results)
    notes = []
    if SCHEDULER in migrated and SCHEDULER not in own and RANK in own:
        original = edited.originals.get(SCHEDULER, own[RANK])
        own[RANK] = _move_policies(original, edited.present[SCHEDULER], own[RANK])
    for name in sorted({*STATEMENT_FILES} & {*migrated} & own.keys() & image.keys()):
        if name in edited.originals:
            stock[name] = _restore_lists(name, edited.originals[name], stock[name], own[name])
        elif (united := _unite_lists(name, own[name], image[name])) != own[name]:
            own[name] = united
            notes.append(ConfigChange(f"/{name}", _UNITED))
    moved_to = (name for name in image if own.get(name) != stock.get(name))
    changed = {*migrated, *moved_to} & own.keys()
    # Without its original, the stock copy of a file was the edited one too.
    unknown = set(migrated) - edited.originals.keys()
    replaced = (changed | set(migrated)) - {*FOR_MIGRATORS}

    def others(files: Files) -> dict[str, File]:
        return {name: file for name, file in files.items() if name not in replaced}

    rebased = replace(
        edited,
        present=others(edited.present) | {name: own[name] for name in changed},
        originals=others(edited.originals)
        | {n: stock[n] for n in changed & stock.keys() - unknown},
        digests={n: d for n, d in edited.digests.items() if n not in replaced}
        | dict.fromkeys(changed, ""),
        migrated=frozenset(changed),
    )
    return rebased, tuple(notes)


def _restore_lists(name: str, original: File, stock: File, own: File) -> File:
    """``onecfg`` keeps an edited list as it is, so the edit is still one of the former list."""
    before, new, kept = (
        oned_conf.find_attributes(file.text, file=name) for file in (original, stock, own)
    )
    former = {
        new[key]: before[key].text
        for key in before.keys() & new.keys() & kept.keys()
        if is_list(new[key].text) and kept[key].text != new[key].text
    }
    return stock.with_text(oned_conf.replace_values(stock.text, former))


def _unite_lists(name: str, own: File, fresh: File) -> File:
    kept, new = (oned_conf.find_attributes(file.text, file=name) for file in (own, fresh))
    united = {
        kept[key]: unite_arguments(kept[key].text, new[key].text)
        for key in kept.keys() & new.keys()
        if is_list(new[key].text) and kept[key].text != new[key].text
    }
    return own.with_text(oned_conf.replace_values(own.text, united))


def _move_policies(original: File, present: File, rank: File) -> File:
    names = {entry.name for entry in oned_syntax.parse(rank.text, file=RANK)} - {"LOG"}

    def shared(file: File) -> str:
        statements = oned_syntax.parse(file.text, file=SCHEDULER)
        return "\n".join(file.text[s.start : s.end] for s in statements if s.name in names)

    merged = carry_over(shared(original), shared(present), rank.text, file=RANK)
    return rank.with_text(merged.text)


def _explain(log: str, migrated: Collection[str]) -> RefusedError:
    """The error for a failed run. ``onecfg``'s own lines may quote settings, and are not shown."""

    def details() -> Iterator[str]:
        yield from (f"{path} failed" for path in re.findall(r"Error updating file '(.*)'", log))
        yield from (f"error: {kind}" for kind in re.findall(r"fatal error \(([\w:]+)", log))
        yield f"changed files: {', '.join(f'/{name}' for name in sorted(migrated))}"

    return RefusedError(
        "onecfg cannot migrate the changed configuration files to the new release",
        details=[*details()],
        resolution="Make the change in a script of image.scripts and bake again. Then leave the "
        "file out of the migration: `--accept-loss` with its path.",
    )
