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

from onebaton.core.concurrency.parallel import map_limited
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.process import Pipe
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.seeding import seed

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

    from onebaton.core.state.aws_session import S3Service

PART_BYTES = 64 * 1024 * 1024
#: Seconds that the source gets to end when no target is left. A part that it is still sending would
#: otherwise reach the bucket after it was cleared.
LAST_PART_S = 15.0
#: Links are valid for a week at most (AWS documentation of Signature Version 4).
LONGEST_LINK_S = 7 * 86400
#: Prefix below the configured location, for seeds only.
SEED_PREFIX = "seeds"
#: Objects removed at the same time, and listed at once.
AT_ONCE, PAGE = 8, 1000
#: The line by which the source's script offers a part: number, size in bytes, and SHA-256.
_PART = re.compile(rb"part ((\d+) (\d+) [0-9a-f]{64}\n)")
_REMEDY = (
    "Check the disk, MariaDB and the connection to the object store there (with `curl` and the "
    "machine's own certificates), then run the same command again. If the store answers 403, the "
    "credentials lack s3:PutObject or s3:GetObject; if 301, 307 or 400, set s3.region in "
    "cluster.yaml."
)


@dataclass(frozen=True, slots=True)
class SignedRequest:
    """A request that a machine without credentials for the bucket can make.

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
class S3Staging:
    """The prefix of a bucket through which the parts of a seed pass.

    Only the run that holds the cluster's lock uses it, so existing objects are from a killed run.
    """

    service: S3Service

    @property
    def place(self) -> str:
        return f"{self.service.place}/{SEED_PREFIX}"

    def sending(self, name: str, *, valid_s: int) -> SignedRequest:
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
        return SignedRequest(self._sign("get_object", name, valid_s, {}))

    def clear(self) -> int:
        """Remove all objects with all their versions, and return how many there were."""
        removed = 0
        before: list[tuple[str, str]] = []
        while found := self.service.call("list", f"{SEED_PREFIX}/", self._first_page):
            # Not by version: a store may answer each removal with a new delete marker.
            if dict(found).keys() == dict(before).keys():
                raise UnavailableError(
                    f"the objects in {self.place} cannot be deleted",
                    details=[f"{found[0][0]} is still there after it was removed"],
                    resolution="Check for an object lock or a bucket policy that retains them.",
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
        key = f"{self.service.prefix}{SEED_PREFIX}/{name}"
        params = {"Bucket": self.service.bucket, "Key": key, **more}

        def sign(client: S3Client) -> str:
            return client.generate_presigned_url(method, Params=params, ExpiresIn=valid_s)

        return Secret(self.service.call("sign a link to", f"{SEED_PREFIX}/{name}", sign))

    def _first_page(self, client: S3Client) -> list[tuple[str, str]]:
        answer = client.list_object_versions(
            Bucket=self.service.bucket, Prefix=f"{self.service.prefix}{SEED_PREFIX}/", MaxKeys=PAGE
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
    :ivar problem: why sending failed; if the script exited by itself, see its status.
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
        try:
            while isinstance(part := self.parts.get(), re.Match):
                number = int(part[2])
                _send(self.pipe, part[1] + fetching(number))
                if self.pipe.stdout.readline() != f"taken {number}\n".encode():
                    return
                self.loaded += int(part[3])
            if part:
                _send(self.pipe, b"end\n")
        except OnebatonError as error:
            self.problem = error.summary


@dataclass(frozen=True, slots=True)
class SeedInParts(seed.Seeding):
    """Sends the dump through a bucket.

    The source packs and encrypts its dump, cuts it into parts, and uploads each by ``curl`` with a
    link for this one object. Targets load a part as soon as it is there, and keep one at a time on
    their disks. The source does not wait for them, because its MariaDB ends a dump that is not read
    for 60 s (``net_write_timeout``).

    The key is generated per seed, and goes to the nodes on the standard input of ssh. ``openssl
    enc`` does not notice changed data. So the number, order and SHA-256 of the parts go through
    ssh, not through the store, and are compared before a part is used. Objects are removed after
    each seed, also after one that failed; those of killed runs before the next seed.
    """

    ssh: Ssh
    reporter: Reporter
    passage: S3Staging
    part_bytes: int = PART_BYTES

    def seed(
        self, database: str, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float
    ) -> None:
        """Seed the targets. A missing tool or an unusable bucket fails before any change."""
        if not targets:
            return
        deadline = time.monotonic() + timeout_s
        facts = seed.read_seed_facts(self.ssh, database, source, targets, source_ssh=self.ssh)
        _require_tools(facts)
        self.passage.clear()
        what = f"seeding {', '.join(host.name for host in targets)} from {source.name}"
        dump = seed.dump_script(database, facts.packer, part_bytes=self.part_bytes)
        load = seed.load_script(database, facts, source.name, via="parts")
        try:
            with contextlib.ExitStack() as stack:

                def start(host: SshTarget, script: str) -> Pipe:
                    pipe = self.ssh.pipe(host, script, stdin=True, timeout_s=timeout_s)
                    return stack.enter_context(pipe)

                dumper = start(source, dump)
                loaders = [PartLoader(host.name, start(host, load)) for host in targets]
                total, more = self._transfer(dumper, loaders, source.name, deadline, what)
                problems = {}
                for loader in loaders:
                    ended = seed.wait_for_target(loader.name, loader.pipe, deadline)
                    if problem := loader.problem or ended:
                        problems[loader.name] = problem
        finally:
            self._clear_after()
        if (problems or more) and time.monotonic() > deadline:
            raise seed.timeout_error(what, timeout_s, total, more)
        seed.require_all_seeded(source.name, targets, problems, more, resolution=_REMEDY)

    def _clear_after(self) -> None:
        try:
            self.passage.clear()
        except OnebatonError as error:
            # No reason to fail: the seed is over, and the key to what is left is deleted.
            self.reporter.warn(
                f"encrypted parts of a seed may be left in {self.passage.place}, where the next "
                f"seed removes them: {error.message}"
            )

    def _transfer(
        self, dumper: Pipe, loaders: Sequence[PartLoader], source: str, deadline: float, what: str
    ) -> tuple[int, list[str]]:
        """Have all parts sent and loaded; returns the bytes sent, and problems of the source."""
        key = Secret(token_hex(32))
        for pipe in (dumper, *(loader.pipe for loader in loaders)):
            _send(pipe, f"{key.reveal()}\n".encode())
        run = token_hex(8)

        def request(sign: Callable[..., SignedRequest], number: int) -> bytes:
            valid_s = min(max(math.ceil(deadline - time.monotonic()), 1), LONGEST_LINK_S)
            return sign(f"{run}/{number:06d}", valid_s=valid_s).for_curl()

        fetching = partial(request, self.passage.fetching)
        threads = [
            threading.Thread(target=loader.load_all, args=(fetching,), daemon=True)
            for loader in loaders
        ]
        for thread in threads:
            thread.start()
        total = 0
        while part := _PART.fullmatch(dumper.stdout.readline()):
            if all(loader.has_ended for loader in loaders):
                break
            number = int(part[2])
            _send(dumper, request(self.passage.sending, number))
            if dumper.stdout.readline() != f"sent {number}\n".encode():
                break
            total += int(part[3])
            self.reporter.progress(f"{what}: {seed.mebibytes(total)} sent")
            for loader in loaders:
                loader.parts.put(part)
        more = seed.wait_for_source(dumper, source, timeout_s=LAST_PART_S)
        for loader in loaders:
            loader.parts.put(not more)
        for thread in threads:
            while thread.is_alive() and time.monotonic() < deadline:
                thread.join(seed.PROGRESS_S)
                loaded = min(
                    (loader.loaded for loader in loaders if not loader.has_ended), default=total
                )
                self.reporter.progress(
                    f"{what}: {seed.mebibytes(loaded)} of {seed.mebibytes(total)} loaded"
                )
        return total, more


def _send(pipe: Pipe, text: bytes) -> None:
    # If the script has ended, the caller sees it: its next line does not come.
    with contextlib.suppress(OSError, ValueError):
        pipe.stdin.write(text)
        pipe.stdin.flush()


def _require_tools(facts: seed.SeedFacts) -> None:
    lacking = {
        name: [tool for tool in tools if tool != "zstd"] for name, tools in facts.lacking.items()
    }
    details = [f"{name}: {', '.join(tools)}" for name, tools in lacking.items() if tools]
    if details:
        raise RefusedError(
            "a seed through S3 needs tools that some machines lack",
            details=details,
            resolution="Install the packages of these names there, or set seed.via: ssh in "
            "cluster.yaml. Newly baked images have them.",
        )
