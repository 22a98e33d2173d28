"""Seeding through this machine: one dump is piped to all targets at the same time."""

import contextlib
import os
import queue
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from onebaton.core import process
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.core.process import Pipe
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.seeding import seed

CHUNK_BYTES = 256 * 1024
#: At most this many chunks are queued for one target: 16 MiB.
QUEUED_CHUNKS = 64
#: A target that stalls for this long is dropped, so that the others continue.
STALL_S = 60.0


@dataclass(slots=True)
class Target:
    """The script that loads the dump on one machine.

    :ivar problem: why it was dropped; empty if it exited by itself, with a status.
    """

    name: str
    pipe: Pipe
    problem: str | None = None
    chunks: queue.Queue[bytes | None] = field(
        default_factory=lambda: queue.Queue(maxsize=QUEUED_CHUNKS)
    )

    def write_all(self) -> None:
        try:
            while (chunk := self.chunks.get()) is not None:
                self.pipe.stdin.write(chunk)
            self.pipe.stdin.close()
        except (OSError, ValueError):
            self.problem = self.problem or ""

    def offer(self, chunk: bytes | None, stall_s: float) -> None:
        """Queue a chunk, or ``None`` as the end; drop the target if it stalls."""
        deadline = time.monotonic() + stall_s
        while self.problem is None:
            try:
                # Only briefly: the target may end meanwhile, which sets ``problem``.
                self.chunks.put(chunk, timeout=0.2)
            except queue.Full:
                if time.monotonic() > deadline:
                    self.problem = f"stalled for {stall_s:g} s"
            else:
                return


def copy_to_all(
    source: Pipe,
    targets: Sequence[Target],
    *,
    progress: Callable[[int], None],
    stall_s: float = STALL_S,
) -> int:
    """Copy a stream to all targets at the pace of the slowest; return its size in bytes.

    Ends early when no target is left. Dropped targets have a ``problem``.
    """
    writers = [threading.Thread(target=target.write_all, daemon=True) for target in targets]
    for writer in writers:
        writer.start()
    total = 0
    reported_at = 0.0
    while any(target.problem is None for target in targets):
        # Unlike the file's read(), this returns what is available without waiting for a whole
        # chunk.
        chunk = os.read(source.stdout.fileno(), CHUNK_BYTES)
        if not chunk:
            break
        total += len(chunk)
        for target in targets:
            target.offer(chunk, stall_s)
        if time.monotonic() - reported_at > seed.PROGRESS_S:
            reported_at = time.monotonic()
            progress(total)
    for target in targets:
        target.offer(None, stall_s)
    for writer, target in zip(writers, targets, strict=True):
        writer.join(stall_s)
        if writer.is_alive():
            target.problem = target.problem or f"stalled for {stall_s:g} s"
    progress(total)
    return total


@dataclass(frozen=True, slots=True)
class SeedByPipes(seed.Seeding):
    """Streams the dump over ssh through this machine's memory to all targets.

    :param source_ssh: for the source, if it is reached by other settings than the targets.
    :param pace_mib_s: rate limit for reading the source.
    """

    ssh: Ssh
    reporter: Reporter
    source_ssh: Ssh | None = None
    pace_mib_s: float | None = None

    def seed(
        self, database: str, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float
    ) -> None:
        if not targets:
            return
        source_ssh = self.source_ssh or self.ssh
        facts = seed.read_seed_facts(self.ssh, database, source, targets, source_ssh=source_ssh)
        script = seed.dump_script(database, facts.packer, pace_mib_s=self.pace_mib_s)
        dump = source_ssh.pipe(source, script, stdin=False, timeout_s=timeout_s)
        load = seed.load_script(database, facts, source.name, via="pipe")
        self.fill(source.name, dump, targets, load, timeout_s=timeout_s)

    def load(
        self,
        database: str,
        name: str,
        dumping: AbstractContextManager[Pipe],
        target: SshTarget,
        *,
        timeout_s: float,
    ) -> None:
        seed.read_prerequisites(self.ssh, target)
        # The script corrects the character set once it sees the tables.
        unknown = seed.SeedFacts("utf8mb4", "utf8mb4_general_ci", 0, {})
        load = seed.load_script(database, unknown, name, via="file")
        self.fill(name, dumping, [target], load, timeout_s=timeout_s)

    def fill(
        self,
        source: str,
        dumping: AbstractContextManager[Pipe],
        targets: Sequence[SshTarget],
        load: str,
        *,
        timeout_s: float,
        doing: str = "seeding",
    ) -> None:
        deadline = time.monotonic() + timeout_s
        what = f"{doing} {', '.join(host.name for host in targets)} from {source}"

        def progress(total: int) -> None:
            if time.monotonic() > deadline:
                raise seed.timeout_error(what, timeout_s, total)
            self.reporter.progress(f"{what}: {seed.mebibytes(total)} sent")

        with contextlib.ExitStack() as stack:
            receivers = []
            for host in targets:
                pipe = self.ssh.pipe(host, load, stdin=True, timeout_s=timeout_s)
                receivers.append(Target(host.name, stack.enter_context(pipe)))
            dump = stack.enter_context(dumping)
            factor = self.ssh.deadline_factor
            copy_to_all(dump, receivers, progress=progress, stall_s=STALL_S * factor)
            problems = {}
            for target in receivers:
                problem = target.problem or seed.wait_for_target(target.name, target.pipe, deadline)
                if problem is not None:
                    problems[target.name] = problem
            # If all targets loaded the dump, only the source's connection still has to close.
            more = seed.wait_for_source(dump, source, timeout_s=2 if problems else 30 * factor)
        seed.require_all_seeded(source, targets, problems, more)


class Dump(Protocol):
    """A stored copy of a zone's database; ``str`` names it in messages."""

    def load(
        self, pipes: SeedByPipes, database: str, target: SshTarget, *, timeout_s: float
    ) -> None:
        """Load it into a new database on a target."""


@dataclass(frozen=True, slots=True)
class DumpFile(Dump):
    """A file of SQL, which may be packed by gzip or zstd."""

    path: Path

    def __str__(self) -> str:
        return f"the dump {self.path}"

    def load(
        self, pipes: SeedByPipes, database: str, target: SshTarget, *, timeout_s: float
    ) -> None:
        pipes.load(database, self.path.name, _unpack(self.path), target, timeout_s=timeout_s)


def _unpack(dump: Path) -> AbstractContextManager[Pipe]:
    """Start the tool that prints a dump as plain SQL; the first bytes identify its compression."""
    try:
        with dump.open("rb") as file:
            head = file.read(4)
    except OSError as error:
        raise StepFailedError(
            f"the dump {dump} cannot be read: {error.strerror}", resolution="Name another file."
        ) from None
    if head == b"\x28\xb5\x2f\xfd":
        process.require_program("zstd", package="the Debian package zstd")
        words = ["zstd", "-q", "-d", "-c"]
    elif head[:2] == b"\x1f\x8b":
        words = ["gzip", "-d", "-c"]
    else:
        words = ["cat"]
    return process.pipe([*words, "--", str(dump)], stdin=False)
