"""``onedb upgrade`` of a batch, started before the batch is filled.

More than half of the migrator's time is spent loading Ruby and its libraries. So it is started
early, and blocked by a lock on the table that it reads first (docs/opennebula.md, "Migrators").
"""

import math
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial

from onebaton.core.concurrency.parallel import Running, has_ended, in_background
from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.database.mariadb import Session
from onebaton.machines.node.migration.new_nodes import RESUME, NewNodes

POLL_S = 0.05
_BLOCKED_SQL = """SELECT id FROM information_schema.processlist
WHERE db = DATABASE() AND state LIKE 'Waiting for table%lock'"""


@dataclass(frozen=True, slots=True)
class Migrator:
    lock: Session
    run: Running[OnedbRun]

    def wait_loaded(self, *, until: float = math.inf) -> None:
        """Wait until the lock blocks it. ``until`` is an earlier deadline, in monotonic seconds."""
        while not self.lock.rows(_BLOCKED_SQL, what="waiting for onedb to load"):
            if has_ended(self.run, timeout_s=POLL_S):
                self.run.result()
                raise StepFailedError(
                    f"onedb upgrade on {self.lock.place} ended without reading its database",
                    resolution="Use the offline migration (--cut offline).",
                )
            if time.monotonic() >= until:
                raise DeadlineError(
                    f"onedb upgrade on {self.lock.place} did not load in time", resolution=RESUME
                )

    def finish(self, *, timeout_s: float) -> OnedbRun:
        """Let it migrate the database's current content; its duration counts from this call.

        :raises StepFailedError: if it fails, or if the lock was lost: it may have run too early.
        """
        begin = time.monotonic()
        self.wait_loaded(until=begin + timeout_s)
        self.lock.rows("UNLOCK TABLES", what="running onedb")
        if not has_ended(self.run, timeout_s=begin + timeout_s - time.monotonic()):
            raise DeadlineError(
                f"onedb upgrade on {self.lock.place} timed out after {timeout_s:.0f} s",
                resolution=RESUME,
            )
        return replace(self.run.result(), seconds=time.monotonic() - begin)


@contextmanager
def start_migrator(
    nodes: NewNodes, host: SshTarget, database: str, *, timeout_s: float
) -> Iterator[Migrator]:
    """Start a blocked migrator. It runs when the block ends, at the latest."""
    connect = nodes.open_database(host, database).session
    upgrade = partial(nodes.upgrade, host, database, mode="beside", timeout_s=timeout_s)
    # The connection is closed first: until then the migrator cannot end.
    with ExitStack() as running, connect(timeout_s=timeout_s) as lock:
        lock.rows("LOCK TABLES db_versioning WRITE", what="blocking onedb")
        yield Migrator(lock, running.enter_context(in_background(upgrade)))
