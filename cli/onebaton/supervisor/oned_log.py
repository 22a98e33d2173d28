"""Finds the writes that a leader has given up. Most calls acknowledge such a write all the same."""

import os
import re
from pathlib import Path

LOG = Path("/var/log/one/oned.log")
#: The errors of ``LogDB::_exec_wr`` and of the functions that it calls.
_FAILED_UPDATE = re.compile(
    rb"^[^[\n]*\[Z\d+\]\[DBM\]\[E\]: "
    rb"(Cannot insert log record|Not applying log record|Tried to modify DB being a follower)",
    re.MULTILINE,
)


class OnedLog:
    def __init__(self, path: Path = LOG) -> None:
        self._path = path
        self._read_to: int | None = None

    def has_failed_update(self, *, has_led: bool) -> bool:
        """Whether a line since the last call shows one. A follower's lines are skipped."""
        try:
            with self._path.open("rb") as log:
                size, start = os.fstat(log.fileno()).st_size, self._read_to
                if start is None or not has_led:
                    self._read_to = size
                    return False
                log.seek(start if start <= size else 0)  # a shorter file is a new one
                added, self._read_to = log.read(), log.tell()
        except FileNotFoundError:
            self._read_to = 0
            return False
        return _FAILED_UPDATE.search(added) is not None
