"""A node's MariaDB, through its command line client as root.

Statements go to the client on standard input, so that no process list shows them. An error message
may quote the statement: if that holds secrets, only the error's number and line are shown.
"""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cache
from typing import NoReturn, Protocol

from onebaton.core import shell
from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.facts import CORRUPTION_REMEDY
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed, Pipe, ProgramError
from onebaton.machines.node.access.script_errors import CORRUPT, explain_failure, read_error
from onebaton.machines.node.access.ssh import REMOTE_GRACE_S, SHORT_TIMEOUT_S, Ssh

_SQL = shell.script("machines/node/database/sql.sh")
#: The same, but on a front-end with SQLite it reads that.
_READER = shell.script("machines/node/database/sqlite.sh")

#: What the client escapes in ``--batch`` output.
_ESCAPES = {"0": "\0", "t": "\t", "n": "\n", "\\": "\\"}
_ERROR = re.compile(r"ERROR (?P<number>\d+) \((?P<state>\w+)\)(?: at line (?P<line>\d+))?")
#: Numbers of errors that mean that the server cannot be reached.
_NO_SERVER = frozenset({2002, 2003, 2006, 2013})
#: The line after which the client quotes a statement that failed.
_STATEMENT = re.compile(r"^-{14}$", re.MULTILINE)
#: A full disk has numbers of its own, or is the reason within another error: the system's, or
#: InnoDB's (errno 135; seen with MariaDB 10.11).
_DISK_FULL = re.compile(r"ERROR (?:1021|1114) |No space left on device|errno: 135\b")

#: A parameter in a file of SQL: between backticks a name, otherwise a value.
_PARAMETER = re.compile(r"`:(?P<name>\w+)`|:(?P<value>\w+)")

Rows = list[tuple[str, ...]]

#: Deadline for work on all tables: 300 s plus 1 s per MiB. Any disk is faster: only hangs reach it.
WHOLE_S, SLOWEST_BYTES_S = 300.0, 1 << 20


class SqlError(StepFailedError):
    """The server refused a statement; ``line`` counts from 1, and is ``None`` if it is unknown."""

    def __init__(
        self, message: str, *, details: Sequence[str] = (), line: int | None = None
    ) -> None:
        super().__init__(
            message,
            details=details,
            resolution="Check MariaDB's log there (journalctl -u mariadb), then run the same "
            "command again.",
        )
        self.line = line


class ClientEndedError(SqlError):
    """MariaDB's client, or the script around it, ended without an error of the server."""

    def __init__(self, message: str, completed: Completed, *, details: Sequence[str]) -> None:
        super().__init__(message, details=details)
        self.completed = completed


class Client(Protocol):
    """Runs statements on one database; ``place`` names its location in messages."""

    place: str

    def rows(self, statements: str, *, what: str, timeout_s: float = SHORT_TIMEOUT_S) -> Rows:
        """The rows of all statements, one after another; NULL becomes the text ``NULL``.

        :raises SqlError: at the first statement that fails.
        """

    def change(self, statements: str, *, what: str, timeout_s: float) -> Rows:
        """The same for statements that change data; no message shows them.

        :raises RefusedError: if an ``oned`` uses the database.
        """


class Database(Client, Protocol):
    name: str

    def session(self, *, timeout_s: float) -> AbstractContextManager[Session]:
        """One connection for several requests, e.g. inside one transaction."""


