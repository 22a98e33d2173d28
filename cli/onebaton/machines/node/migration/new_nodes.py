"""Run the next release on new nodes outside of the zone, for stand-bys and rehearsals.

Scripts run as root over ssh and may be repeated. They contain no secrets: the database's password
is read from a file on the node.
"""

import math
import time
from collections.abc import Sequence
from dataclasses import KW_ONLY, asdict, dataclass, field

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.core.shell import script
from onebaton.machines.node.access.script_errors import explain_failure, read_error
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S, Ssh
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.mariadb import NodeDatabase, standby_names
from onebaton.machines.node.service.start_failure import explain_start

#: For dropping databases and for comparing rows.
LONG_TIMEOUT_S = 600.0
#: Number of last output lines that an error shows.
SHOWN_LINES = 8

RESUME = "Run the same command again to resume."


@dataclass(frozen=True, slots=True)
class NewNodes:
    """The new nodes of one cluster. A fenced node must hold none of ``vips`` (space-separated).

    :param solo_address: of an adopted front-end without Raft; empty if there is none.
    :param monitored_at: the address that its hypervisors are to report to.
    :param began_at: the time that migrators write into rows, the same on all nodes.
    """

    ssh: Ssh
    database: DatabaseConfig
    vips: str
    port: int
    ssh_port: int
    _: KW_ONLY
    zone_id: int = 0
    role: str = "standalone"
    solo_address: str = ""
    monitored_at: str = ""
    began_at: float = field(default_factory=time.time)

    def script(self, name: str, /, **parameters: object) -> str:
        """A script with the zone's own values, and the names of a stand-by's databases."""
        database = self.database
        known = asdict(standby_names(database.name))
        known |= {"database": database.name, "user": database.user, "vips": self.vips}
        known |= {"port": self.port, "ssh_port": self.ssh_port, "monitored_at": self.monitored_at}
        return script(name, known, **parameters)

    def run(
        self,
        host: SshTarget,
        text: str,
        what: str,
        *,
        stdin: str | bytes | None = None,
        timeout_s: float | None = None,
    ) -> str:
        """Run a script and return its output; an error names ``what`` and explains the status.

        :param timeout_s: holds as given, because it may be the rest of the allowed downtime.
        """
        limit_s, scale = timeout_s or SHORT_TIMEOUT_S, timeout_s is None
        done = self.ssh.run(host, text, stdin=stdin, timeout_s=limit_s, what=what, scale=scale)
        return done.stdout

    def own(self, host: SshTarget) -> NodeDatabase:
        return self.open_database(host, self.database.name)

    def open_database(self, host: SshTarget, name: str) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, name)

    def write_list(self, host: SshTarget, servers: Sequence[Server], *, enabled: bool) -> None:
        # This is safe while oned runs: it reads the list only when it stands for election.
        own = self.own(host)
        statement = object_xml.statement(own, self.zone_id, servers, enabled=enabled)
        own.rows(statement, what="writing the server list")

    def copy_database(self, host: SshTarget, original: str, copy: str, *, timeout_s: float) -> None:
        text = self.script("machines/node/migration/copy_database.sh", original=original, copy=copy)
        self.run(host, text, "copying the database", timeout_s=timeout_s)

    def onedb(
        self, host: SshTarget, command: str, database: str, *, mode: str = "alone", timeout_s: float
    ) -> OnedbRun:
        """Run a command of ``onedb``, with its options; a failure is returned, not raised.

        :param mode: ``alone``, ``once``, ``beside`` or ``scratch``; see ``onedb.sh``.
        """
        text = self.script(
            "machines/node/migration/onedb.sh",
            command=command,
            database=database,
            mode=mode,
            role=self.role,
            time=int(self.began_at),
            limit_s=math.ceil(timeout_s) + 1,
        )
        return read_onedb(
            self.run(host, text, f"onedb {command.partition(' ')[0]}", timeout_s=timeout_s)
        )

    def upgrade(self, host: SshTarget, database: str, *, mode: str, timeout_s: float) -> OnedbRun:
        run = self.onedb(host, "upgrade --no-backup -v", database, mode=mode, timeout_s=timeout_s)
        if run.status != 0:
            raise StepFailedError(
                f"onedb upgrade of {database} on {host.name} ended with status {run.status}",
                details=run.lines[-SHOWN_LINES:],
                resolution="The old servers' databases are unchanged. Search the release's known "
                "issues for this error; `onebaton rehearse` reproduces it on a copy.",
            )
        return run

    def fence(self, host: SshTarget, table: str, *, outside: Sequence[str]) -> None:
        """Allow only ssh into and out of the node, and test that with the addresses ``outside``."""
        text = self.script(
            "machines/node/migration/fence.sh", table=table, outside=" ".join(outside)
        )
        self.run(host, text, "isolating the node")

    def start_fenced(
        self, host: SshTarget, text: str, *, stdin: bytes | None = None, timeout_s: float
    ) -> str:
        """Run a script that starts ``oned`` and waits for its API; return its output."""
        what = "starting oned in isolation"
        limit_s = timeout_s + SHORT_TIMEOUT_S
        done = self.ssh.run(host, text, stdin=stdin, timeout_s=limit_s, what=what, check=False)
        if done.status == 0:
            return done.stdout
        if (reported := read_error(done).id) not in ("start-ended", "start-timed-out"):
            raise explain_failure(done, host, what)
        log = self.run(host, script("machines/node/service/start_log.sh"), "reading oned.log")
        remedy = (
            f"Read /var/log/one/oned.log on {host.name} (a rehearsal with --keep leaves it): the "
            "next release does not start on the migrated copy. Production is unchanged."
        )
        where = f"on the migrated copy on {host.name}"
        if reported == "start-timed-out":
            message = f"oned did not answer within {timeout_s:g} s {where}"
            raise explain_start(host, log, DeadlineError, message, remedy)
        message = f"oned exited during startup {where}"
        raise explain_start(host, log, StepFailedError, message, remedy)


def read_onedb(output: str) -> OnedbRun:
    status, ms, peak_kib, *lines = output.splitlines()
    return OnedbRun(
        status=int(status),
        seconds=int(ms) / 1000,
        peak_rss_bytes=int(peak_kib or 0) * 1024,
        lines=tuple(line.rstrip() for line in lines if line.strip()),
    )
