"""Raft's state in the node's own MariaDB."""

from collections.abc import Sequence
from typing import Any
from xml.etree import ElementTree

import pymysql

from onebaton.supervisor.model import Log

SOCKET = "/run/mysqld/mysqld.sock"
TIMEOUT_S = 10
#: A row with this index is no record.
NO_INDEX = 2**64 - 1
#: The numbers of errors: those without an answer of MariaDB, and that of a locked table.
_NO_ANSWER, _LOCKED = (2003, 2006, 2013), 1205

_STATE = """
SELECT (SELECT body FROM system_attributes WHERE name = 'RAFT_STATE'),
       (SELECT MAX(log_index) FROM logdb WHERE applied = 1 AND log_index < %s),
       (SELECT MAX(log_index) FROM logdb WHERE log_index < %s),
       (SELECT term FROM logdb WHERE log_index < %s ORDER BY log_index DESC LIMIT 1)"""
_ZONE = "SET STATEMENT lock_wait_timeout = 0 FOR SELECT MAX(body) FROM zone_pool WHERE oid = %s"
_TAIL_TERM = """
SELECT term FROM logdb WHERE log_index > %s AND log_index < %s ORDER BY log_index LIMIT 1"""
# A record that was only received twice has the same mark, but is seldom the first of its term.
_SKIPPED = """
SELECT 1 FROM logdb AS marked JOIN logdb AS previous
  ON previous.log_index = GREATEST(marked.log_index, 1) - 1
WHERE marked.applied = 0 AND marked.log_index BETWEEN 1 AND %s
  AND previous.term <> marked.term LIMIT 1"""


class DatabaseError(Exception):
    """MariaDB does not answer, or has no zone that can be read."""

    def __init__(self, number: int | None = None) -> None:
        super().__init__(number)
        self.is_down, self.is_locked = number in _NO_ANSWER, number == _LOCKED


class Database:
    """One connection, for one thread."""

    def __init__(self, name: str, socket: str = SOCKET) -> None:
        self._name, self._socket = name, socket
        self._connection: pymysql.Connection[Any] | None = None
        self._zone = ""

    def read_state(self, zone_id: int) -> tuple[Log, dict[int, str]]:
        """The log, and the endpoint of each server by its id."""
        ((raft, applied, last, last_term),) = self._run(_STATE, *[NO_INDEX] * 3)
        applied, zone = applied or 0, self._read_zone(zone_id)
        try:
            state, listed = ElementTree.fromstring(raft), ElementTree.fromstring(zone)  # noqa: S314 - oned's own
            term, voted_for = (int(state.findtext(name, "")) for name in ("TERM", "VOTEDFOR"))
            servers = {
                int(server.findtext("ID", "")): server.findtext("ENDPOINT", "")
                for server in listed.iterfind("SERVER_POOL/SERVER")
            }
        except (SyntaxError, TypeError, ValueError) as error:
            raise DatabaseError from error
        tail_term = next((term for (term,) in self._run(_TAIL_TERM, applied, NO_INDEX)), None)
        has_skipped = bool(self._run(_SKIPPED, applied))
        log = Log(term, voted_for, applied, last or 0, tail_term, has_skipped, last_term or 0)
        return log, servers

    def write_term(self, term: int, voted_for: int) -> None:
        body = f"<TEMPLATE><TERM>{term:d}</TERM><VOTEDFOR>{voted_for:d}</VOTEDFOR></TEMPLATE>"
        self._run("UPDATE system_attributes SET body = %s WHERE name = 'RAFT_STATE'", body)

    def keep_zone_open(self) -> None:
        """The zone's table cannot be flushed until this connection ends."""
        self._run("START TRANSACTION")
        self._run("SELECT oid FROM zone_pool")

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None and connection.open:
            connection.close()

    def _read_zone(self, zone_id: int) -> str:
        """While its table is locked, the zone stays as it was."""
        try:
            ((self._zone,),) = self._run(_ZONE, zone_id)
        except DatabaseError as error:
            if not error.is_locked:
                raise
        return self._zone

    def _run(self, statement: str, *values: object) -> Sequence[Any]:
        try:
            self._connection = self._connection or pymysql.connect(
                unix_socket=self._socket,
                user="root",
                database=self._name,
                autocommit=True,
                # A write that was given up must not take effect when a dump ends.
                init_command="SET lock_wait_timeout = 1, innodb_lock_wait_timeout = 1",
                connect_timeout=TIMEOUT_S,
                read_timeout=TIMEOUT_S,
                write_timeout=TIMEOUT_S,
            )
            with self._connection.cursor() as cursor:
                cursor.execute(statement, values)
                return tuple(cursor.fetchall())
        except pymysql.Error as error:
            self.close()
            raise DatabaseError(error.args[0] if error.args else None) from None
