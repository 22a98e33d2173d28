"""Seeding: copies the database of one node into new databases on others, without locking tables.

The dump passes through this machine, or through a bucket if the nodes reach nothing but an object
store. Either way all targets load while the source is still dumping.
"""

from __future__ import annotations

import contextlib
import json
import math
import os
import queue
import re
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from secrets import token_hex
from typing import TYPE_CHECKING, Literal, Protocol

from onebaton import process, shell
from onebaton.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model import Host, Secret
from onebaton.node.mariadb import harmless
from onebaton.node.raft_log import POSITION_SQL
from onebaton.node.ssh import ONED_RUNS, Ssh
from onebaton.parallel import map_limited, on_all
from onebaton.ports import Reporter
from onebaton.process import Pipe, ProgramError

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

    from onebaton.state.aws_session import S3Service

#: Exit statuses of ``node/dump.sh`` and ``node/load.sh``.
NOT_OURS, BUSY, NOT_PASSED, DAMAGED, CUT_SHORT = 91, 92, 93, 94, 95
_REASONS = {
    NOT_OURS: "it is no dump of an OpenNebula database",
    BUSY: "an earlier seed still runs there after 120 s",
    DAMAGED: "a part is not the one that was sent (SHA-256 differs): it was not used",
    CUT_SHORT: "the dump broke off before its end mark ('-- Dump completed')",
    ONED_RUNS: "an oned runs there",
}

CHUNK_BYTES = 256 * 1024
#: At most this many chunks are queued for one target: 16 MiB.
QUEUED_CHUNKS = 64
#: A target that takes nothing for this long is given up, so that the others go on.
STALL_S = 60.0
#: Seconds between two progress messages.
TELL_S = 0.5


class Seeding(Protocol):
    def seed(
        self, database: str, source: Host, targets: Sequence[Host], *, timeout_s: float
    ) -> None:
        """Copy the source's database into a new one on every target.

        A target that fails is left without a database; the others are seeded all the same.

        :raises RefusedError: if ``oned`` runs on a target; nothing was touched then.
        :raises StepFailedError: if a target was not seeded, naming each.
        :raises DeadlineError: if it takes longer than ``timeout_s``.
        """


@dataclass(frozen=True, slots=True)
class Looked:
    """What the machines said before a seed changes anything.

    :param charset: of the source; ``oned`` needs the same (docs/opennebula.md, "Schema").
    :param size: of the source's database, in bytes.
    :param lacking: programs that a seed may need and that are not installed, by machine.
    """

    charset: str
    collation: str
    size: int
    lacking: Mapping[str, Sequence[str]]

    @property
    def packer(self) -> str:
        """The program that packs the dump: gzip, if a machine has no zstd."""
        return "gzip" if any("zstd" in names for names in self.lacking.values()) else "zstd"


def look(
    ssh: Ssh, database: str, source: Host, targets: Sequence[Host], *, source_ssh: Ssh
) -> Looked:
    """Ask the source for its database, and all machines for the programs that they lack.

    :raises RefusedError: if ``oned`` runs on a target.
    :raises StepFailedError: if the source has no such database.
    """
    found = {source: look_at(source_ssh, source, database)}
    rows = [line.split("\t") for line in found[source] if "\t" in line]
    if not rows:
        raise StepFailedError(
            f"{source.name} has no database {database!r}",
            resolution="Set database.name to the name in its /etc/one/oned.conf.",
        )
    charset, collation, size = rows[0]
    found |= on_all(targets, partial(look_at, ssh))
    lacking = {
        host.name: [line.removeprefix("no ") for line in lines if line.startswith("no ")]
        for host, lines in found.items()
    }
    return Looked(charset, collation, int(size), lacking)


def look_at(ssh: Ssh, host: Host, source_database: str = "") -> list[str]:
    """The lines of ``look_before_seed.sh``; RefusedError if ``oned`` runs on a target."""
    script = shell.script("node/look_before_seed.sh", source_database=source_database)
    return ssh.run(host, script, timeout_s=30, what="looking before a seed").stdout.splitlines()


