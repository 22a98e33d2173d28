"""The leader's disks and images in a real restic repository, through real ssh and tar."""
# ruff: noqa: F811 - fixtures of another file

import pytest
from tests.integration.test_local_files import CONTENTS, STORES, Machines, lab, two  # noqa: F401
from tests.tools.test_restic import repository

from onebaton.core.errors import StepFailedError
from onebaton.maintenance.backup.catalogue import Catalogue
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.maintenance.backup.leader_disks import LeaderDisks
from onebaton.zone.localfiles.archives import Archives

pytestmark = pytest.mark.integration

OUTSIDE = """REPLACE INTO image_pool (oid, name, body) VALUES
  (4, 'iso', '<IMAGE><DATASTORE_ID>1</DATASTORE_ID><SOURCE>/srv/isos/a.iso</SOURCE></IMAGE>')"""


class Backups:
    """Of the adopted leader; they are restored on the node."""

    def __init__(self, two: Machines, folder) -> None:
        self.two, self.restic, self.path = two, repository(folder, "lab"), ""
        disks = two.disks
        self.archives = Archives(disks.ssh, disks.config, disks.reporter, disks.clock)
        self.restic.prepare()

    @property
    def store(self) -> DiskStore:
        return DiskStore.of(self.restic, self.restic.snapshots())

    @property
    def catalogue(self) -> Catalogue:
        return self.store.read_catalogue(self.path)

    def make(self) -> LeaderDisks:
        notes, leader = self.two.mover.notes, self.two.old
        disks = LeaderDisks(self.store, self.archives, notes, leader, self.catalogue, self.path)
        disks.follow(lambda: None, {})
        self.path = disks.save({})
        return disks

    def restore(self) -> None:
        for copies in self.store.load(self.archives, self.catalogue, self.two.new):
            self.archives.put_in_use(copies)


@pytest.fixture
def backups(two: Machines, tmp_path) -> Backups:
    return Backups(two, tmp_path)


def test_only_changes_are_stored_and_the_last_state_comes_back(two: Machines, backups: Backups):
    two.run(two.old, "cd 1; for n in '#a' '-r x*' $'ä\\t$(b)' 7; do echo \"$n\" > \"./$n\"; done")
    two.run(two.old, "head -c 900000 /dev/urandom > 1/large; ln 1/7 1/linked")
    assert backups.make().failure is None
    stored = {*backups.store.snapshots}
    backups.make()
    assert {*backups.store.snapshots} == stored
    two.undeploy(two.old, "later")
    two.run(two.old, "rm 1/7")
    backups.make()
    new = [one.entry.name for one in backups.catalogue.entries if one.archive not in stored]
    assert new == ["12"]
    backups.restore()
    two.assert_equal()
    assert int(two.run(two.new, "du -k 1/abc | cut -f 1")) < 1000, "it stays sparse"
    assert two.list_missing(two.new) == []


def test_a_disk_that_changes_while_it_is_read_is_read_again(two, backups, monkeypatch):
    pack, changes = Archives.pack, ["echo more >> 0/12/disk.0; rm -r 0/13"]
    two.run(two.old, "mkdir 0/13; echo gone > 0/13/disk.0")

    def change_first(self, copies):
        two.run(two.old, changes.pop() if changes else "true")
        return pack(self, copies)

    monkeypatch.setattr(Archives, "pack", change_first)
    disks = backups.make()
    assert (disks.failure, disks.in_transfer) == (None, "")
    backups.restore()
    two.assert_equal()


@pytest.mark.parametrize(
    ("damage", "message"), [("rm -r 0/12", "lacks the current"), ("chmod 0 0/12", "cannot read")]
)
def test_what_the_leader_cannot_give_keeps_its_last_version(two, backups, damage, message):
    backups.make()
    contents = two.run(two.old, CONTENTS)
    two.run(two.old, damage)
    assert message in backups.make().failure.message
    backups.restore()
    assert two.run(two.new, CONTENTS) == contents


def test_an_image_outside_of_its_datastore_is_stored_too(two: Machines, backups: Backups):
    two.as_root(two.old, "mkdir /srv/isos; cd /srv/isos; echo iso > a.iso; echo other > b.iso")
    two.sql(OUTSIDE)
    assert backups.make().failure is None
    backups.restore()
    assert two.as_root(two.new, "cat /srv/isos/*") == "iso"


def test_other_contents_with_the_same_time_are_found(two: Machines, backups: Backups):
    backups.make()
    two.undeploy(two.old, "later")
    assert backups.store.compare(backups.archives, backups.catalogue, two.old) == 1
    rot = "touch -r 1/abc .t; printf X | dd of=1/abc conv=notrunc status=none; touch -r .t 1/abc"
    two.run(two.old, rot)
    with pytest.raises(StepFailedError, match=f"other contents than .*{STORES}/1/abc"):
        backups.store.compare(backups.archives, backups.catalogue, two.old)


def test_a_damaged_archive_puts_nothing_in_use(two: Machines, backups: Backups, tmp_path):
    backups.make()
    store, catalogue = backups.store, backups.catalogue
    max((tmp_path / "store/data").glob("*/*"), key=lambda file: file.stat().st_size).unlink()
    with pytest.raises(StepFailedError, match="reading the archive failed"):
        list(store.load(backups.archives, catalogue, two.new))
    assert two.as_root(two.new, f"find {STORES}/0 -name 12 ! -path '*/incoming/*'") == ""
