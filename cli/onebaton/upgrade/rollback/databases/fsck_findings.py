"""What a finding of the old ``fsck`` in a converted database means for a rollback. No I/O.

The round trip proves that the conversion has lost nothing. So a finding blocks only if the old
release might misread a row.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from onebaton.core.model.finding import Finding
from onebaton.core.util.lists import name_some
from onebaton.machines.node.migration.repair import VNC_PORTS, subject_of
from onebaton.upgrade.rollback.exemptions import name_item, offer

NAMED = 5
#: It stands for the findings that name no object.
WHOLE_CHECK = "checks:fsck"
#: Before 7.2, fsck objects to each such record. Every ``oned`` writes them.
_NEVER_RAN = re.compile(r"History for VM (\d+) seq # \d+ is closed \(etime != 0\), but retime = 0")
_TABLES = {
    "vm": "vm_pool",
    "host": "host_pool",
    "image": "image_pool",
    "vnet": "network_pool",
    "vrouter": "vrouter_pool",
    "datastore": "datastore_pool",
    "cluster": "cluster_pool",
    "template": "template_pool",
    "user": "user_pool",
    "group": "group_pool",
    "app": "marketplaceapp_pool",
}
_OBJECT = re.compile(rf"\b({'|'.join(_TABLES)}) (\d+)\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class FsckResult:
    """The findings of the old ``fsck``.

    :param inherited: the new database has these too.
    :param notes: a sentence for each kind of finding that does not block.
    """

    obstacles: Sequence[Finding] = ()
    inherited: Sequence[str] = ()
    notes: Sequence[str] = ()


def is_usual(line: str) -> bool:
    """Whether the old ``oned`` would have written the same."""
    return bool(_NEVER_RAN.search(line)) or line.startswith("Removing possibly corrupted records")


def judge(usual: Sequence[str], inherited: Sequence[str], others: Sequence[str]) -> FsckResult:
    """Judge the findings. ``others`` are those that only the converted database has."""
    # The old release would give a port out twice before anybody could correct it.
    counters = [line for line in others if (row := subject_of(line)) and row.table != VNC_PORTS]
    obstacles = [_describe(line) for line in others if line not in counters]
    return FsckResult(obstacles, inherited, [*_write_notes(usual, counters)])


def _write_notes(usual: Sequence[str], counters: Sequence[str]) -> Iterator[str]:
    if vms := {f"VM {found[1]}": None for line in usual if (found := _NEVER_RAN.search(line))}:
        yield (
            "the old onedb fsck reports the history of a failed deployment or migration, which "
            f"does no harm: {name_some([*vms], NAMED)}"
        )
    if counters:
        yield (
            "the old release counts differently, and its onedb fsck can correct these counters: "
            f"{name_some(counters, NAMED)}"
        )


def _describe(line: str) -> Finding:
    what = "the old onedb fsck finds an error that only the converted database has"
    found = _OBJECT.search(line)
    item = name_item(_TABLES[found[1].lower()], found[2]) if found else WHOLE_CHECK
    return offer(Finding("fsck", what, line, "Correct or delete the object."), item)
