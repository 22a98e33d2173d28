"""Saves an operator's edits before their file is overwritten, or their node is destroyed.

The files may hold passwords. They pass through memory, and only root can read the saved ones.
"""

import hashlib
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.core.util import oned_syntax
from onebaton.core.util.lists import name_some
from onebaton.machines.node import oned_conf
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import TIMEOUT_S, read_archive
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import File, Files, pack_files, read_files
from onebaton.machines.node_files import carried, inherited
from onebaton.machines.node_files.changes import (
    BASIS,
    FOR_MIGRATORS,
    PER_SERVER,
    STATEMENT_FILES,
    Edited,
    read_edited,
    unread,
)
from onebaton.machines.node_files.settings.three_way import carry_over, merge_lines

#: On a server: a directory for each set of saved files.
SAVED = "var/lib/onebaton/edits"
#: The name of the sets that were in effect on the leader when their node was destroyed.
PASSED_ON = "passed-on"
#: Names these sets as a loss.
PASSED_ON_PATTERN = f"/{SAVED}/{PASSED_ON}-*"
NAMED = 10


def has_edits_of(name: str, original: File | None, edited: File, other: File | None) -> bool:
    """Whether ``other`` has all that was changed between ``original`` and ``edited``."""
    if any(file is not None and file.content == edited.content for file in (original, other)):
        return True
    if original is None:
        return False
    texts = [file.text for file in (original, edited, other or original)]
    if name not in STATEMENT_FILES:
        return merge_lines(*texts) == texts[-1]
    try:
        texts = [oned_conf.without(text, "HOSTNAME") for text in texts]
        merged = carry_over(*texts, file=name)
    except oned_syntax.ConfigSyntaxError:
        return False
    return not merged.conflicts and merged.text == texts[-1]


def _read_changes(ssh: Ssh, host: SshTarget, vips: str) -> bytes:
    script = shell.script("machines/node_files/changed_configuration.sh", vips=vips)
    return read_archive(ssh, host, script, f"reading the configuration files of {host.name}")


def read_edits(ssh: Ssh, host: SshTarget, vips: Iterable[str]) -> Edited:
    archive = _read_changes(ssh, host, " ".join(vips) or "none")
    return parse_or_raise(host.name, lambda: read_edited(archive))


@dataclass(frozen=True)
class NodeEdits(NodeAdapter):
    def read_changes(self, host: SshTarget) -> bytes:
        return _read_changes(self.ssh, host, self._vips)

    def save_edits(
        self,
        nodes: Sequence[SshTarget],
        keepers: Sequence[SshTarget],
        *,
        added: Collection[str],
        accepted: Collection[str],
    ) -> Sequence[str]:
        find = partial(self._find_unique, leader=keepers[:1], added=added, accepted=accepted)
        messages = []
        for node, (edits, saved) in on_all(nodes, find).items():
            if not edits and not saved:
                continue
            directory, files = _place(node.name, edits)
            answers = on_each(keepers, partial(self._write, {**saved, **files}))
            errors = [a.message for a in answers.values() if isinstance(a, OnebatonError)]
            if len(errors) == len(keepers):
                paths = [f"/{name}" for name in (*edits, *saved)]
                raise RefusedError(
                    f"{node.name} is not destroyed: no other server can store its edits of "
                    f"{name_some(paths, NAMED)}",
                    details=errors,
                    resolution=f"Save these files, then add: {offer_losses(paths)}",
                    losses=paths,
                )
            if edits:
                holders = ", ".join(host.name for host, error in answers.items() if error is None)
                messages.append(
                    f"{node.name} had edits that {keepers[0].name} lacks, in {_name(edits)}. They "
                    f"are not in effect, and are saved in /{directory} on {holders}. If you still "
                    "need them, make them again"
                )
        return messages

    def save_overwritten(self, host: SshTarget, edits: Files) -> None:
        if edits:
            directory, files = _place(host.name, edits)
            self._write(files, host)
            self.reporter.warn(
                f"edits on {host.name} are replaced, in {_name(edits)}. The edited files are saved "
                f"there in /{directory}"
            )

    def read_named(self, hosts: Sequence[SshTarget], names: Iterable[str]) -> dict[str, File]:
        """The files at or below these paths, which have no leading slash."""
        paths = [f"/{name}" for name in names]
        return read_files(carried.read_paths(self.ssh, hosts if paths else (), paths, bool))

    def _find_unique(
        self,
        node: SshTarget,
        leader: Sequence[SshTarget],
        added: Collection[str],
        accepted: Collection[str],
    ) -> tuple[Files, Files]:
        """Return the edits that the leader lacks, and the files to save without a warning."""
        wanted = [path[1:] for path in added if not is_accepted(path, accepted)]
        try:
            archive = self.read_changes(node)
            files = self.read_named([node], [inherited.RECORD, *BASIS.values(), SAVED, *wanted])
        except StepFailedError as error:
            if not (change := unread(error)).blocks(accepted):
                return {}, {}
            raise RefusedError(
                f"{node.name} is not destroyed: its edited files cannot be read",
                details=[error.message],
                resolution=f"Save what you need from it, then add: {offer_losses([change.path])}",
                losses=[change.path],
            ) from error
        edited = parse_or_raise(node.name, lambda: read_edited(archive))
        record = files.pop(inherited.RECORD, File(b"")).text
        originals = {
            **edited.originals,
            **{n: files.pop(b) for n, b in BASIS.items() if b in files},
        }
        unchanged = {*FOR_MIGRATORS} - edited.digests.keys()
        own = {
            name: file
            for name, file in {**files, **edited.present}.items()
            if name not in (*PER_SERVER, *unchanged) and not is_accepted(f"/{name}", accepted)
            if not inherited.is_inherited(record, name, file)
            if not has_edits_of(name, originals.get(name), file, None)
        }
        saved = {name: own.pop(name) for name in [*own] if name.startswith(f"{SAVED}/")}
        theirs, unique = self.read_named(leader, own), {}
        for name, file in own.items():
            if not has_edits_of(name, originals.get(name), file, theirs.get(name)):
                unique[name] = file
            elif name in edited.present:
                # The leader may only have inherited it, and no node saves what it has inherited.
                saved |= _place(PASSED_ON, {name: file})[1]
        return unique, saved

    def _write(self, files: Files, host: SshTarget) -> None:
        script = shell.script("machines/node_files/save_edits.sh", directory=f"/{SAVED}")
        what = "saving edited files"
        self.ssh.run(host, script, stdin=pack_files(files), timeout_s=TIMEOUT_S, what=what)


def _place(origin: str, edits: Files) -> tuple[str, Files]:
    """The same files get the same directory, so a repeated run adds none."""
    digest = hashlib.sha256(pack_files(dict(sorted(edits.items())))).hexdigest()
    directory = f"{SAVED}/{origin}-{digest[:8]}"
    return directory, {f"{directory}/{name}": file for name, file in edits.items()}


def _name(edits: Files) -> str:
    return name_some([f"/{name}" for name in sorted(edits)], NAMED)
