"""Keeps ``oned`` from reading the zone's servers, as it does before it stands for election."""

from onebaton.supervisor import programs
from onebaton.supervisor.database import SOCKET, Database


class ElectionLock:
    """Readers wait behind a flush of the table, and that waits for an open transaction.

    ``LOCK TABLES`` would also block the ``CREATE DATABASE`` of ``onemonitord``, and so the start
    of ``oned``.
    """

    def __init__(self, name: str, socket: str = SOCKET) -> None:
        self._database, self._name, self._socket = Database(name, socket), name, socket
        self._flushing: programs.Child | None = None

    def hold(self) -> None:
        client = "mariadb", "--no-defaults", "--user=root", f"--socket={self._socket}"
        flush = "--execute=FLUSH LOCAL TABLES zone_pool"
        self._database.keep_zone_open()
        self._flushing = programs.start(*client, f"--database={self._name}", flush)

    def check(self) -> bool:
        """Whether it holds. If the flush has failed, the transaction is ended too."""
        if self._flushing is None or self._flushing.poll() is not None:
            self.release()
        return self._flushing is not None

    def release(self) -> None:
        flushing, self._flushing = self._flushing, None
        if flushing is not None:
            flushing.kill()  # it could go on to wait for a dump
            flushing.wait()
        self._database.close()