def dump_script(
    database: str, packer: str, *, part_bytes: int = 0, pace_mib_s: float | None = None
) -> str:
    """The script that dumps a database, to its standard output or in parts to an object store."""
    # The script pauses after each quarter of a MiB.
    pause_s = f"{0.25 / pace_mib_s:.3f}" if pace_mib_s is not None else 0
    return shell.script(
        "node/dump.sh", database=database, packer=packer, part_bytes=part_bytes, pause_s=pause_s
    )


def load_script(
    database: str, looked: Looked, source: str, *, via: Literal["pipe", "parts", "file"]
) -> str:
    """The script that loads a dump of the node named ``source`` into a new database."""
    return shell.script(
        "node/load.sh",
        via=via,
        packer=looked.packer,
        database=database,
        charset=looked.charset,
        collation=looked.collation,
        size_mib=looked.size >> 20,
        origin=json.dumps(source),
        position=POSITION_SQL,
    )


# Why a seed failed, for both ways


def reason(error: ProgramError) -> str:
    """Why a script failed, without what MariaDB and its client say: that may quote data."""
    status, said = error.completed.status, error.completed.stderr
    if status == NOT_PASSED:
        words = [line for line in said.splitlines() if "curl: " in line]
        return f"the request to the object store failed: {(words or ['nothing was said'])[-1]}"
    return _REASONS.get(status) or "; ".join(harmless(said)) or f"status {status}"


def end_of_source(dump: Pipe, name: str, *, timeout_s: float) -> list[str]:
    """Wait for the end of a dump; returns a line that says why it is incomplete, or no line."""
    try:
        dump.finish(timeout_s=timeout_s, what=f"dumping the database of {name}")
    except ProgramError as error:
        if error.completed.status != CUT_SHORT:
            return [f"{name}: {reason(error)}"]
    except DeadlineError:
        pass
    else:
        return []
    return [f"{name}: no target was left to take the dump"]


def end_of_target(name: str, pipe: Pipe, deadline: float) -> str | None:
    """Wait until a target has loaded the dump; returns why it failed, or ``None``."""
    try:
        left_s = max(deadline - time.monotonic(), 1.0)
        pipe.finish(timeout_s=left_s, what=f"loading the dump on {name}")
    except ProgramError as error:
        return reason(error)
    except OnebatonError as error:
        return error.message
    return None


def too_late(what: str, timeout_s: float, sent: int, more: Sequence[str] = ()) -> DeadlineError:
    return DeadlineError(
        f"{what} did not end within {timeout_s:g} s",
        details=[f"{mebibytes(sent)} of the packed dump were sent", *more],
        resolution="Give rollout.timeouts.seed_s more seconds, then run it again.",
    )


def require_all_seeded(
    source: str,
    targets: Sequence[Host],
    problems: Mapping[str, str],
    more: Sequence[str],
    *,
    resolution: str = "Look at the disk and at MariaDB there, then run the same command again.",
) -> None:
    """Raise StepFailedError if a target was not seeded, with the result of each.

    :param more: problems of the source: without a complete dump no target is seeded.
    """
    if not problems and not more:
        return
    failed = problems or [host.name for host in targets]
    details = [f"{name}: {problem}" for name, problem in problems.items()]
    details += [*more, *(f"{host.name}: seeded" for host in targets if host.name not in failed)]
    raise StepFailedError(
        f"{', '.join(failed)} could not be seeded from {source}",
        details=details,
        resolution=resolution,
    )


def mebibytes(count: int) -> str:
    return f"{count / 1024 / 1024:.1f} MiB"


# One program's output, copied to several others at the same time


@dataclass(slots=True)
class Target:
    """The script that loads the dump on one machine.

    :ivar problem: why it was given up; empty if it ended by itself: its exit status says why.
    """

    name: str
    pipe: Pipe
    problem: str | None = None
    chunks: queue.Queue[bytes | None] = field(
        default_factory=lambda: queue.Queue(maxsize=QUEUED_CHUNKS)
    )

    def write_all(self) -> None:
        """Write the queued chunks to the script, until ``None`` ends them."""
        try:
            while (chunk := self.chunks.get()) is not None:
                self.pipe.stdin.write(chunk)
            self.pipe.stdin.close()
        except (OSError, ValueError):
            self.problem = self.problem or ""

    def offer(self, chunk: bytes | None, stall_s: float) -> None:
        """Queue a chunk, or ``None`` as the end; give the target up if it takes nothing."""
        deadline = time.monotonic() + stall_s
        while self.problem is None:
            try:
                # Only briefly: the target may end meanwhile, which sets ``problem``.
                self.chunks.put(chunk, timeout=0.2)
            except queue.Full:
                if time.monotonic() > deadline:
                    self.problem = f"took nothing for {stall_s:g} s"
            else:
                return


