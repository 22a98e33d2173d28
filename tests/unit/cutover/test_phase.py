"""The phase of an interrupted cut, from its record and the nodes."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.planned.seen import PRIOR
from tests.fakes.planned.zone import zone

from onebaton.core.model.facts import LogPosition, PremigratedCopy, PremigrationStage
from onebaton.core.model.image import Schema
from onebaton.upgrade.cutover.phase import CutFacts, Phase, phase_of

HELD, RELEASED = PremigrationStage.HELD, PremigrationStage.RELEASED
INDEX = 100
WRITTEN = {"database": LogPosition(INDEX + 1, INDEX + 1, 2)}
DOWN = {"oned_active": False}
NEW = replace(
    zone(desired(3)).observe().members[0].facts,
    database=LogPosition(INDEX, INDEX, 1),
    schema=Schema("7.4.0", "7.4.0"),
)


@pytest.mark.parametrize(
    ("stage", "node", "seen", "expected"),
    [
        (HELD, {}, "old_leads", Phase.OLD_SERVES),
        (HELD, {}, "", Phase.OLD_STOPPING),
        (HELD, WRITTEN, "", Phase.OLD_STOPPING),
        (HELD, DOWN, "", Phase.STANDBY_LOST),
        (HELD, DOWN | {"oned_masked": True}, "", Phase.NEW_MASKED),
        (HELD, {}, "is_abandoned old_leads", Phase.ABANDONED),
        (RELEASED, {}, "", Phase.RELEASED),
        (RELEASED, {}, "new_leads", Phase.NEW_LEADS),
        (RELEASED, DOWN, "", Phase.STANDBY_LOST),
        (RELEASED, DOWN | WRITTEN | {"oned_masked": True}, "is_abandoned", Phase.RELEASED),
        (RELEASED, {}, "old_leads", Phase.BOTH_MAY_LEAD),
        (RELEASED, WRITTEN, "old_leads new_leads", Phase.BOTH_HAVE_LED),
        (None, DOWN, "", Phase.OLD_STOPPING),
        (None, DOWN | WRITTEN | {"schema": PRIOR.schema}, "", Phase.OLD_STOPPING),
        (None, DOWN | {"database": None}, "", Phase.COPY_LOST),
        (None, {}, "", Phase.RELEASED),
        (None, DOWN | WRITTEN, "", Phase.RELEASED),
        (None, DOWN | WRITTEN, "old_leads", Phase.BOTH_HAVE_LED),
    ],
)
def test_phase(stage, node, seen, expected):
    """Without a stage, it is an offline migration."""
    record = replace(PRIOR, way="stand-by" if stage else "offline", cut_index=INDEX)
    new = replace(NEW, premigrated=stage and PremigratedCopy(stage, None), **node)
    flags = {name: name in seen for name in ("is_abandoned", "old_leads", "new_leads")}
    assert phase_of(record, CutFacts(new, **flags)) is expected
