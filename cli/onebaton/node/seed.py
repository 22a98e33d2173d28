"""Seeding copies the database of one node into new databases on others, without locking tables.

This is what both ways have in common: :mod:`~onebaton.node.seed_pipes` and
:mod:`~onebaton.node.seed_s3`.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Literal, Protocol

from onebaton import shell
from onebaton.errors import (
    DeadlineError,
    OnebatonError,
    StepFailedError,
)
from onebaton.model import SshTarget
from onebaton.node.mariadb import harmless
from onebaton.node.raft_log import POSITION_SQL
from onebaton.node.ssh import ONED_RUNS, Ssh
from onebaton.parallel import on_all
from onebaton.process import Pipe, ProgramError

if TYPE_CHECKING:
    pass

#: Exit statuses of ``node/dump.sh`` and ``node/load.sh``.
NOT_OURS, BUSY, NOT_PASSED, DAMAGED, CUT_SHORT = 91, 92, 93, 94, 95
_REASONS = {
    NOT_OURS: "it is no dump of an OpenNebula database",
    BUSY: "an earlier seed still runs there after 120 s",
    DAMAGED: "a part is not the one that was sent (SHA-256 differs): it was not used",
    CUT_SHORT: "the dump broke off before its end mark ('-- Dump completed')",
    ONED_RUNS: "an oned runs there",
}

#: Seconds between two progress messages.
TELL_S = 0.5


class Seeding(Protocol):
    def seed(
        self, database: str, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float
    ) -> None:
        """Copy the source's database into a new one on every target.

        A target that fails is left without a database; the others are seeded all the same.

        :raises RefusedError: if ``oned`` runs on a target; nothing was touched then.
        :raises StepFailedError: if a target was not seeded, naming each.
        :raises DeadlineError: if it takes longer than ``timeout_s``.
        """


@dataclass(frozen=True, slots=True)
class SeedFacts:
    """What the machines said before a seed changes anything.

    :param charset: of the source; ``oned`` needs the same (docs/opennebula.md, "Schema").
    :param size: of the source's database, in bytes.
    :param lacking: programs that a seed may need and that are not installed, by machine.
    """

    charset: str
    collation: str
    size: int
    lacking: Mapping[str, Sequence[str]]

    @property
    def packer(self) -> str:
        """The program that packs the dump: gzip, if a machine has no zstd."""
        return "gzip" if any("zstd" in names for names in self.lacking.values()) else "zstd"


def look(
    ssh: Ssh, database: str, source: SshTarget, targets: Sequence[SshTarget], *, source_ssh: Ssh
) -> SeedFacts:
    """Ask the source for its database, and all machines for the programs that they lack.

    :raises RefusedError: if ``oned`` runs on a target.
    :raises StepFailedError: if the source has no such database.
    """
    found = {source: look_at(source_ssh, source, database)}
    rows = [line.split("\t") for line in found[source] if "\t" in line]
    if not rows:
        raise StepFailedError(
            f"{source.name} has no database {database!r}",
            resolution="Set database.name to the name in its /etc/one/oned.conf.",
        )
    charset, collation, size = rows[0]
    found |= on_all(targets, partial(look_at, ssh))
    lacking = {
        host.name: [line.removeprefix("no ") for line in lines if line.startswith("no ")]
        for host, lines in found.items()
    }
    return SeedFacts(charset, collation, int(size), lacking)


def look_at(ssh: Ssh, host: SshTarget, source_database: str = "") -> list[str]:
    """The lines of ``look_before_seed.sh``; RefusedError if ``oned`` runs on a target."""
    script = shell.script("node/look_before_seed.sh", source_database=source_database)
    return ssh.run(host, script, timeout_s=30, what="looking before a seed").stdout.splitlines()


def dump_script(
    database: str, packer: str, *, part_bytes: int = 0, pace_mib_s: float | None = None
) -> str:
    """The script that dumps a database, to its standard output or in parts to an object store."""
    # The script pauses after each quarter of a MiB.
    pause_s = f"{0.25 / pace_mib_s:.3f}" if pace_mib_s is not None else 0
    return shell.script(
        "node/dump.sh", database=database, packer=packer, part_bytes=part_bytes, pause_s=pause_s
    )


def load_script(
    database: str, looked: SeedFacts, source: str, *, via: Literal["pipe", "parts", "file"]
) -> str:
    """The script that loads a dump of the node named ``source`` into a new database."""
    return shell.script(
        "node/load.sh",
        via=via,
        packer=looked.packer,
        database=database,
        charset=looked.charset,
        collation=looked.collation,
        size_mib=looked.size >> 20,
        origin=json.dumps(source),
        position=POSITION_SQL,
    )


def reason(error: ProgramError) -> str:
    """Why a script failed, without what MariaDB and its client say: that may quote data."""
    status, said = error.completed.status, error.completed.stderr
    if status == NOT_PASSED:
        words = [line for line in said.splitlines() if "curl: " in line]
        return f"the request to the object store failed: {(words or ['nothing was said'])[-1]}"
    return _REASONS.get(status) or "; ".join(harmless(said)) or f"status {status}"


def end_of_source(dump: Pipe, name: str, *, timeout_s: float) -> list[str]:
    """Wait for the end of a dump; returns a line that says why it is incomplete, or no line."""
    try:
        dump.finish(timeout_s=timeout_s, what=f"dumping the database of {name}")
    except ProgramError as error:
        if error.completed.status != CUT_SHORT:
            return [f"{name}: {reason(error)}"]
    except DeadlineError:
        pass
    else:
        return []
    return [f"{name}: no target was left to take the dump"]


def end_of_target(name: str, pipe: Pipe, deadline: float) -> str | None:
    """Wait until a target has loaded the dump; returns why it failed, or ``None``."""
    try:
        left_s = max(deadline - time.monotonic(), 1.0)
        pipe.finish(timeout_s=left_s, what=f"loading the dump on {name}")
    except ProgramError as error:
        return reason(error)
    except OnebatonError as error:
        return error.message
    return None


def too_late(what: str, timeout_s: float, sent: int, more: Sequence[str] = ()) -> DeadlineError:
    return DeadlineError(
        f"{what} did not end within {timeout_s:g} s",
        details=[f"{mebibytes(sent)} of the packed dump were sent", *more],
        resolution="Give rollout.timeouts.seed_s more seconds, then run it again.",
    )


def require_all_seeded(
    source: str,
    targets: Sequence[SshTarget],
    problems: Mapping[str, str],
    more: Sequence[str],
    *,
    resolution: str = "Look at the disk and at MariaDB there, then run the same command again.",
) -> None:
    """Raise StepFailedError if a target was not seeded, with the result of each.

    :param more: problems of the source: without a complete dump no target is seeded.
    """
    if not problems and not more:
        return
    failed = problems or [host.name for host in targets]
    details = [f"{name}: {problem}" for name, problem in problems.items()]
    details += [*more, *(f"{host.name}: seeded" for host in targets if host.name not in failed)]
    raise StepFailedError(
        f"{', '.join(failed)} could not be seeded from {source}",
        details=details,
        resolution=resolution,
    )


def mebibytes(count: int) -> str:
    return f"{count / 1024 / 1024:.1f} MiB"