def copy_to_all(
    source: Pipe,
    targets: Sequence[Target],
    *,
    progress: Callable[[int], None],
    stall_s: float = STALL_S,
) -> int:
    """Copy a program's output to all targets, as fast as the slowest takes it; returns its size.

    Ends early when no target is left. Targets that were given up have a ``problem``.
    ``progress`` is called with the number of bytes so far.
    """
    writers = [threading.Thread(target=target.write_all, daemon=True) for target in targets]
    for writer in writers:
        writer.start()
    total = 0
    told = 0.0
    while any(target.problem is None for target in targets):
        # Unlike read() of the file, this returns what is there and waits for no whole chunk.
        chunk = os.read(source.stdout.fileno(), CHUNK_BYTES)
        if not chunk:
            break
        total += len(chunk)
        for target in targets:
            target.offer(chunk, stall_s)
        if time.monotonic() - told > TELL_S:
            told = time.monotonic()
            progress(total)
    for target in targets:
        target.offer(None, stall_s)
    for writer, target in zip(writers, targets, strict=True):
        writer.join(stall_s)
        if writer.is_alive():
            target.problem = target.problem or f"took nothing for {stall_s:g} s"
    progress(total)
    return total


@dataclass(frozen=True, slots=True)
class SeedByPipes(Seeding):
    """Streams the dump over ssh through this machine's memory to all targets.

    :param source_ssh: for the source, if it is reached by other settings than the targets.
    :param pace_mib_s: most MiB that are read from the source in a second.
    """

    ssh: Ssh
    reporter: Reporter
    source_ssh: Ssh | None = None
    pace_mib_s: float | None = None

    def seed(
        self, database: str, source: Host, targets: Sequence[Host], *, timeout_s: float
    ) -> None:
        if not targets:
            return
        source_ssh = self.source_ssh or self.ssh
        looked = look(self.ssh, database, source, targets, source_ssh=source_ssh)
        script = dump_script(database, looked.packer, pace_mib_s=self.pace_mib_s)
        dump = source_ssh.pipe(source, script, stdin=False, timeout_s=timeout_s)
        load = load_script(database, looked, source.name, via="pipe")
        self.fill(source.name, dump, targets, load, timeout_s=timeout_s)

    def load(
        self,
        database: str,
        name: str,
        dumping: AbstractContextManager[Pipe],
        target: Host,
        *,
        timeout_s: float,
    ) -> None:
        """Load a dump that was kept into a new database on a target.

        :param name: of the dump, for messages.
        :param dumping: starts a program that prints it as plain SQL.
        :raises StepFailedError: if it is no dump of an OpenNebula database, or incomplete.
        """
        look_at(self.ssh, target)
        # The script corrects the character set once it sees the tables.
        unknown = Looked("utf8mb4", "utf8mb4_general_ci", 0, {})
        load = load_script(database, unknown, name, via="file")
        self.fill(name, dumping, [target], load, timeout_s=timeout_s)

    def fill(
        self,
        source: str,
        dumping: AbstractContextManager[Pipe],
        targets: Sequence[Host],
        load: str,
        *,
        timeout_s: float,
    ) -> None:
        """Start the program that dumps, and copy its output to the script ``load`` on every target.

        :raises StepFailedError: if either of them fails.
        """
        deadline = time.monotonic() + timeout_s
        what = f"seeding {', '.join(host.name for host in targets)} from {source}"

        def progress(total: int) -> None:
            if time.monotonic() > deadline:
                raise too_late(what, timeout_s, total)
            self.reporter.progress(f"{what}: {mebibytes(total)} sent")

        with contextlib.ExitStack() as stack:
            receivers = []
            for host in targets:
                pipe = self.ssh.pipe(host, load, stdin=True, timeout_s=timeout_s)
                receivers.append(Target(host.name, stack.enter_context(pipe)))
            dump = stack.enter_context(dumping)
            copy_to_all(dump, receivers, progress=progress)
            problems = {}
            for target in receivers:
                problem = target.problem or end_of_target(target.name, target.pipe, deadline)
                if problem is not None:
                    problems[target.name] = problem
            # If all targets loaded the dump, only the source's connection still has to close.
            more = end_of_source(dump, source, timeout_s=2 if problems else 30)
        require_all_seeded(source, targets, problems, more)


