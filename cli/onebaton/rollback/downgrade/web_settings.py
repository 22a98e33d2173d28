"""Removes the settings that ``web_settings.rb`` has copied into the section FIREEDGE.

A setting that was changed since the cut, or that the old row had, stays.
"""

from onebaton.rollback.downgrade.step import Subject
from onebaton.rollback.rows import remove

COPIED = ("LANG", "VIEWS", "DEFAULT_VIEW", "GROUP_ADMIN_VIEWS", "GROUP_ADMIN_DEFAULT_VIEW")
#: What FireEdge's packaged file gives the members of a group without views.
_DEFAULT_VIEWS = "user,cloud"


def convert(subject: Subject) -> None:
    if subject.old is None:
        return
    old, new = subject.old.xml, subject.row.xml

    def read_old(name: str) -> str:
        return old.findtext(f"TEMPLATE/SUNSTONE/{name}") or ""

    def is_copy(name: str) -> bool:
        value = new.findtext(path := f"TEMPLATE/FIREEDGE/{name}")
        if not value or old.find(path) is not None:
            return False
        source = read_old(name)
        if name == "GROUP_ADMIN_VIEWS":
            source += f",{new.findtext('TEMPLATE/FIREEDGE/VIEWS') or _DEFAULT_VIEWS}"
        return _split(value) == _split(source)

    if copies := [f"TEMPLATE/FIREEDGE/{name}" for name in COPIED if is_copy(name)]:
        with subject.row.edit() as root:
            remove(root, " | ".join(copies))
            remove(root, "TEMPLATE/FIREEDGE[not(*)]")


def _split(names: str) -> set[str]:
    return {name.strip() for name in names.split(",")}
