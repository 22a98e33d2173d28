"""Corrects the new generation's wrong quota counters, so that the old one does not inherit them.

They are corrected in the new database, as by ``fsck --repair``, and converted like any other write.
A repair of the converted copy could hide that the conversion has lost an object.
"""

from collections.abc import Callable, Collection, Sequence

from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import name_some
from onebaton.machines.node.migration.repair import Repaired, Row, by_subject, subject_of
from onebaton.upgrade.rollback.methods import Switch

Repair = Callable[[SshTarget, Collection[Row]], Repaired]
NAMED = 5


def correct_quotas(switch: Switch, findings: Sequence[str], repair: Repair) -> list[str]:
    """Repair the quotas that these findings name; returns notes.

    A failure stops no rollback: the counters then stay as wrong as they were.
    """
    rows = {row for row in by_subject(findings) if row.table.endswith("_quotas")}
    if not rows:
        return []
    result, reason = Repaired((), (*findings,)), "the new zone has no leader"
    if switch.new.find_leader() is not None:
        switch.ctx.require_lock()
        try:
            result, reason = repair(switch.sides.prover, rows), "fsck still finds them"
        except OnebatonError as error:
            reason = error.message
    notes = []
    if done := [line for line in result.done if subject_of(line) in rows]:
        notes.append(f"corrected quota counters: {name_some(done, NAMED)}")
    if left := [line for line in result.left if subject_of(line) in rows]:
        notes.append(f"quota counters were not corrected ({reason}): {name_some(left, NAMED)}")
    return notes
