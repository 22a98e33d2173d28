"""Removes the settings that ``web_settings.rb`` has copied into the section FIREEDGE."""

from onebaton.rollback.downgrade.step import Subject
from onebaton.rollback.rows import remove

_COPIED = ("LANG", "VIEWS", "DEFAULT_VIEW", "GROUP_ADMIN_VIEWS", "GROUP_ADMIN_DEFAULT_VIEW")
#: Has the copies as ``NAME=VALUE;…``.
_LIST = "TEMPLATE/SUNSTONE/COPIED_TO_FIREEDGE"
#: All that the migration writes.
PATHS = f"{_LIST}|TEMPLATE/FIREEDGE(/({'|'.join(_COPIED)}))?"


def convert(subject: Subject) -> None:
    """A copy that was changed since the cut is the user's own setting, and stays."""
    if (listed := subject.row.xml.findtext(_LIST)) is None:
        return
    with subject.row.edit() as root:
        for name in _COPIED:
            path = f"TEMPLATE/FIREEDGE/{name}"
            if f"{name}={root.findtext(path)}" in listed.split(";"):
                remove(root, path)
        remove(root, f"{_LIST} | TEMPLATE/FIREEDGE[not(*)]")
