"""Whether a node's copy of the database can still be completed from the leader's log."""

from onebaton.core.model.facts import FrontEndFacts, LogPosition, PremigrationStage
from onebaton.core.model.node import NodeSpec
from onebaton.upgrade.rollout.observed import stage_of
from onebaton.upgrade.rollout.situation import Situation

#: How long seeding may take: SEED_S seconds, and one more for each SEED_BYTES_S bytes of database.
#: That is a third of the speed measured on two cores (414 MB dumped in 3 s, restored in 9 s).
SEED_S, SEED_BYTES_S = 60.0, 10 << 20


def seeding_s(database_bytes: int) -> float:
    return SEED_S + database_bytes / SEED_BYTES_S


def shares_secrets_and_schema(facts: FrontEndFacts, source: FrontEndFacts) -> bool:
    known = facts.secret_digest is not None and facts.secret_digest == source.secret_digest
    return known and facts.schema == source.schema


def estimate_seed_s(situation: Situation) -> float:
    facts = situation.source.facts if situation.source is not None else None
    return seeding_s(facts.database_bytes if facts is not None else 0)


def find_log_window(situation: Situation) -> float | None:
    """How many log records a seed may lack; ``None`` if the zone's settings are unknown."""
    settings = situation.world.settings
    if settings is None:
        return None
    return situation.desired.gates.log_window_share * settings.log_retention


def is_in_log_window(situation: Situation, position: LogPosition | None) -> bool:
    """Whether the leader still has every record that a database lacks, with room to spare.

    Never true for a database that may have skipped a record: the log cannot repair that.
    """
    leader = situation.leader
    if position is None or leader is None or leader.raft is None:
        return False
    if position.passed_over is not None:
        return False
    behind = leader.raft.log_index - position.last_applied
    window = find_log_window(situation)
    return window is None or behind < window


def is_seeded(situation: Situation, spec: NodeSpec) -> bool:
    """Whether a node's database and secrets can be used, judged by their content."""
    facts, source = situation.facts_of(spec), situation.source
    if facts is None or source is None or source.facts is None:
        return False
    if facts.premigrated is not None and situation.member_of(spec) is None:
        return situation.needs_cut_over and _has_replica(situation, facts)
    return shares_secrets_and_schema(facts, source.facts) and _is_good(situation, facts.database)


def _is_good(situation: Situation, position: LogPosition | None) -> bool:
    """Whether the log can complete a database, without records from before the last cut-over.

    Those were written for the old schema, and must not be replayed on the new one.
    """
    last_cutover = situation.world.last_cutover
    cut_index = (
        last_cutover.cut_index if last_cutover is not None and not situation.cutting else None
    )
    whole = cut_index is None or (position is not None and position.last_applied >= cut_index)
    return whole and is_in_log_window(situation, position)


def _has_replica(situation: Situation, facts: FrontEndFacts) -> bool:
    """Whether the node holds a copy with the old schema that the log can still complete.

    Secrets are ignored: migrators may add files there (docs/opennebula.md, "Migrators").
    """
    if (
        situation.method == "offline"
        or facts.premigrated is None
        or stage_of(facts) is PremigrationStage.RELEASED
    ):
        return False
    return _is_good(situation, facts.premigrated.replica)
