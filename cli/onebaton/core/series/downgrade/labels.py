"""Labels, from the JSON of 7.0 to the lists of 6.10.

In 6.10 a user lists the names of labels, and each object lists its own. From 7.0 on, a user or a
group has a tree of labels with the ids of their objects. An object's own list is left over.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from onebaton.core.series.downgrade.rows import Ref, Row, put
from onebaton.core.series.downgrade.step import NewDatabase, Subject
from onebaton.core.util.lists import grouped

#: The table of each kind of object, by FireEdge's name for it without punctuation.
TABLES = {
    **{kind: f"{kind}_pool" for kind in ("vm", "host", "cluster", "datastore", "vrouter")},
    **{kind: f"{kind}_pool" for kind in ("vmgroup", "marketplace", "marketplaceapp")},
    **dict.fromkeys(("image", "file", "backup"), "image_pool"),
    **dict.fromkeys(("vmtemplate", "vroutertemplate"), "template_pool"),
    "backupjobs": "backupjob_pool",
    "networktemplate": "vn_template_pool",
    "securitygroup": "secgroup_pool",
    "virtualdatacenter": "vdc_pool",
    "virtualnetwork": "network_pool",
}
_TREES = {"user_pool": "TEMPLATE/LABELS", "group_pool": "TEMPLATE/FIREEDGE/LABELS"}
#: Who may label an object: an administrator, or else the one that this column names.
_OWNER_COLUMNS = {"user_pool": "uid", "group_pool": "gid"}
_ADMINISTRATOR = "*"


def find_assignments(database: NewDatabase) -> Mapping[Ref, Sequence[str]]:
    """The labels of each object, as ``OWNER LABEL``."""
    found = []
    for table in _TREES:
        for row in database.search(table, "<LABELS"):
            group = row.id if table == "group_pool" else row.text("gid")
            owner = _ADMINISTRATOR if group == "0" else f"{_OWNER_COLUMNS[table]}={row.id}"
            for label, objects in _walk(_read_tree(row) or {}):
                found += [(ref, f"{owner} {label}") for ref in objects]
    return grouped(found)


def convert_user(subject: Subject) -> None:
    """The old names stay: the migrator has changed their spelling, and dropped unused ones."""
    path = _TREES["user_pool"]
    if (tree := _read_tree(subject.row)) is None:
        return
    before = subject.old.xml.findtext(path) if subject.old is not None else ""
    with subject.row.edit() as user:
        put(user, path, _merge(before, (label for label, _ in _walk(tree))))


def convert_object(subject: Subject) -> None:
    """Anyone can list any id in a tree, so only the labels of the object's owners count."""
    row = subject.row
    owners = (_ADMINISTRATOR, *(f"{name}={row.text(name)}" for name in _OWNER_COLUMNS.values()))
    entries = (entry.partition(" ") for entry in subject.annotations)
    if not (labels := [label for owner, _, label in entries if owner in owners]):
        return
    path = "USER_TEMPLATE/LABELS" if row.table == "vm_pool" else "TEMPLATE/LABELS"
    if (merged := _merge(own := row.xml.findtext(path), labels)) != own:
        for column in filter(row.values.get, ("body", "short_body")):
            with row.edit(column) as root:
                put(root, path, merged)


def _read_tree(row: Row) -> dict[str, object] | None:
    try:
        tree = json.loads(json.loads(row.xml.findtext(_TREES[row.table]) or ""))
    except (ValueError, TypeError, RecursionError):
        return None
    return tree if isinstance(tree, dict) else None


def _walk(tree: Mapping[str, object], parent: str = "") -> Iterator[tuple[str, list[Ref]]]:
    for name, node in tree.items():
        if isinstance(node, dict):
            label = parent + re.sub(r"[,\0-\x1f]", "_", name.lstrip("$"))
            yield label, [*_list_objects(node)]
            yield from _walk(node, f"{label}/")


def _list_objects(node: Mapping[str, object]) -> Iterator[Ref]:
    for kind, ids in node.items():
        if isinstance(ids, list) and (table := TABLES.get(re.sub(r"[\W_]", "", kind).lower())):
            yield from ((table, int(oid)) for oid in ids if re.fullmatch(r"[0-9]{1,9}", str(oid)))


def _merge(listed: str | None, labels: Iterable[str]) -> str:
    def as_migrated(label: str) -> str:
        return re.sub(r"[^A-Za-z0-9-]", "_", label.strip())

    names = listed.split(",") if listed else []
    known = {*map(as_migrated, names), *map(str.strip, names)}
    return ",".join([*names, *(label for label in dict.fromkeys(labels) if label not in known)])