class Session(Client):
    """A client (``--unbuffered``) that takes several requests, for a transaction or for speed.

    Unlike :class:`NodeDatabase` it allows changes while ``oned`` runs. The first failure ends it.
    """

    _END = "-- end of answer --"

    def __init__(self, pipe: Pipe, place: str) -> None:
        self._pipe = pipe
        self.place = place
        #: Lines sent; the client counts them in its messages.
        self._lines = 0

    def rows(
        self,
        statements: str,
        *,
        what: str,
        timeout_s: float = 0,  # noqa: ARG002 - the deadline of the whole session holds
        private: bool = False,
    ) -> Rows:
        text = f"{statements.rstrip().rstrip(';')};\nSELECT '{self._END}';\n"
        with contextlib.suppress(BrokenPipeError):
            self._pipe.stdin.write(text.encode())
            self._pipe.stdin.flush()
        lines = []
        while (line := self._pipe.stdout.readline().decode("utf-8", "replace")) != f"{self._END}\n":
            if not line:
                self._fail(what, private=private)
            lines.append(line)
        self._lines += text.count("\n")
        done = Completed(self._pipe.argv, 0, "".join(lines), "")
        return read_rows(done, what=what, private=private)

    def change(self, statements: str, *, what: str, timeout_s: float = 0) -> Rows:
        return self.rows(statements, what=what, timeout_s=timeout_s, private=True)

    @contextlib.contextmanager
    def limit(self, timeout_s: float) -> Iterator[None]:
        """End the session if the block takes longer, as if it had been opened for that."""
        timer = threading.Timer(timeout_s + REMOTE_GRACE_S, self._pipe.process.kill)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()

    def _fail(self, what: str, *, private: bool) -> NoReturn:
        what = f"{what} on {self.place}"
        try:
            self._pipe.finish(timeout_s=5, what=what)
        except ProgramError as error:
            try:
                read_rows(error.completed, what=what, private=private)
            except SqlError as refused:
                if refused.line is not None:
                    refused.line -= self._lines
                raise
        raise SqlError(f"{what}: the client ended")


class NodeDatabase(Database):
    def __init__(self, ssh: Ssh, host: SshTarget, name: str) -> None:
        self._ssh = ssh
        self._host = host
        self.name = name
        self.place = host.name

    def rows(self, statements: str, *, what: str, timeout_s: float = SHORT_TIMEOUT_S) -> Rows:
        script = f"{_READER}sql {self.name}"
        return self._run(script, statements, what, timeout_s, private=False)

    def change(self, statements: str, *, what: str, timeout_s: float) -> Rows:
        refuse = f"{shell.script('machines/node/service/unit.sh')}require_no_oned"
        script = f"{_SQL}{refuse}\nsql {self.name}"
        return self._run(script, statements, what, timeout_s, private=True)

    @contextlib.contextmanager
    def session(self, *, timeout_s: float) -> Iterator[Session]:
        script = f"{_READER}sql --unbuffered {self.name}"
        with self._ssh.pipe(self._host, script, stdin=True, timeout_s=timeout_s) as pipe:
            yield Session(pipe, self.place)

    @contextlib.contextmanager
    def write_session(self, *, timeout_s: float) -> Iterator[Session]:
        """A session that may change the database; refused if a non-waiting ``oned`` runs."""
        script = shell.script("machines/node/database/write_session.sh", database=self.name)
        with self._ssh.pipe(self._host, script, stdin=True, timeout_s=timeout_s) as pipe:
            try:
                yield Session(pipe, self.place)
            except ClientEndedError as error:
                if read_error(error.completed).id:
                    what = "changing the database"
                    raise explain_failure(error.completed, self._host, what) from None
                raise

    def administer(self, statements: str, *, what: str) -> Rows:
        """Run statements on the server, outside any database; no message shows them."""
        return self._run(f"{_SQL}sql", statements, what, 30, private=True)

    def _run(
        self, script: str, statements: str, what: str, timeout_s: float, *, private: bool
    ) -> Rows:
        done = self._ssh.run(
            self._host, script, stdin=statements, timeout_s=timeout_s, what=what, check=False
        )
        if read_error(done).id:
            raise explain_failure(done, self._host, what)
        return read_rows(done, what=f"{what} on {self.place}", private=private)


def whole_timeout_s(database: Database) -> float:
    rows = database.rows(
        "SELECT COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables "
        "WHERE table_schema = DATABASE()",
        what="reading the database's size",
    )
    return WHOLE_S + int(rows[0][0]) / SLOWEST_BYTES_S


