"""Brings a catalogue up to the disks and images that only the leader has."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from posixpath import basename, dirname
from typing import TypeVar

from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import name_some
from onebaton.maintenance.backup.catalogue import Catalogue
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.zone.localfiles.archives import Archives
from onebaton.zone.localfiles.model import NAMED, UNREADABLE, Copy
from onebaton.zone.localfiles.notes import FileNotes
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.surveying import Machines, Surveyor
from onebaton.zone.localfiles.transfers import describe_paths

T = TypeVar("T")
#: How often the leader is listed while entries change during their copy.
MAX_ROUNDS = 3


@dataclass
class LeaderDisks:
    """An entry that cannot be stored now keeps its earlier version, if it has one.

    :param path: that of ``catalogue`` in the repository; empty if it is not stored.
    :ivar failure: the catalogue lacks current files. The database is stored all the same.
    :ivar in_transfer: the VMs and images that a driver was changing, in words.
    """

    store: DiskStore
    archives: Archives
    notes: FileNotes
    leader: SshTarget
    catalogue: Catalogue
    path: str
    failure: OnebatonError | None = None
    in_transfer: str = ""
    _surveyor: Surveyor = field(init=False)

    def __post_init__(self) -> None:
        self._surveyor = Surveyor(self.archives, has_seen_files=bool(self.catalogue.entries))

    def follow(self, mark: Callable[[], T], tags: Mapping[str, str]) -> T:
        """Store the files as they are right after a call of ``mark``, and return its result."""
        for _ in range(MAX_ROUNDS):
            moment, self.failure = mark(), None
            try:
                if self._store_changes(tags):
                    break
            except OnebatonError as error:
                self.failure = error
                break
        return moment

    def save(self, tags: Mapping[str, str]) -> str:
        """Returns the catalogue's path, which is empty if it has no entry."""
        if self.catalogue.entries and not self.path:
            at = self.archives.clock.now()
            self.path = self.store.save_catalogue(self.catalogue, at=at, tags=tags)
        return self.path

    def _store_changes(self, tags: Mapping[str, str]) -> bool:
        """Returns whether every entry has stayed the same during its copy."""
        self.archives.reporter.progress(f"listing the disks and images on {self.leader.name}")
        survey = self._surveyor.survey(Machines(self.leader, (self.leader,)))
        if self.leader in survey.unread:
            raise survey.unread[self.leader]
        self.notes.save_owners(survey.local_owners)
        copies = [*_list_at_rest(survey, self.leader), *self._list_outside(survey)]
        unreadable = [copy.path for copy in copies if copy.entry.version == UNREADABLE]
        lacking = self._reuse(survey, copies)
        wanted = [copy for copy in lacking if copy.entry.version != UNREADABLE]
        changed, at = {copy.path for copy in wanted}, self.archives.clock.now()
        for new in self.store.save(self.archives, wanted, at=at, tags=tags):
            self._set(self.catalogue.keep((*self.catalogue.entries, *new.entries), new.sizes_kib))
            changed -= {one.path for one in new.entries}
        busy = (owner.path for owner in survey.list_uncertain())
        self.in_transfer = describe_paths(survey.usage, (*busy, *sorted(changed)))
        self._require_complete(survey, unreadable)
        return not changed

    def _reuse(self, survey: Survey, copies: Sequence[Copy]) -> list[Copy]:
        """Forget what users have removed; returns the copies that no archive has."""
        needed = {owner.path for owner in survey.local_owners} | {copy.path for copy in copies}
        needed |= survey.missing.keys()
        kept = [e for e in self.catalogue.entries if e.path in needed or survey.is_busy(e.path)]
        reusable, lacking = self.catalogue.list_reusable(), []
        for copy in copies:
            if (stored := reusable.get((copy.path, copy.entry.version))) is None:
                lacking.append(copy)
            else:
                # A driver may have written the same version again, which changes its date.
                kept.append(
                    replace(stored, entry=replace(stored.entry, written=copy.entry.written))
                )
        self._set(self.catalogue.keep(kept))
        return lacking

    def _set(self, catalogue: Catalogue) -> None:
        if catalogue != self.catalogue:
            self.catalogue, self.path = catalogue, ""

    def _list_outside(self, survey: Survey) -> list[Copy]:
        """The files of images that are on the leader's own disk, but in no datastore."""
        files = {*self.archives.find_outside(self.leader, survey.usage.sources).values()}
        files -= survey.in_use.keys()
        own = self.archives.find_own(self.leader, {*map(dirname, files)})
        if not own:
            return []
        listing = self.archives.list_files(self.leader, also=own, names={*map(basename, files)})
        return [copy for path, copy in listing.list_visible().items() if path in files]

    def _require_complete(self, survey: Survey, unreadable: Sequence[str]) -> None:
        if survey.missing:
            raise StepFailedError(
                f"{self.leader.name} lacks the current files of "
                f"{name_some([*survey.missing.values()], NAMED)}",
                resolution="Run `onebaton recover`, and then this command again.",
            )
        if unreadable:
            raise StepFailedError(
                f"oneadmin on {self.leader.name} cannot read {name_some(unreadable, NAMED)}",
                resolution="Give oneadmin permission to read it, or remove it. Then run the same "
                "command again.",
            )


def _list_at_rest(survey: Survey, leader: SshTarget) -> list[Copy]:
    """Without the disks of VMs that run on this machine, and without outdated versions."""
    listing = survey.listings[leader]
    return [
        copy
        for path, copy in survey.in_use.items()
        if listing.at(copy.directory).is_own
        and not survey.usage.is_deployed(listing, path)
        and not survey.is_busy(path)
        and path not in survey.missing
    ]
