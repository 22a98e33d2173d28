"""How far a cut-over in the state CUTTING has got, derived from its record and the nodes."""

from dataclasses import dataclass
from enum import Enum

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.facts import FrontEndFacts, PremigrationStage
from onebaton.upgrade.rollout.observed import stage_of


class Phase(Enum):
    """Each value describes its phase; ``new`` is the new leader's name."""

    OLD_SERVES = "an old server leads"
    OLD_STOPPING = "the old servers are stopping or stopped, and {new} cannot lead yet"
    RELEASED = "{new} may win an election"
    NEW_LEADS = "{new} leads"
    ABANDONED = "its run died, and the old servers restarted"
    BOTH_MAY_LEAD = "an old server leads again, and {new} may lead too"
    BOTH_HAVE_LED = "an old server leads again, and {new} has accepted writes of its own"
    NEW_MASKED = "{new} was stopped and masked"
    COPY_LOST = "{new} has no database"
    STANDBY_LOST = "no stand-by is held on {new}"


@dataclass(frozen=True, slots=True)
class CutFacts:
    """What was observed of both generations during a cut.

    :param is_abandoned: whether the new node has allowed the old servers to restart.
    """

    new: FrontEndFacts
    is_abandoned: bool
    old_leads: bool
    new_leads: bool


def phase_of(record: CutoverRecord, facts: CutFacts) -> Phase:
    has_led = has_written(record, facts.new)
    if not has_led and (failure := _find_failure(record, facts)):
        return failure
    if facts.old_leads:
        return Phase.BOTH_HAVE_LED if has_led else Phase.OLD_SERVES
    # After an offline migration, a server that has led may be down: it counts as released.
    if has_led or (record.cut_index is not None and is_released(record, facts.new)):
        return Phase.NEW_LEADS if facts.new_leads else Phase.RELEASED
    return Phase.OLD_STOPPING


def has_written(record: CutoverRecord, new: FrontEndFacts) -> bool:
    """Whether the new server has led: its database holds records that the old ones lack."""
    # Only a single server is cut over to the same schema.
    is_unmigrated = new.schema == record.schema and len(record.zone.servers) > 1
    if new.database is None or record.cut_index is None or is_unmigrated:
        return False
    may_have_led = record.is_offline or is_released(record, new)
    return may_have_led and new.database.last_index > record.cut_index


def is_released(record: CutoverRecord, new: FrontEndFacts) -> bool:
    return new.oned_active if record.is_offline else stage_of(new) is PremigrationStage.RELEASED


def _find_failure(record: CutoverRecord, facts: CutFacts) -> Phase | None:
    new = facts.new
    if facts.is_abandoned:
        return Phase.ABANDONED
    if facts.old_leads and is_released(record, new):
        return Phase.BOTH_MAY_LEAD
    if new.oned_masked:
        return Phase.NEW_MASKED
    if record.is_offline:
        return Phase.COPY_LOST if new.database is None else None
    was_started = stage_of(new) in (PremigrationStage.HELD, PremigrationStage.RELEASED)
    return None if was_started and new.oned_active else Phase.STANDBY_LOST
