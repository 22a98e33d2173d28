"""Seeding through a bucket, for nodes that reach nothing but an object store.

All targets load while the source is still dumping.
"""

from __future__ import annotations

import contextlib
import math
import queue
import re
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from secrets import token_hex
from typing import TYPE_CHECKING, Literal

from onebaton.errors import (
    OnebatonError,
    RefusedError,
    UnavailableError,
)
from onebaton.model import Secret, SshTarget
from onebaton.node.ssh import Ssh
from onebaton.parallel import map_limited
from onebaton.ports import Reporter
from onebaton.process import Pipe

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

    from onebaton.state.aws_session import S3Service
from onebaton.node.seed import (
    TELL_S,
    SeedFacts,
    Seeding,
    dump_script,
    end_of_source,
    end_of_target,
    load_script,
    look,
    mebibytes,
    require_all_seeded,
    too_late,
)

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
class PartLoader:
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
        self, database: str, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float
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

                def start(host: SshTarget, script: str) -> Pipe:
                    pipe = self.ssh.pipe(host, script, stdin=True, timeout_s=timeout_s)
                    return stack.enter_context(pipe)

                giver = start(source, dump)
                takers = [PartLoader(host.name, start(host, load)) for host in targets]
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
        self, giver: Pipe, takers: Sequence[PartLoader], source: str, deadline: float, what: str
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


def _require_programs(looked: SeedFacts) -> None:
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
