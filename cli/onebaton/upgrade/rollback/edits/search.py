"""Finds the operator's edits on the new nodes that the old servers lack. Contents are not shown."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import TIMEOUT_S
from onebaton.machines.node.files import File, Files, read_files
from onebaton.machines.node_files.carried import read_paths
from onebaton.machines.node_files.changes import BASIS, read_edited
from onebaton.machines.node_files.edits import NodeEdits
from onebaton.machines.node_files.inherited import RECORD
from onebaton.upgrade.rollback.edits.compare import HOSTS, Edit, is_lacking, list_edits

#: The changes in these are found by their digests.
_CONFIGURATION = ("etc/one/", "var/lib/one/remotes/")


@dataclass(frozen=True, slots=True)
class EditSearch:
    nodes: NodeEdits

    def read_inherited(self, new: Sequence[SshTarget], since: float) -> str:
        """Read the record of what the nodes inherited before the cut; empty if none has it.

        A node that was created since then has inherited the edits too.
        """
        for host in new:
            with suppress(OnebatonError):
                if RECORD not in self._list_touched(host, since):
                    return self._read(host, [RECORD]).get(RECORD, File(b"")).text
        return ""

    def find(
        self, new: Sequence[SshTarget], old: Sequence[SshTarget], since: float, inherited: str
    ) -> Iterator[Finding]:
        """A warning for each file, and an unknown finding for each machine that cannot be read."""
        read_edits = partial(self._read_edits, since=since, record=inherited)
        edits: list[tuple[str, Edit]] = []
        for host, found in on_each(new, read_edits).items():
            if isinstance(found, OnebatonError):
                yield _unread(host, found)
            else:
                edits += [(host.name, edit) for edit in found]
        names, addresses = {edit.name for _, edit in edits}, [host.address for host in new]
        lacking: dict[str, list[tuple[str, str]]] = {}
        for host, files in on_each(old, partial(self._read, names=names)).items():
            if isinstance(files, OnebatonError):
                yield _unread(host, files)
                continue
            for node, edit in edits:
                if is_lacking(edit, files.get(edit.name), addresses):
                    lacking.setdefault(f"/{edit.name}", []).append((node, host.name))
        for path, pairs in sorted(lacking.items()):
            nodes, servers = (", ".join(sorted({*side})) for side in zip(*pairs, strict=True))
            yield Finding(
                "edited-file",
                f"{path} was edited on {nodes}",
                f"it differs on {servers}, and a rollback does not copy it",
                "Make the same change on the old servers, if their release needs it.",
                Verdict.WARNING,
                (path,),
            )

    def _read_edits(self, host: SshTarget, since: float, record: str) -> list[Edit]:
        touched, archive = self._list_touched(host, since), self.nodes.read_changes(host)
        others = {name for name in touched - {RECORD} if not name.startswith(_CONFIGURATION)}
        files = self._read(host, {*BASIS.values(), *others})
        bases = {name: files[name] for name in BASIS.values() if name in files}
        own = parse_or_raise(host.name, lambda: [*list_edits(read_edited(archive), record, bases)])
        return own + [Edit(name, None, files[name]) for name in others & files.keys()]

    def _list_touched(self, host: SshTarget, since: float) -> set[str]:
        config = self.nodes.config
        paths = (f"/{RECORD}", f"/{HOSTS}", *config.fates.baked, *config.fates.carried)
        done = self.nodes.ssh.run(
            host,
            shell.script(
                "upgrade/rollback/edits/touched.sh", since=since, database=config.database.name
            ),
            stdin="".join(f"{path}\n" for path in paths),
            timeout_s=TIMEOUT_S,
            what="listing edited files",
        )
        return {path.removeprefix("/") for path in done.stdout.splitlines()}

    def _read(self, host: SshTarget, names: Collection[str]) -> Files:
        paths = {f"/{name}" for name in names}
        read = partial(read_paths, self.nodes.ssh, [host], sorted(paths), paths.__contains__)
        return parse_or_raise(host.name, lambda: read_files(read())) if paths else {}


def _unread(host: SshTarget, error: OnebatonError) -> Finding:
    what = f"the configuration files of {host.name} were not compared"
    return Finding("edits", what, error.message, "Compare them yourself.", Verdict.UNKNOWN)
