"""Seeding copies the database of one node into new databases on others, without locking tables.

This is the part that ``seed_pipes.py`` and ``seed_s3.py`` share.
"""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Literal, Protocol

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Pipe, ProgramError
from onebaton.machines.node.access.script_errors import read_error
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.mariadb import redact
from onebaton.machines.node.raft.raft_log import CLEAR_MARKS_SQL, POSITION_SQL

PROGRESS_S = 0.5


class Seeding(Protocol):
    def seed(
        self, database: str, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float
    ) -> None:
        """Copy the source's database into a new one on every target.

        A target that fails is left without a database; the others are still seeded.

        :raises RefusedError: if ``oned`` runs on a target; nothing was touched then.
        :raises StepFailedError: if a target was not seeded, naming each.
        :raises DeadlineError: if it takes longer than ``timeout_s``.
        """


@dataclass(frozen=True, slots=True)
class SeedFacts:
    """Facts read before a seed changes anything.

    :param charset: of the source; ``oned`` needs the same (docs/opennebula.md, "Schema").
    :param size: of the source's database, in bytes.
    :param lacking: tools that a seed may need and that are missing, by machine.
    """

    charset: str
    collation: str
    size: int
    lacking: Mapping[str, Sequence[str]]

    @property
    def packer(self) -> str:
        """The compressor: gzip if a machine has no zstd."""
        return "gzip" if any("zstd" in names for names in self.lacking.values()) else "zstd"


def read_seed_facts(
    ssh: Ssh, database: str, source: SshTarget, targets: Sequence[SshTarget], *, source_ssh: Ssh
) -> SeedFacts:
    found = {source: read_prerequisites(source_ssh, source, database)}
    rows = [line.split("\t") for line in found[source] if "\t" in line]
    if not rows:
        raise StepFailedError(
            f"{source.name} has no database {database!r}",
            resolution="Set database.name to the name in its /etc/one/oned.conf.",
        )
    charset, collation, size = rows[0]
    found |= on_all(targets, partial(read_prerequisites, ssh))
    lacking = {
        host.name: [line.removeprefix("no ") for line in lines if line.startswith("no ")]
        for host, lines in found.items()
    }
    return SeedFacts(charset, collation, int(size), lacking)


def read_prerequisites(ssh: Ssh, host: SshTarget, source_database: str = "") -> list[str]:
    """The lines of ``look_before_seed.sh``; RefusedError if ``oned`` runs on a target."""
    script = shell.script(
        "machines/node/seeding/look_before_seed.sh", source_database=source_database
    )
    return ssh.run(host, script, what="checking the machine before a seed").stdout.splitlines()


def dump_script(
    database: str, packer: str, *, part_bytes: int = 0, pace_mib_s: float | None = None
) -> str:
    # The script pauses after each quarter of a MiB.
    pause_s = f"{0.25 / pace_mib_s:.3f}" if pace_mib_s is not None else 0
    return shell.script(
        "machines/node/seeding/dump.sh",
        database=database,
        packer=packer,
        part_bytes=part_bytes,
        pause_s=pause_s,
    )


def load_script(
    database: str, facts: SeedFacts, source: str, *, via: Literal["pipe", "parts", "file"]
) -> str:
    return shell.script(
        "machines/node/seeding/load.sh",
        via=via,
        packer=facts.packer,
        database=database,
        charset=facts.charset,
        collation=facts.collation,
        size_mib=facts.size >> 20,
        origin=json.dumps(source),
        position=POSITION_SQL,
        clear_marks=CLEAR_MARKS_SQL,
    )


def reason(error: ProgramError) -> str:
    """Why a script failed, without the messages of MariaDB and its client, which may quote data."""
    done, reported = error.completed, read_error(error.completed)
    if reported.id == "transfer-failed":
        words = [line for line in done.stderr.splitlines() if "curl: " in line]
        return f"{reported.problem}: {(words or ['no output'])[-1]}"
    if reported.id:
        return f"{reported.problem}. {reported.remedy}".removesuffix(". ").replace(
            "{host}", "that machine"
        )
    return "; ".join(redact(done.stderr)) or f"status {done.status}"


def wait_for_source(dump: Pipe, name: str, *, timeout_s: float) -> list[str]:
    try:
        dump.finish(timeout_s=timeout_s, what=f"dumping the database of {name}")
    except ProgramError as error:
        if read_error(error.completed).id != "dump-truncated":
            return [f"{name}: {reason(error)}"]
    except DeadlineError:
        pass
    else:
        return []
    return [f"{name}: no target was left to take the dump"]


def wait_for_target(name: str, pipe: Pipe, deadline: float) -> str | None:
    """Wait until a target has loaded the dump; returns why it failed, or ``None``."""
    try:
        left_s = max(deadline - time.monotonic(), 1.0)
        pipe.finish(timeout_s=left_s, what=f"loading the dump on {name}")
    except ProgramError as error:
        return reason(error)
    except OnebatonError as error:
        return "; ".join([error.message, *redact("\n".join(error.details))])
    return None


def timeout_error(
    what: str, timeout_s: float, sent: int, more: Sequence[str] = ()
) -> DeadlineError:
    return DeadlineError(
        f"{what} timed out after {timeout_s:g} s",
        details=[f"{mebibytes(sent)} of the packed dump were sent", *more],
        resolution="Raise rollout.timeouts.seed_s, then run the same command again.",
    )


def require_all_seeded(
    source: str,
    targets: Sequence[SshTarget],
    problems: Mapping[str, str],
    more: Sequence[str],
    *,
    resolution: str = "Check the disk and MariaDB there, then run the same command again.",
) -> None:
    """Fail if a target was not seeded. With problems of the source (``more``), none was."""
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
