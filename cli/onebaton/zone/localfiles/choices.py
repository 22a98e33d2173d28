"""The operator's decisions about versions that are set aside: use one, or discard it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from onebaton.core.config.inventory import covers
from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.util.plural import plural
from onebaton.zone.localfiles.model import NAMED, Copy
from onebaton.zone.localfiles.mover import Mover
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.surveying import Machines
from onebaton.zone.localfiles.transfers import bring, make_unsettled_error


@dataclass(frozen=True)
class Choices:
    """Carries out the operator's decision to use or to discard a version that is set aside.

    :param confirm: asks the operator, and raises an error unless the answer is yes.
    """

    mover: Mover
    machines: Machines
    confirm: Callable[[str], None]

    def use(self, name: str) -> None:
        """Put this version in use. The one that it replaces is set aside."""
        mover, leader = self.mover, self.machines.leader
        survey, copy = self._find_usable(name)
        described = survey.describe(copy)
        self.confirm(f"put in use, without any later writes: {described}")
        bring(mover.disks, [copy], survey.listings[leader])
        mover.require_lock()
        # The answer and the copy may have taken long, and a user may resume the VM at any time.
        survey, copy = self._find_usable(name)
        if used := survey.in_use.get(copy.path):
            mover.disks.hide([used])
            survey, copy = self._find_usable(name)
        if copy.host != leader or not mover.declare_current(survey, copy):
            raise make_unsettled_error(copy.host, described.owner)
        mover.note_change(f"put in use on {leader.name}: {described}")

    def _find_usable(self, name: str) -> tuple[Survey, Copy]:
        survey = self.mover.survey(self.machines)
        copies = [copy for copy in survey.list_unused() if survey.describe(copy).id == name]
        if not copies:
            raise self._explain_unknown(survey, name)
        copy, usage = min(copies, key=lambda one: one.host != survey.leader), survey.usage
        # A transfer that a failover has interrupted may need the former leader's files.
        is_stranded = copy.path in usage.moving and copy.path not in survey.in_use
        is_at_rest = usage.is_needed(copy.path) and not survey.is_busy(copy.path)
        if usage.find_owner(copy.path) and not is_at_rest and not is_stranded:
            raise RefusedError(
                f"{usage.describe(copy.path)} is in use on a hypervisor, or is being transferred",
                resolution="Undeploy the VM, or detach the image. Then run the same command again.",
            )
        return survey, copy

    def discard(self, patterns: Sequence[str]) -> None:
        """Delete the set-aside versions that match these names, after a confirmation.

        A version that the database shows to be current is never deleted.

        :param patterns: names of versions, which may contain ``*``.
        """
        mover, survey = self.mover, self.mover.survey(self.machines)
        # A current version may only be waiting to be put in use.
        current = {survey.describe(copy).id for copy in survey.list_to_use()}
        versions = [one for one in mover.list_set_aside(survey) if one.id not in current]
        named = set()
        for pattern in patterns:
            if not (found := [one for one in versions if covers(pattern, one.id)]):
                raise self._explain_unknown(survey, pattern)
            named.update(found)
        copies = [copy for copy, one in survey.list_set_aside().items() if one in named]
        read = {host.name for host in survey.listings}
        for one in sorted(named, key=str):
            fate = "to delete" if one.machine in read else "to forget, as its machine is not read"
            mover.reporter.note(f"{fate}: {one}")
        self.confirm(f"give up {plural(len(named), 'version')} for good")
        mover.require_lock()
        hidden = [copy for copy in copies if copy.entry.is_hidden]
        hidden += mover.disks.hide([copy for copy in copies if not copy.entry.is_hidden])
        removed = mover.disks.remove(hidden)
        mover.notes.save_set_aside(one for one in mover.notes.load_set_aside() if one not in named)
        mover.note_change(f"deleted: {plural(len(removed), 'version')}")

    def _explain_unknown(self, survey: Survey, name: str) -> UsageError:
        return UsageError(
            f"no machine that answers has set aside a version named {name}",
            details=[*map(str, self.mover.list_set_aside(survey)[:NAMED])],
            resolution="`onebaton doctor` lists the names.",
        )
