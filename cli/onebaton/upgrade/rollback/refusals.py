"""Why a rollback cannot keep the writes since the cut."""

from collections.abc import Sequence

from onebaton.core.model.finding import BlockedError, Finding
from onebaton.core.util.plural import plural

FEDERATION = Finding(
    "federation",
    "the zone is part of a federation",
    "writes are converted only in a standalone zone",
    "A slave can only be rolled back with --discard-writes. A master has no rollback once its "
    "slaves have newer records (docs/federation.md).",
)


def unknown_releases(newer: str, older: str) -> Finding:
    what = f"there is no conversion from the schema {newer} to {older}"
    remedy = "Try a newer onebaton. With this one, a rollback needs --discard-writes."
    return Finding("unknown-releases", what, "this onebaton does not know that pair", remedy)


def unreadable(reason: str) -> Finding:
    remedy = "Recover the new servers' machines and their MariaDB, if you can."
    return Finding("new-database-unreadable", "the new database cannot be read", reason, remedy)


def has_diverged(name: str, index: int, cut_index: int) -> Finding:
    return Finding(
        "old-database-changed",
        f"the old server {name} has accepted writes since the cut",
        f"its log is at {index}, and the cut was at {cut_index}",
        "The writes of two generations cannot be merged. Check what was written there.",
    )


def refuse_obstacles(obstacles: Sequence[Finding]) -> None:
    if blocking := [one for one in obstacles if one.blocks]:
        raise BlockedError(
            f"a rollback cannot keep the writes since the cut: {plural(len(blocking), 'obstacle')}",
            findings=blocking,
            details=[*map(str, blocking)],
            resolution="Remove these obstacles, then run the same command again. To roll back "
            "without the writes: onebaton rollback --discard-writes",
        )
