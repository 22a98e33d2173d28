"""The newest backup's versions of the disks and images that no machine has."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.plural import plural
from onebaton.maintenance.backup.backup import Backup, read_backups
from onebaton.maintenance.backup.catalogue import Catalogue, Stored
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.zone.localfiles.model import Copy, Owner
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.surveying import Machines


@dataclass
class BackedUpVersions:
    """A backup keeps the last version of what the leader lacks, so no older one is searched."""

    context: Context

    @cached_property
    def _newest(self) -> tuple[Backup, DiskStore, Catalogue] | None:
        if self.context.config.backup is None:
            return None
        stored = self.context.backups.snapshots()
        if not (known := read_backups(stored)):
            return None
        store = DiskStore.of(self.context.backups, stored)
        return known[-1], store, store.read_catalogue(known[-1].catalogue)

    def offer(self, survey: Survey, owners: Sequence[Owner]) -> Iterator[str]:
        """A line for each version. A repository that fails must not hide the missing files."""
        try:
            newest = self._newest
        except OnebatonError as error:
            self.context.reporter.warn(f"the backups were not searched: {error.message}")
            return
        if newest is None or survey.leader is None:
            return
        backup, paths = newest[0], {owner.path for owner in owners}
        age = _describe_age(self.context.clock.now() - backup.holds_until)
        for copy in (
            _as_copy(one, survey.leader) for one in newest[2].entries if one.path in paths
        ):
            version = survey.describe(copy)
            lacks = "no write" if survey.usage.is_current(copy) else "later writes"
            yield (
                f"{version.id}: {version.owner} in the backup {backup.name}, which is {age} old; "
                f"it lacks {lacks}"
            )

    def bring(self, name: str, machines: Machines) -> None:
        """Give the leader a hidden copy of this version, if only the backup has it."""
        context, survey = self.context, self.context.mover.survey(machines)
        if any(survey.describe(copy).id == name for copy in survey.list_unused()):
            return
        if self._newest is None:
            return
        _, store, catalogue = self._newest
        named = (
            one
            for one in catalogue.entries
            if survey.describe(_as_copy(one, machines.leader)).id == name
        )
        for _ in store.load(context.archives, catalogue.keep(named), machines.leader):
            context.mover.require_lock()


def _as_copy(stored: Stored, host: SshTarget) -> Copy:
    return Copy(host, stored.directory, stored.entry)


def _describe_age(seconds: float) -> str:
    for unit, length_s in (("day", 86400), ("hour", 3600)):
        if seconds >= 2 * length_s:
            return plural(int(seconds // length_s), unit)
    return plural(int(seconds // 60), "minute")
