"""Which archives are made, used again, and kept."""

from types import SimpleNamespace

from pydantic import TypeAdapter

from onebaton.core.config.schema import KeepConfig
from onebaton.core.model.node import SshTarget
from onebaton.maintenance.backup.backup import DATABASE, DISKS, FILES, NAME
from onebaton.maintenance.backup.catalogue import ARCHIVE_KIB, Catalogue, Stored, divide
from onebaton.maintenance.backup.restic import Snapshot
from onebaton.usecases.backup import prune_backups
from onebaton.zone.localfiles.model import Copy, Entry


def stored(name: str, archive: str, size_kib: int = 1) -> Stored:
    return Stored("/ds/0", Entry(name, "v", size_kib), archive)


def test_an_archive_has_one_directory_and_a_limited_size():
    half = ARCHIVE_KIB // 2
    entries = [("0", half), ("1", 1), ("0", half), ("0", 1), ("0", 3 * half)]
    copies = [Copy(SshTarget("a", ""), at, Entry("n", "v", size)) for at, size in entries]
    sizes = [[copy.entry.size_kib for copy in batch] for batch in divide(copies)]
    assert sizes == [[half, half], [1], [3 * half], [1]]


def test_the_rest_of_a_mostly_deleted_archive_is_stored_again():
    entries = stored("1", "a", 5), stored("2", "b", 4)
    assert [*Catalogue(entries, {"a": 10, "b": 10}).list_reusable()] == [("/ds/0/1", "v")]


def test_a_later_version_replaces_the_earlier_one_and_its_archive():
    earlier, later = stored("1", "a"), stored("1", "b")
    catalogue = Catalogue((earlier,), {"a": 1}).keep((earlier, later), {"b": 2})
    assert catalogue == Catalogue((later,), {"b": 2})


def test_prune_keeps_the_archives_that_a_later_backup_needs():
    def backup(name: str, *archives: str) -> list[Snapshot]:
        tags = {NAME: name, "term": "1", DISKS: f"/disks-{name}.json"}
        paths = (DATABASE, FILES, "/log-1-2.sql", tags[DISKS], *archives)
        return [Snapshot(name + path, 0.0, path, tags) for path in paths]

    snapshots, removed = [*backup("1", "/disks-a.tar", "/disks-b.tar"), *backup("2")], []
    newest = Catalogue((stored("12", "/disks-a.tar"),), {"/disks-a.tar": 1})
    contents = {"/disks-2.json": TypeAdapter(Catalogue).dump_json(newest)}
    restic = SimpleNamespace(
        snapshots=lambda: [one for one in snapshots if one.id not in removed],
        outdated=lambda *_: {f"1{FILES}"},
        read_to_memory=lambda snapshot: contents[snapshot.path],
        remove=removed.extend,
    )
    context = SimpleNamespace(backups=restic, backup_settings=SimpleNamespace(keep=KeepConfig()))
    assert [prune_backups(context), prune_backups(context)] == ["removed 1", "removed nothing"]
    assert [one.id for one in restic.snapshots() if one.tags[NAME] == "1"] == ["1/disks-a.tar"]
    assert not any(one.startswith("2") for one in removed)
