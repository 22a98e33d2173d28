"""Stores and reads a zone's backups in a restic repository.

restic encrypts and authenticates what it stores, keeps equal parts once, and knows folders, S3,
sftp and more. So a backup can be read without onebaton, too (docs/backups.md).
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
from typing import IO, Literal

from onebaton import process
from onebaton.errors import StepFailedError, UnavailableError
from onebaton.model import Secret
from onebaton.node.seed import mebibytes
from onebaton.ports import Reporter
from onebaton.process import Pipe, ProgramError

PACKAGE = "the Debian package restic"
#: For a request that moves no contents.
SHORT_TIMEOUT_S = 120.0
#: For reading or tidying up the whole repository.
LONG_TIMEOUT_S = 6 * 3600.0
#: How long to wait while another run has locked the repository (to prune or check it), and the
#: pause between two attempts.
LOCKED_S, PAUSE_S = 3600.0, 5.0
#: restic's message for a locked repository.
LOCKED = "already locked"
STORING = "storing a backup"
CHUNK_BYTES = 1 << 20
#: The last line of a dump by mariadb-dump.
DUMP_END = b"-- Dump completed"
#: restic's variables that select a repository or its key. Most of them take precedence over
#: RESTIC_REPOSITORY and RESTIC_PASSWORD, or conflict with them.
_SELECTING = ("RESTIC_REPOSITORY", "RESTIC_PASSWORD", "RESTIC_KEY_HINT", "RESTIC_FROM_")
#: Starts a program that prints a dump. It is called again if the repository was locked.
Source = Callable[[], AbstractContextManager[Pipe]]


@dataclass(frozen=True, slots=True)
class Snapshot:
    """One file in the repository.

    :param at: it holds every write up to this time, in seconds since 1970.
    :param path: its name there, with a slash before it.
    """

    id: str
    at: float
    path: str
    tags: Mapping[str, str]


def locate(repository: str, folder: Path, reporter: Reporter) -> str:
    """A repository as restic is given it: a relative path starts at the configuration's folder.

    Earlier releases started it at the working directory. Backups that are only there are used.
    """
    if ":" in repository:
        return repository
    beside, earlier = folder / repository, Path(repository).absolute()
    if not beside.exists() and (earlier / "snapshots").is_dir():
        reporter.warn(f"the backups in {earlier} are used: write this path as backup.repository")
        return str(earlier)
    return str(beside)


@dataclass(frozen=True, slots=True)
class Restic:
    """The backups of one zone.

    :param place: as restic names it: a folder, or for instance ``s3:https://HOST/BUCKET/PREFIX``.
    :param cache: folder for restic's index of the repository.
    """

    place: str
    password: Secret
    zone: str
    cache: Path
    reporter: Reporter

    def prepare(self) -> None:
        """Make the repository, unless there is one that the password opens."""
        try:
            self._look("cat", "config", what="opening the repository of the backups")
        except UnavailableError:
            # This is safe: restic never overwrites a repository that exists.
            made = self._try("init", timeout_s=SHORT_TIMEOUT_S)
            if made.status != 0:
                raise

    def snapshots(self) -> tuple[Snapshot, ...]:
        """All files of this zone's backups, the oldest first."""
        said = self._look("snapshots", "--json", "--host", self.zone, what="listing the backups")
        return tuple(sorted(map(_read_snapshot, json.loads(said) or ()), key=lambda one: one.at))

    def save(
        self, path: str, source: Source | bytes, *, at: float, tags: Mapping[str, str]
    ) -> None:
        """Store a file: these bytes, or a dump, which is collected in memory first.

        So a run that is killed never stores a part of it.

        :raises StepFailedError: if the dump is not complete. Nothing is stored then.
        """

        def store() -> None:
            # It contains secrets, so it is kept off this machine's disks.
            with os.fdopen(os.memfd_create("onebaton-backup"), "w+b") as file:
                if isinstance(source, bytes):
                    file.write(source)
                else:
                    with source() as dump:
                        self._copy_dump(path, dump, file)
                file.seek(0)
                with self._storing(path, at, tags, stdin=file) as restic:
                    restic.finish(timeout_s=LONG_TIMEOUT_S, what=STORING)

        self._when_unlocked(STORING, store)

    def save_large(self, path: str, source: Source, *, at: float, tags: Mapping[str, str]) -> None:
        """As :meth:`save`, without a copy on this machine.

        If this run is killed, a part of the dump may be stored: restic sees the end of its input.
        """

        def store() -> None:
            with source() as dump, self._storing(path, at, tags, stdin=True) as restic:
                try:
                    # If the dump breaks off, restic is ended before its input is.
                    self._copy_dump(path, dump, restic.stdin)
                except BrokenPipeError:
                    # Its status says why it ended.
                    restic.finish(timeout_s=SHORT_TIMEOUT_S, what=STORING)
                    raise
                restic.finish(timeout_s=LONG_TIMEOUT_S, what=STORING)

        self._when_unlocked(STORING, store)

    def _copy_dump(self, path: str, source: Pipe, target: IO[bytes]) -> None:
        """Copy what a program dumps; StepFailedError unless it has its last line."""
        total, end = 0, b""
        while part := os.read(source.stdout.fileno(), CHUNK_BYTES):
            target.write(part)
            total, end = total + len(part), (end + part)[-200:]
            self.reporter.progress(f"storing {path[1:]}: {mebibytes(total)}")
        source.finish(timeout_s=SHORT_TIMEOUT_S, what="dumping the database")
        if DUMP_END not in end:
            raise StepFailedError(
                "the dump of the database broke off", resolution="Run the same command again."
            )

    def _storing(
        self, path: str, at: float, tags: Mapping[str, str], *, stdin: IO[bytes] | Literal[True]
    ) -> AbstractContextManager[Pipe]:
        words = [f"--tag={key}={value}" for key, value in tags.items()]
        moment = datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%S")
        argv = self._argv(
            *("backup", "--quiet", "--stdin", "--stdin-filename", path.lstrip("/")),
            *("--host", self.zone, "--time", moment, *words),
        )
        return process.pipe(argv, stdin=stdin, env=self._environment())

    def read(self, snapshot: Snapshot) -> AbstractContextManager[Pipe]:
        """Start restic to print a file."""
        argv = self._argv("dump", "--no-lock", snapshot.id, snapshot.path)
        return process.pipe(argv, stdin=False, env=self._environment())

    def read_whole(self, snapshot: Snapshot) -> bytes:
        """Read a small file into memory."""
        parts: list[bytes] = []
        self.check(snapshot, parts.append)
        return b"".join(parts)

    def check(
        self, snapshot: Snapshot, progress: Callable[[bytes], None] = lambda _part: None
    ) -> None:
        """Read a file to its end; StepFailedError if any part of it is missing or was altered."""
        with self._explained(f"reading {snapshot.path}"), self.read(snapshot) as restic:
            while part := os.read(restic.stdout.fileno(), CHUNK_BYTES):
                progress(part)
            restic.finish(timeout_s=SHORT_TIMEOUT_S, what=f"reading {snapshot.path}")

    def outdated(self, path: str, keep: Mapping[str, int]) -> frozenset[str]:
        """Ids of the files of this name that restic's retention rules do not keep.

        :param keep: how many to keep, by ``daily``, ``weekly`` and so on.
        """
        rules = [f"--keep-{name}={count}" for name, count in keep.items() if count]
        said = self._look(
            *("forget", "--dry-run", "--json", "--group-by", "host", "--host", self.zone),
            *("--path", path, *rules),
            what="choosing the backups to keep",
        )
        # restic prints nothing if there is no such file.
        groups = json.loads(said.strip() or "null") or ()
        return frozenset(one["id"] for group in groups for one in group["remove"] or ())

    def remove(self, ids: Sequence[str]) -> None:
        """Remove files, and everything that no other file needs."""
        self._change("forget", "--prune", *ids, what="removing old backups")

    def check_all(self) -> None:
        """Read the whole repository; StepFailedError if anything is missing or was altered."""
        self._change("check", "--read-data", what="checking all backups")

    def _look(self, *words: str, what: str) -> str:
        """Run a restic command that only reads, and ignore the locks of other runs."""
        with self._explained(what):
            done = self._try("--no-lock", *words, timeout_s=SHORT_TIMEOUT_S)
            if done.status != 0:
                raise ProgramError(done, what=what)
            return done.stdout

    def _change(self, *words: str, what: str) -> None:
        """Run a restic command that needs an exclusive lock on the repository."""

        def change() -> None:
            done = self._try(*words, timeout_s=LONG_TIMEOUT_S)
            if done.status != 0:
                raise ProgramError(done, what=what)

        self._when_unlocked(what, change)

    def _when_unlocked(self, what: str, work: Callable[[], None]) -> None:
        """Call ``work``, and try again for up to ``LOCKED_S`` while the repository is locked."""
        until = time.monotonic() + LOCKED_S
        with self._explained(what):
            while True:
                try:
                    return work()
                except ProgramError as error:
                    if LOCKED not in error.completed.stderr or time.monotonic() > until:
                        raise
                self.reporter.progress(f"{what}: waiting for another run to leave the repository")
                # Only locks of dead runs are removed.
                self._try("unlock", timeout_s=SHORT_TIMEOUT_S)
                time.sleep(PAUSE_S)

    def _try(self, *words: str, timeout_s: float) -> process.Completed:
        argv = self._argv(*words)
        return process.run(argv, timeout_s=timeout_s, env=self._environment(), check=False)

    def _argv(self, *words: str) -> list[str]:
        return [process.require_program("restic", package=PACKAGE), *words]

    def _environment(self) -> dict[str, str]:
        """Where restic finds the repository; its password is in no argument."""
        return {
            # restic treats an empty variable as unset.
            **{name: "" for name in os.environ if name.startswith(_SELECTING)},
            "RESTIC_REPOSITORY": self.place,
            "RESTIC_PASSWORD": self.password.reveal(),
            "RESTIC_CACHE_DIR": str(self.cache),
            # The time zone of --time.
            "TZ": "UTC",
        }

    @contextlib.contextmanager
    def _explained(self, what: str) -> Iterator[None]:
        """Turn restic's usual failures into errors that say what to do."""
        try:
            yield
        except ProgramError as error:
            said = error.completed.stderr
            if "wrong password" in said:
                raise UnavailableError(
                    f"{what}: `backup.password` does not open the repository {self.place}",
                    resolution="Give it the password with which the backups were made.",
                ) from None
            if "unable to open config file" in said:
                raise UnavailableError(
                    f"{what}: there is no repository of backups at {self.place}",
                    details=error.details,
                    resolution="Correct `backup.repository`, or make a first backup: onebaton "
                    "backup",
                ) from None
            raise


def _read_snapshot(said: Mapping[str, object]) -> Snapshot:
    # restic prints nanoseconds; Python reads microseconds at most.
    moment = re.sub(r"(\.\d{6})\d+", r"\1", str(said["time"])).replace("Z", "+00:00")
    tags = said.get("tags")
    (path,) = said["paths"] if isinstance(said["paths"], list) else ("",)
    return Snapshot(
        id=str(said["id"]),
        at=datetime.fromisoformat(moment).timestamp(),
        path=path,
        tags=dict(
            str(tag).split("=", 1) for tag in (tags if isinstance(tags, list) else ()) if "=" in tag
        ),
    )