class Dump(Protocol):
    """A copy of a zone's database that was kept; ``str`` names it in messages."""

    def load(self, way: SeedByPipes, database: str, target: Host, *, timeout_s: float) -> None:
        """Load it into a new database on a target."""


@dataclass(frozen=True, slots=True)
class DumpFile(Dump):
    """A file of SQL, which may be packed by gzip or zstd."""

    path: Path

    def __str__(self) -> str:
        return f"the dump {self.path}"

    def load(self, way: SeedByPipes, database: str, target: Host, *, timeout_s: float) -> None:
        way.load(database, self.path.name, _unpack(self.path), target, timeout_s=timeout_s)


def _unpack(dump: Path) -> AbstractContextManager[Pipe]:
    """Start the program that prints a dump as plain SQL; its first bytes say how it is packed."""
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


# Through a bucket

PART_BYTES = 64 * 1024 * 1024
#: Seconds that the source gets to end when no target is left. A part that it is still sending would
#: otherwise reach the bucket after it was cleared.
LAST_PART_S = 15.0
#: Links are valid for a week at most (AWS documentation of Signature Version 4).
LONGEST_LINK_S = 7 * 86400
#: Folder below the configured place, for seeds only.
FOLDER = "seeds"
#: Objects removed at the same time, and listed at once.
AT_ONCE, PAGE = 8, 1000

#: The line by which the source's script offers a part: number, size in bytes, and SHA-256.
_PART = re.compile(rb"part ((\d+) (\d+) [0-9a-f]{64}\n)")
_WAY_OUT = (
    "Check the disk, MariaDB and the way to the object store there (by `curl`, with the machine's "
    "own certificates), then run the same command again. If the store answers 403, these keys lack "
    "s3:PutObject or s3:GetObject; if 301, 307 or 400, set s3.region in cluster.yaml."
)


@dataclass(frozen=True, slots=True)
class SignedRequest:
    """A request that a machine without keys to the bucket can make.

    :param link: secret, because it works for everybody while it is valid: it goes to the node on
        standard input, and into no argument, log or message.
    :param headers: to be sent with it, as ``name: value``.
    """

    link: Secret
    headers: tuple[str, ...] = ()

    def for_curl(self) -> bytes:
        """The request as ``curl --config -`` reads it, ended by an empty line."""
        pairs = [("url", self.link.reveal()), *(("header", header) for header in self.headers)]
        escaped = [(key, text.replace("\\", "\\\\").replace('"', '\\"')) for key, text in pairs]
        return "".join([*(f'{key} = "{text}"\n' for key, text in escaped), "\n"]).encode()


