"""Whether an old server has the shared storage that a new one uses. No I/O."""

from dataclasses import dataclass

from onebaton.checks.cloud.checks import Result
from onebaton.core.util.lists import group_rows, grouped


@dataclass(frozen=True, slots=True)
class Directory:
    """A datastore's directory on one front-end.

    :param is_own: it is on the machine's own disk, or would be created there.
    :param is_attached: it is itself a mount of shared storage, or a link to it.
    :param inode: empty if oneadmin cannot list it.
    """

    is_own: bool
    is_attached: bool
    inode: str
    is_writable: bool
    files: frozenset[str]


def parse_directories(output: str) -> dict[str, Directory]:
    """Read the output of ``storage.sh``."""
    rows = group_rows(output)
    files = grouped((row[0], row[1]) for row in rows.get("file", ()))
    return {
        oid: Directory(
            kind == "own", kind == "attached", inode, writes == "yes", frozenset(files.get(oid, ()))
        )
        for oid, kind, inode, writes in rows.get("directory", ())
    }


def compare_directories(
    path: str, new: Directory, old: Directory, *, is_added: bool, is_single: bool
) -> dict[str, Result]:
    """What fails on the old server, by the part of the datastore's item.

    A rollback copies the files on the new leader's own disk, and those of datastores that the old
    leader had on its own.
    """
    was_local = old.is_own and (is_single or bool(old.files & new.files))
    is_copied = new.is_own or (was_local and not (is_added and new.is_attached))
    if is_copied or not new.inode or not (is_added or new.files):
        return {}
    if not old.inode:
        return {"": Result("fail", f"oneadmin cannot list {path}")}
    # The old server may be the one that exports the directory, or the host of the new node.
    if old.is_own and old.inode != new.inode:
        return {"": Result("fail", f"{path} is on its own disk, and not the shared storage")}
    if new.is_writable and not old.is_writable:
        return {"/": Result("fail", f"oneadmin cannot write to {path}")}
    return dict.fromkeys(new.files - old.files, Result("fail"))
