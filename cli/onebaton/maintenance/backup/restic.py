"""Stores and reads a zone's backups in a restic repository.

restic encrypts, authenticates and deduplicates, and supports directories, S3, sftp and more. Its
backups are also readable without onebaton (docs/backups.md).
"""

import contextlib
import json
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any, Literal

from onebaton.core import process
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.process import Pipe, ProgramError
from onebaton.core.state.mounts import require_mounted
from onebaton.machines.node.seeding.seed import mebibytes
from onebaton.maintenance.backup import restic_errors
from onebaton.maintenance.backup.restic_errors import LOCKED, NoRepositoryError

PACKAGE = "the Debian package restic"
#: For a request that moves no contents.
SHORT_TIMEOUT_S = 120.0
#: For reading or pruning the whole repository.
LONG_TIMEOUT_S = 6 * 3600.0
#: Timeout and retry interval while another run locks the repository to prune or check it.
LOCKED_S, PAUSE_S = 3600.0, 5.0
#: The tag of each snapshot that onebaton stores: other jobs may use the same repository and host.
MARK = "tool=onebaton"
#: Snapshots from release 0.5 and before have no mark, but such a path, and such a tag.
_UNMARKED_PATH = re.compile(r"/(database\.sql|files\.tar|log-\d+-\d+\.sql|disks-\w+\.(json|tar))")
_UNMARKED_TAG = re.compile(r"backup=\d{8}T\d{6}")
STORING = "storing a backup"
CHUNK_BYTES = 1 << 20
#: The last line of a dump by mariadb-dump.
DUMP_END = b"-- Dump completed"
#: Starts a process that prints a dump. It is called again if the repository was locked.
Source = Callable[[], AbstractContextManager[Pipe]]


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A stored file with every write up to ``at``. Its ``path`` starts with a slash."""

    id: str
    at: float
    path: str
    tags: Mapping[str, str]


def locate(repository: str, directory: Path) -> str:
    """Resolve a relative repository path against the configuration's directory."""
    return repository if ":" in repository else str(directory / repository)