@dataclass(frozen=True, slots=True)
class S3Passage:
    """The folder of a bucket through which the parts of a seed pass.

    Only the run that holds the cluster's lock uses it: objects that it finds there were left by a
    run that was killed.
    """

    service: S3Service

    @property
    def place(self) -> str:
        """``s3://bucket/prefix/seeds``."""
        return f"{self.service.place}/{FOLDER}"

    def sending(self, name: str, *, valid_s: int) -> SignedRequest:
        """The request that uploads an object, which the store encrypts as configured."""
        config = self.service.config
        params: dict[str, str] = {}
        headers = []
        if config.encryption != "bucket":
            params["ServerSideEncryption"] = config.encryption
            headers.append(f"x-amz-server-side-encryption: {config.encryption}")
        if config.kms_key_id is not None:
            params["SSEKMSKeyId"] = config.kms_key_id
            headers.append(f"x-amz-server-side-encryption-aws-kms-key-id: {config.kms_key_id}")
        return SignedRequest(self._sign("put_object", name, valid_s, params), tuple(headers))

    def fetching(self, name: str, *, valid_s: int) -> SignedRequest:
        """The request that downloads an object."""
        return SignedRequest(self._sign("get_object", name, valid_s, {}))

    def clear(self) -> int:
        """Remove all objects with all their versions, and return how many there were."""
        removed = 0
        before: list[tuple[str, str]] = []
        while found := self.service.call("list", f"{FOLDER}/", self._first_page):
            if found == before:
                raise UnavailableError(
                    f"what is in {self.place} does not go away",
                    details=[f"{found[0][0]} is still there after it was removed"],
                    resolution="See what keeps it (a lock on objects, a rule of the bucket).",
                )
            removed += len(map_limited(self._remove, found, at_once=AT_ONCE))
            before = found
        return removed

    def _sign(
        self,
        method: Literal["put_object", "get_object"],
        name: str,
        valid_s: int,
        more: dict[str, str],
    ) -> Secret:
        key = f"{self.service.prefix}{FOLDER}/{name}"
        params = {"Bucket": self.service.bucket, "Key": key, **more}

        def sign(client: S3Client) -> str:
            return client.generate_presigned_url(method, Params=params, ExpiresIn=valid_s)

        return Secret(self.service.call("sign a link to", f"{FOLDER}/{name}", sign))

    def _first_page(self, client: S3Client) -> list[tuple[str, str]]:
        """Names and versions of the first objects, delete markers included."""
        answer = client.list_object_versions(
            Bucket=self.service.bucket, Prefix=f"{self.service.prefix}{FOLDER}/", MaxKeys=PAGE
        )
        if "IsTruncated" not in answer:
            from botocore.parsers import ResponseParserError

            # This is no object store, but a web server that has a page for every path.
            raise ResponseParserError
        entries = [*answer.get("Versions", []), *answer.get("DeleteMarkers", [])]
        return [(entry["Key"], entry["VersionId"]) for entry in entries]

    def _remove(self, version: tuple[str, str]) -> None:
        key, number = version

        def remove(client: S3Client) -> None:
            client.delete_object(Bucket=self.service.bucket, Key=key, VersionId=number)

        self.service.call("remove", key.removeprefix(self.service.prefix), remove)


@dataclass(slots=True)
class Taker:
    """The script that loads the parts on one target.

    :ivar parts: the source's line for each part in the bucket, then whether the dump is complete.
    :ivar loaded: bytes.
    :ivar problem: why no more could be sent to it; if it ended by itself, its status says why.
    """

    name: str
    pipe: Pipe
    parts: queue.SimpleQueue[re.Match[bytes] | bool] = field(default_factory=queue.SimpleQueue)
    loaded: int = 0
    problem: str | None = None

    @property
    def has_ended(self) -> bool:
        return self.pipe.process.poll() is not None

    def load_all(self, fetching: Callable[[int], bytes]) -> None:
        """Have the script load each part as soon as it is in the bucket, by these requests."""
        try:
            while isinstance(part := self.parts.get(), re.Match):
                number = int(part[2])
                _say(self.pipe, part[1] + fetching(number))
                if self.pipe.stdout.readline() != f"taken {number}\n".encode():
                    return
                self.loaded += int(part[3])
            if part:
                _say(self.pipe, b"end\n")
        except OnebatonError as error:
            self.problem = error.message


