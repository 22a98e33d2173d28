"""Sends files straight from one front-end to another, and shows the progress."""

import os
import re
import select
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from onebaton.core.errors import DeadlineError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Pipe, ProgramError
from onebaton.machines.node.access.script_errors import explain_failure
from onebaton.machines.node.adapter import NodeAdapter

#: tar may make no progress for this long, which includes the wait for an earlier copy.
STALL_S = 300.0
BAR_WIDTH = 20
#: rsync accepts no more directories with earlier versions.
MAX_BASES = 20
#: The bytes in a line of rsync or of dd.
_PROGRESS = re.compile(r"([\d,]+) +(?:\d+%|bytes)")


@dataclass(frozen=True)
class Stream:
    """Files in a place of ``directory`` on the source, for the target's incoming copies.

    :param bases: the target's places that may have earlier versions of them.
    """

    source: SshTarget
    target: SshTarget
    directory: str
    place: str
    tool: str
    paths: Sequence[bytes]
    size_kib: int = 0
    bases: Sequence[str] = ()


@dataclass(frozen=True)
class Streaming(NodeAdapter):
    def _stream(self, stream: Stream, timeout_s: float) -> None:
        source, target, directory = stream.source, stream.target, stream.directory
        what = f"copying {directory} from {source.name} to {target.name}"
        self.reporter.progress(what)
        # An adopted machine opens the connection: its firewall may not know the nodes.
        caller, peer = (source, target) if target.identity else (target, source)
        script = self._script(
            "zone/localfiles/copy.sh",
            directory=directory,
            place=stream.place,
            tool=stream.tool,
            bases="\n".join(f"{directory}/{place}" for place in stream.bases[:MAX_BASES]),
            direction="send" if caller is source else "fetch",
            peer=peer.name,
            peer_keys=self._run(peer, "cat /etc/ssh/ssh_host_*_key.pub", "reading host keys"),
            address=self.ssh.resolve(peer.address),
            ssh_port=self.config.ssh.port,
        )
        # rsync is silent while it reads an earlier version, and notices a stall by itself.
        stall_s = STALL_S * self.config.deadline_factor if stream.tool == "tar" else timeout_s
        with self.ssh.pipe(caller, script, stdin=True, timeout_s=timeout_s) as pipe:
            with suppress(BrokenPipeError), pipe.stdin:
                pipe.stdin.write(join_paths(stream.paths))
            while output := _read(pipe, stall_s, what):
                for size in _PROGRESS.findall(output)[-1:]:
                    done = describe_progress(int(size.replace(",", "")) >> 10, stream.size_kib)
                    self.reporter.progress(f"{what}: {done}")
            try:
                pipe.finish(timeout_s=30, what=what)
            except ProgramError as error:
                raise explain_failure(error.completed, caller, what) from None


def _read(pipe: Pipe, stall_s: float, what: str) -> str:
    descriptor = pipe.stdout.fileno()
    if not select.select([descriptor], [], [], stall_s)[0]:
        raise DeadlineError(
            f"{what} made no progress for {stall_s:g} s",
            details=pipe.locate("".join(pipe.errors))[0].splitlines()[-3:],
            resolution="Check the storage of both machines and the network between them, then "
            "run the same command again.",
        )
    return os.read(descriptor, 1 << 16).decode("ascii", "replace")


def join_paths(paths: Iterable[bytes]) -> bytes:
    return b"".join(path + b"\0" for path in paths)


def describe_progress(done_kib: int, size_kib: int) -> str:
    if not size_kib:
        return f"{done_kib >> 10} MiB"
    percent = min(100, 100 * done_kib // size_kib)
    bar = "#" * (BAR_WIDTH * percent // 100)
    return f"[{bar:.<{BAR_WIDTH}}] {percent} %, {done_kib >> 10} MiB"