@dataclass(frozen=True, slots=True)
class Restic:
    """One zone's backups in ``place``: a directory, or e.g. ``s3:https://HOST/BUCKET/PREFIX``."""

    place: str
    password: Secret
    zone: str
    cache: Path
    reporter: Reporter

    def prepare(self, recorded: str = "") -> None:
        """Create the repository, if the store shows that there is none.

        :param recorded: the name of a backup that was made. Then a missing repository is an error.
        """
        try:
            self._query("cat", "config", what="opening the backup repository")
        except NoRepositoryError as error:
            if recorded:
                raise UnavailableError(
                    f"there is no backup repository at {self.place}, but the state records the "
                    f"backup {recorded}",
                    details=error.details,
                    resolution="Mount its file system, or correct `backup.repository`. To start a "
                    "new repository there instead, create it with `restic init` and the password "
                    "of `backup.password`. Then run the same command again.",
                ) from None
            if ":" not in self.place:
                require_mounted(Path(self.place))
            with self._explained("creating the backup repository"):
                self._run("init", what="creating the backup repository")

    def snapshots(self) -> tuple[Snapshot, ...]:
        """All files of this zone's backups, the oldest first."""
        output = self._query("snapshots", "--json", "--host", self.zone, what="listing the backups")
        own = filter(_is_ours, json.loads(output) or ())
        return tuple(sorted(map(_read_snapshot, own), key=lambda item: item.at))

    def save(
        self, path: str, source: Source | bytes, *, at: float, tags: Mapping[str, str]
    ) -> None:
        """Store bytes or a dump, buffered in memory so that a killed run stores no partial dump.

        :raises StepFailedError: if the dump is incomplete; nothing is stored.
        """

        def store() -> None:
            # It contains secrets, so it is kept off this machine's disks.
            with os.fdopen(os.memfd_create("onebaton-backup"), "w+b") as file:
                if isinstance(source, bytes):
                    file.write(source)
                else:
                    with source() as dump:
                        self._copy_dump(path, dump, file, DUMP_END)
                file.seek(0)
                with self._storing(path, at, tags, stdin=file) as restic:
                    restic.finish(timeout_s=LONG_TIMEOUT_S, what=STORING)

        self._when_unlocked(STORING, store)

    def save_large(
        self,
        path: str,
        source: Source,
        *,
        at: float,
        tags: Mapping[str, str],
        ending: bytes = DUMP_END,
    ) -> None:
        """Like :meth:`save`, but streamed: a killed run may store a partial dump.

        :param ending: is among the last bytes of a complete one.
        """

        def store() -> None:
            with source() as dump, self._storing(path, at, tags, stdin=True) as restic:
                try:
                    # If the dump fails, restic is killed before its input closes.
                    self._copy_dump(path, dump, restic.stdin, ending)
                except BrokenPipeError:
                    # Its status explains the failure.
                    restic.finish(timeout_s=SHORT_TIMEOUT_S, what=STORING)
                    raise
                restic.finish(timeout_s=LONG_TIMEOUT_S, what=STORING)

        self._when_unlocked(STORING, store)

    def _copy_dump(self, path: str, source: Pipe, target: IO[bytes], ending: bytes) -> None:
        """Copy a dump; raises StepFailedError if its last line is missing."""
        total, end = 0, b""
        while part := os.read(source.stdout.fileno(), CHUNK_BYTES):
            target.write(part)
            total, end = total + len(part), (end + part[-200:])[-200:]
            self.reporter.progress(f"storing {path[1:]}: {mebibytes(total)}")
        source.finish(timeout_s=SHORT_TIMEOUT_S, what=f"reading {path[1:]} from the zone")
        if ending not in end:
            raise StepFailedError(
                f"the dump for {path[1:]} is incomplete", resolution="Run the same command again."
            )

    def _storing(
        self, path: str, at: float, tags: Mapping[str, str], *, stdin: IO[bytes] | Literal[True]
    ) -> AbstractContextManager[Pipe]:
        args = [f"--tag={key}={value}" for key, value in tags.items()]
        moment = datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%S")
        argv = self._argv(
            *("backup", "--quiet", "--stdin", "--stdin-filename", path.lstrip("/")),
            *("--host", self.zone, "--time", moment, f"--tag={MARK}", *args),
        )
        return process.pipe(argv, stdin=stdin, env=self._environment())

    def read(self, snapshot: Snapshot) -> AbstractContextManager[Pipe]:
        """Start restic to print a file."""
        argv = self._argv("dump", "--no-lock", snapshot.id, snapshot.path)
        return process.pipe(argv, stdin=False, env=self._environment())

    def read_to_memory(self, snapshot: Snapshot) -> bytes:
        parts: list[bytes] = []
        self.check(snapshot, parts.append)
        return b"".join(parts)

    def check(
        self, snapshot: Snapshot, progress: Callable[[bytes], None] = lambda _part: None
    ) -> None:
        """Read a whole file; StepFailedError if it is incomplete or altered."""
        with self._explained(f"reading {snapshot.path}"), self.read(snapshot) as restic:
            while part := os.read(restic.stdout.fileno(), CHUNK_BYTES):
                progress(part)
            restic.finish(timeout_s=SHORT_TIMEOUT_S, what=f"reading {snapshot.path}")

    def outdated(self, path: str, keep: Mapping[str, int]) -> frozenset[str]:
        """Ids of the snapshots of ``path`` that ``keep``, e.g. ``{"daily": 7}``, does not keep."""
        rules = [f"--keep-{name}={count}" for name, count in keep.items() if count]
        own = [item for item in self.snapshots() if item.path == path]
        if not own:
            return frozenset()
        # Selected by their tags, so that another job's file with this path displaces none of ours.
        tags = {",".join(map("=".join, item.tags.items())) for item in own}
        output = self._query(
            *("forget", "--dry-run", "--json", "--group-by", "host", "--host", self.zone),
            *("--path", path, *rules, *(f"--tag={words}" for words in sorted(tags))),
            what="choosing the backups to keep",
        )
        groups = json.loads(output.strip() or "null") or ()
        return frozenset(item["id"] for group in groups for item in group["remove"] or ())

    def remove(self, ids: Sequence[str]) -> None:
        """Remove files, and everything that no other file needs."""
        self._change("forget", "--prune", *ids, what="removing old backups")

    def check_all(self) -> None:
        """Read the whole repository; StepFailedError if anything is missing or was altered."""
        self._change("check", "--read-data", what="checking all backups")

    def _query(self, *args: str, what: str) -> str:
        """Run a restic command that only reads, and ignore the locks of other runs."""
        with self._explained(what):
            return self._run("--no-lock", *args, what=what)

    def _change(self, *args: str, what: str) -> None:
        """Run a restic command that needs an exclusive lock on the repository."""
        self._when_unlocked(what, lambda: self._run(*args, what=what, timeout_s=LONG_TIMEOUT_S))

    def _when_unlocked(self, what: str, work: Callable[[], object]) -> object:
        """Retry ``work`` for up to ``LOCKED_S`` while the repository is locked."""
        until = time.monotonic() + LOCKED_S
        with self._explained(what):
            while True:
                try:
                    return work()
                except ProgramError as error:
                    if LOCKED not in error.completed.stderr or time.monotonic() > until:
                        raise
                self.reporter.progress(f"{what}: waiting for another run to unlock the repository")
                # Only locks of dead runs are removed.
                self._try("unlock")
                time.sleep(PAUSE_S)

    def _run(self, *args: str, what: str, timeout_s: float = SHORT_TIMEOUT_S) -> str:
        done = self._try(*args, timeout_s=timeout_s)
        if done.status != 0:
            raise ProgramError(done, what=what)
        return done.stdout

    def _try(self, *args: str, timeout_s: float = SHORT_TIMEOUT_S) -> process.Completed:
        argv = self._argv(*args)
        return process.run(argv, timeout_s=timeout_s, env=self._environment(), check=False)

    def _argv(self, *args: str) -> list[str]:
        return [process.require_program("restic", package=PACKAGE), *args]

    def _environment(self) -> dict[str, str]:
        """Where restic finds the repository; its password is in no argument."""
        return {
            "RESTIC_REPOSITORY": self.place,
            "RESTIC_PASSWORD": self.password.reveal(),
            "RESTIC_CACHE_DIR": str(self.cache),
            # The time zone of --time.
            "TZ": "UTC",
        }

    @contextlib.contextmanager
    def _explained(self, what: str) -> Iterator[None]:
        """Explain a failure of restic, but not one of the program that supplies a dump."""
        try:
            yield
        except ProgramError as error:
            if Path(error.completed.argv[0]).name != "restic":
                raise
            raise restic_errors.explain(error, what, self.place) from None


def _is_ours(output: Mapping[str, Any]) -> bool:
    tags, paths = output.get("tags") or (), output["paths"] or []
    if len(paths) != 1:
        return False
    has_name = any(map(_UNMARKED_TAG.fullmatch, tags))
    return MARK in tags or (has_name and bool(_UNMARKED_PATH.fullmatch(paths[0])))


def _read_snapshot(output: Mapping[str, Any]) -> Snapshot:
    tags = dict(tag.split("=", 1) for tag in output.get("tags") or () if "=" in tag)
    (path,) = output["paths"]
    return Snapshot(output["id"], datetime.fromisoformat(output["time"]).timestamp(), path, tags)
