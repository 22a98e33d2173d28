"""Removes the settings that ``web_settings.rb`` has copied into the section FIREEDGE."""

from onebaton.core.series.downgrade.rows import Element, Row, remove
from onebaton.core.series.downgrade.step import Subject

_COPIED = ("LANG", "VIEWS", "DEFAULT_VIEW", "GROUP_ADMIN_VIEWS", "GROUP_ADMIN_DEFAULT_VIEW")
#: Has the copies as ``NAME=VALUE;…``.
_LIST = "TEMPLATE/SUNSTONE/COPIED_TO_FIREEDGE"
#: All that the migration writes.
PATHS = f"{_LIST}|TEMPLATE/FIREEDGE(/({'|'.join(_COPIED)}))?"


def convert(subject: Subject) -> None:
    """A copy that was changed since the cut is the user's own setting, and stays."""
    if subject.row.xml.findtext(_LIST) is None:
        return
    with subject.row.edit() as root:
        for path in (f"TEMPLATE/FIREEDGE/{name}" for name in _COPIED):
            if _is_copy(root, path):
                remove(root, path)
        remove(root, f"{_LIST} | TEMPLATE/FIREEDGE[not(*)]")


def is_no_own_setting(row: Row, path: str) -> bool:
    """The migration may write another copy, or a missing one. A user's own value has to stay."""
    is_setting = path.rpartition("/")[2] in _COPIED
    return not is_setting or row.xml.find(path) is None or _is_copy(row.xml, path)


def _is_copy(root: Element, path: str) -> bool:
    entry = f"{path.rpartition('/')[2]}={root.findtext(path)}"
    return entry in (root.findtext(_LIST) or "").split(";")
