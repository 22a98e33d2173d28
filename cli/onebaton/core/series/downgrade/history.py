"""Action numbers in a VM's history, which ``oned`` casts without a check."""

from onebaton.core.series.downgrade.rows import put, select
from onebaton.core.series.downgrade.step import Convert, Declared, Subject

_NO_ACTION = 0
UNKNOWN_ACTIONS = Declared(
    ("history",), "ACTION", "actions that the old release does not have are recorded as `none`"
)


def clear_actions_above(last: int) -> Convert:
    def convert(subject: Subject) -> None:
        if select(subject.row.xml, f"ACTION[. > {last}]"):
            with subject.row.edit() as history:
                put(history, "ACTION", _NO_ACTION)

    return convert
