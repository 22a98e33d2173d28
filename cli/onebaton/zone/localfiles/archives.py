"""Entries as tar archives, which come from or go to another program."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from onebaton.core.model.node import SshTarget
from onebaton.core.process import Pipe, ProgramError
from onebaton.machines.node.access.script_errors import explain_failure
from onebaton.zone.localfiles.adapter import SshDisks
from onebaton.zone.localfiles.manifest import INCOMING, require_space
from onebaton.zone.localfiles.model import VISIBLE, Copy, Entry
from onebaton.zone.localfiles.transfers import ROUND_TIMEOUT_S

#: The last bytes of every complete archive.
ARCHIVE_END = bytes(100)
_EXIT_S = 60.0


@dataclass(frozen=True)
class Archives(SshDisks):
    @contextlib.contextmanager
    def pack(self, copies: Sequence[Copy]) -> Iterator[Pipe]:
        """Start a program that prints an archive of visible copies in one directory."""
        host, directory = copies[0].host, copies[0].directory
        script = self._script("zone/localfiles/archive.sh", action="pack", directory=directory)
        with self.ssh.pipe(host, script, stdin=True, timeout_s=ROUND_TIMEOUT_S) as pipe:
            with contextlib.suppress(BrokenPipeError), pipe.stdin:
                pipe.stdin.write("".join(f"{copy.entry.name}\n" for copy in copies).encode())
            yield pipe

    def unpack(
        self, source: Pipe, size_kib: int, host: SshTarget, directory: str, entries: Sequence[Entry]
    ) -> list[Copy]:
        """Returns the host's new copies, which are hidden. Other versions are left out."""
        free_kib = int(self._change(host, directory, "empty_incoming", ""))
        require_space("the backup", host, directory, written_kib=size_kib, free_kib=free_kib)
        script = self._script(
            "zone/localfiles/change.sh", action="unpack", place=VISIBLE, directory=directory
        )
        self._feed(source, host, script, f"unpacking the files of {directory}")
        incoming = [Copy(host, directory, replace(entry, place=INCOMING)) for entry in entries]
        arrived = self._rename("receive", incoming)
        self._change(host, directory, "empty_incoming", "")
        return arrived

    def compare(self, source: Pipe, host: SshTarget, directory: str) -> set[str]:
        """The names of the host's entries whose contents differ from the archive's."""
        script = self._script("zone/localfiles/archive.sh", action="compare", directory=directory)
        files = self._feed(source, host, script, f"comparing the files of {directory}")
        return {file.partition("/")[0].removesuffix(".snap") for file in files.splitlines()}

    def _feed(self, source: Pipe, host: SshTarget, script: str, what: str) -> str:
        with self.ssh.pipe(host, script, stdin=source.stdout, timeout_s=ROUND_TIMEOUT_S) as pipe:
            output = pipe.stdout.read().decode(errors="replace")
            try:
                pipe.finish(timeout_s=_EXIT_S, what=what)
            except ProgramError as error:
                # An archive that has broken off is the cause of tar's error.
                if not source.process.poll():
                    raise explain_failure(error.completed, host, what) from None
        source.finish(timeout_s=_EXIT_S, what="reading the archive")
        return output