@dataclass(frozen=True, slots=True)
class SeedInParts(Seeding):
    """Sends the dump through a bucket, for nodes that reach nothing but an object store.

    The source packs and encrypts its dump, cuts it into parts, and uploads each by ``curl`` with a
    link for this one object. Targets load a part as soon as it is there, and keep one at a time on
    their disks. The source does not wait for them, because its MariaDB ends a dump that is not read
    for 60 s (``net_write_timeout``).

    The key is made for this seed, and goes to the nodes on the standard input of ssh. ``openssl
    enc`` does not notice changed data. So the number, order and SHA-256 of the parts go through
    ssh, not through the store, and are compared before a part is used. Objects are removed after
    each seed, also after one that failed; those of killed runs before the next seed.

    :param part_bytes: size of all parts but the last.
    """

    ssh: Ssh
    reporter: Reporter
    passage: S3Passage
    part_bytes: int = PART_BYTES

    def seed(
        self, database: str, source: Host, targets: Sequence[Host], *, timeout_s: float
    ) -> None:
        """See :class:`Seeding`. Besides:

        :raises RefusedError: if a machine lacks a program; nothing was touched then.
        :raises UnavailableError: if the bucket cannot be used; nothing was touched then.
        """
        if not targets:
            return
        deadline = time.monotonic() + timeout_s
        looked = look(self.ssh, database, source, targets, source_ssh=self.ssh)
        _require_programs(looked)
        self.passage.clear()
        what = f"seeding {', '.join(host.name for host in targets)} from {source.name}"
        dump = dump_script(database, looked.packer, part_bytes=self.part_bytes)
        load = load_script(database, looked, source.name, via="parts")
        try:
            with contextlib.ExitStack() as stack:

                def start(host: Host, script: str) -> Pipe:
                    pipe = self.ssh.pipe(host, script, stdin=True, timeout_s=timeout_s)
                    return stack.enter_context(pipe)

                giver = start(source, dump)
                takers = [Taker(host.name, start(host, load)) for host in targets]
                total, more = self._pass(giver, takers, source.name, deadline, what)
                problems = {}
                for taker in takers:
                    ended = end_of_target(taker.name, taker.pipe, deadline)
                    if problem := taker.problem or ended:
                        problems[taker.name] = problem
        finally:
            self._clear_after()
        if (problems or more) and time.monotonic() > deadline:
            raise too_late(what, timeout_s, total, more)
        require_all_seeded(source.name, targets, problems, more, resolution=_WAY_OUT)

    def _clear_after(self) -> None:
        try:
            self.passage.clear()
        except OnebatonError as error:
            # No reason to fail: the seed is over, and the key to what is left is deleted.
            self.reporter.warn(
                f"encrypted parts of a seed may be left in {self.passage.place}, where the next "
                f"seed removes them: {error.message}"
            )

    def _pass(
        self, giver: Pipe, takers: Sequence[Taker], source: str, deadline: float, what: str
    ) -> tuple[int, list[str]]:
        """Have all parts sent and loaded; returns the bytes sent, and problems of the source."""
        key = Secret(token_hex(32))
        for pipe in (giver, *(taker.pipe for taker in takers)):
            _say(pipe, f"{key.reveal()}\n".encode())
        run = token_hex(8)

        def word(sign: Callable[..., SignedRequest], number: int) -> bytes:
            valid_s = min(max(math.ceil(deadline - time.monotonic()), 1), LONGEST_LINK_S)
            return sign(f"{run}/{number:06d}", valid_s=valid_s).for_curl()

        fetching = partial(word, self.passage.fetching)
        threads = [
            threading.Thread(target=taker.load_all, args=(fetching,), daemon=True)
            for taker in takers
        ]
        for thread in threads:
            thread.start()
        total = 0
        while part := _PART.fullmatch(giver.stdout.readline()):
            if all(taker.has_ended for taker in takers):
                break
            number = int(part[2])
            _say(giver, word(self.passage.sending, number))
            if giver.stdout.readline() != f"sent {number}\n".encode():
                break
            total += int(part[3])
            self.reporter.progress(f"{what}: {mebibytes(total)} sent")
            for taker in takers:
                taker.parts.put(part)
        more = end_of_source(giver, source, timeout_s=LAST_PART_S)
        for taker in takers:
            taker.parts.put(not more)
        for thread in threads:
            while thread.is_alive() and time.monotonic() < deadline:
                thread.join(TELL_S)
                loaded = min((one.loaded for one in takers if not one.has_ended), default=total)
                self.reporter.progress(f"{what}: {mebibytes(loaded)} of {mebibytes(total)} loaded")
        return total, more


def _say(pipe: Pipe, text: bytes) -> None:
    # If the script has ended, the caller sees it: its next line does not come.
    with contextlib.suppress(OSError, ValueError):
        pipe.stdin.write(text)
        pipe.stdin.flush()


def _require_programs(looked: Looked) -> None:
    lacking = {
        name: [program for program in programs if program != "zstd"]
        for name, programs in looked.lacking.items()
    }
    details = [f"{name}: {', '.join(programs)}" for name, programs in lacking.items() if programs]
    if details:
        raise RefusedError(
            "a seed through S3 needs programs that are not on every machine",
            details=details,
            resolution="Install the packages of these names there, or set seed.via: ssh in "
            "cluster.yaml. Images baked from now on have them.",
        )