def read_rows(done: Completed, *, what: str, private: bool) -> Rows:
    """Parse the client's ``--batch`` output. If ``private``, errors show only their number."""
    if done.status == 0:
        return [
            tuple(_unescape(field) for field in line.split("\t"))
            for line in done.stdout.split("\n")[:-1]
        ]
    if read_error(done).id == CORRUPT:
        raise RefusedError(f"{what}: the SQLite file is corrupt", resolution=CORRUPTION_REMEDY)
    found = _ERROR.search(done.stderr)
    if found is None:
        # The client itself failed, because it is missing or was killed.
        details = [] if private else done.stderr.strip().splitlines()[-3:]
        raise ClientEndedError(f"{what} failed with status {done.status}", done, details=details)
    if int(found["number"]) in _NO_SERVER:
        raise UnavailableError(
            f"{what}: MariaDB does not answer",
            details=[found.group()],
            resolution="Check `systemctl status mariadb` there.",
        )
    shown = found.group() if private else done.stderr.strip()
    line = int(found["line"]) if found["line"] else None
    raise SqlError(f"{what} failed", details=[shown], line=line)


def redact(stderr: str) -> list[str]:
    """The output of a failed script without messages of MariaDB's client, which may quote data."""
    found = _ERROR.search(stderr)
    if found is None:
        return _STATEMENT.split(stderr)[0].strip().splitlines()[-3:]
    before = _STATEMENT.split(stderr[: found.start()])[0].strip().splitlines()[-3:]
    full = ["its disk is full"] if _DISK_FULL.search(stderr, found.start()) else []
    return [*before, found.group(), *full]


def sql(file: str, **parameters: object) -> str:
    """The statements of a file with their parameters quoted and filled in, without the last ``;``.

    ``:index`` stands for a value. Between backticks it stands for the name of a database, a table
    or a column, or for a tuple of such names. ``source other.sql`` includes a file.
    """

    def fill(found: re.Match[str]) -> str:
        if found["value"]:
            return literal(parameters[found["value"]])
        names = parameters[found["name"]]
        return identifiers(names if isinstance(names, tuple) else [str(names)])

    if (named := parameters_of(file)) != parameters.keys():
        raise TypeError(f"{file} takes {sorted(named)}, and was given {sorted(parameters)}")
    return _PARAMETER.sub(fill, shell.text_of(file).strip().removesuffix(";"))


@cache
def parameters_of(file: str) -> set[str]:
    return {name or value for name, value in _PARAMETER.findall(shell.text_of(file))}


def identifiers(names: Sequence[str]) -> str:
    return ", ".join(f"`{name.replace('`', '``')}`" for name in names)


def literal(value: object) -> str:
    """A value for a statement; texts have MariaDB's default backslash escapes."""
    if value is None:
        return "NULL"
    if isinstance(value, int):
        return f"{value:d}"
    if isinstance(value, bytes):
        return f"0x{value.hex()}" if value else "''"
    escaped = str(value).replace("\\", "\\\\").replace("'", "\\'").replace("\0", "\\0")
    return f"'{escaped}'"


def _unescape(field: str) -> str:
    if "\\" not in field:
        return field
    return re.sub(r"\\([0tn\\])", lambda found: _ESCAPES[found[1]], field)


@dataclass(frozen=True, slots=True)
class Names:
    """The databases on a node that is prepared for a cut-over; see ``premigration.py``."""

    replica: str
    migrated: str
    change_log: str
    batch: str


def standby_names(database: str) -> Names:
    """Name a stand-by's databases. The migrated one will be served, so it has the own name."""
    return Names(
        replica=derive_name(database, "_warm"),
        migrated=database,
        change_log=derive_name(database, "_changes"),
        batch=derive_name(database, "_batch"),
    )


def rehearsal_names(database: str) -> Names:
    """Name a rehearsal's databases. The seeded database itself is the replica."""
    return Names(
        replica=database,
        migrated=derive_name(database, "_ahead"),
        change_log=derive_name(database, "_aheadchanges"),
        batch=derive_name(database, "_aheadbatch"),
    )


def derive_name(database: str, ending: str) -> str:
    """The database's name with this ending, cut to 64 characters, and never equal to the name."""
    for last in (ending, f"{ending}_"):
        name = f"{database[: 64 - len(last)]}{last}"
        if name != database:
            break
    return name
