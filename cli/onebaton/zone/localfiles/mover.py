"""Keeps the files on the front-ends' own disks where OpenNebula needs them: on the leader."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from posixpath import basename

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import LockedError, OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.ports import Reporter
from onebaton.core.util.lists import grouped, name_some
from onebaton.zone.localfiles.model import NAMED, Copy, Owner, SetAside, stem_of
from onebaton.zone.localfiles.notes import FileNotes
from onebaton.zone.localfiles.ports import Disks
from onebaton.zone.localfiles.problems import explain_missing, explain_outside, explain_unlisted
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.surveying import Machines, Surveyor
from onebaton.zone.localfiles.transfers import (
    Comparison,
    bring,
    describe_paths,
    make_unsettled_error,
)
from onebaton.zone.localfiles.usage import Usage

#: How often the machines are compared before files count as changing too fast.
MAX_ROUNDS = 8


@dataclass
class Mover:
    """Carries out what ``rules.py`` decides.

    :param is_clone: the database describes the files of another zone.
    :param accepted: the VMs, images, paths and machines whose files the operator gives up.
    :param require_lock: raises an error if another run has taken over, as it may in a long copy.
    :ivar offer: describes the versions of missing files that a backup has. It is set by the
        commands that must end with a whole zone, for which every missing file is a failure.
    :ivar warnings: for the run's report.
    :ivar postponements: how often a leader change of this run has waited for further files.
    :ivar failure: the leader lacks files, or may lack them; the run must not succeed.
    :ivar changes: what was put in use or discarded, and is not in the report yet.
    """

    disks: Disks
    reporter: Reporter
    notes: FileNotes
    is_clone: bool = False
    accepted: Collection[str] = ()
    require_lock: Callable[[], None] = lambda: None
    offer: Callable[[Survey, Sequence[Owner]], Iterable[str]] | None = None
    warnings: list[str] = field(default_factory=list)
    postponements: int = 0
    failure: StepFailedError | None = None
    changes: list[str] = field(default_factory=list)
    _prepared: set[SshTarget] = field(default_factory=set, init=False)

    @cached_property
    def surveyor(self) -> Surveyor:
        return Surveyor(self.disks)

    def warn(self, text: str) -> None:
        if text not in self.warnings:
            self.warnings.append(text)
            self.reporter.warn(text)

    def note_change(self, text: str) -> None:
        self.changes.append(text)
        self.reporter.note(text)

    def accepts(self, loss: str) -> bool:
        """A disk or an image has to be named: no pattern or parent directory gives one up."""
        return loss in self.accepted

    def survey(self, machines: Machines) -> Survey:
        """List all machines; raises an error unless the leader's files and database were read."""
        survey = self.surveyor.survey(machines)
        if machines.leader in survey.unread:
            raise survey.unread[machines.leader]
        return survey

    def collect(self, machines: Machines) -> None:
        """Settle the files before a server is stopped. Any failure stops the command."""
        if self.is_clone:
            return
        for host, error in self.settle(machines).unread.items():
            if host not in machines.down and not self.accepts(f"files:{host.name}"):
                raise explain_unlisted(host, error) from error

    def gather(self, world: World) -> None:
        if world.leader is not None:
            self.gather_on(Machines.of(world, world.leader.host))

    def gather_on(self, machines: Machines) -> None:
        """Settle the files after a leader change.

        A failure is stored in ``failure``, and ends the run only after its last step.
        """
        if self.is_clone:
            return
        try:
            survey = self.settle(machines)
            self.require_outside_files(survey.listings, machines.leader, machines.leader)
        except LockedError:
            raise
        except OnebatonError as error:
            self.failure = StepFailedError(
                f"{machines.leader.name} leads, but may lack disks or images: {error.message}",
                details=error.details,
                resolution=error.resolution or "Fix the cause, then run `onebaton recover`.",
            )
            return
        self._report(survey, machines)

    def settle(self, machines: Machines) -> Survey:
        """Give the leader the current version of everything; returns the survey that shows it."""
        given_up: set[str] = set()
        for _ in range(MAX_ROUNDS):
            survey = self.survey(machines)
            self._record(survey)
            self.prepare_failovers(survey.listings)
            pending = survey.list_outdated()
            self.disks.hide(pending)
            pending += self.disks.hide(survey.list_misleading(), is_follower=True)
            # The database is read again first: a user may have resumed a copy before it was hidden.
            if not pending:
                pending = [copy for copy in survey.list_to_use() if copy.path not in given_up]
                given_up |= self._fetch(survey, machines.leader, pending)
            if not pending:
                self._clean_up(survey, machines.leader)
                return survey
        names = describe_paths(survey.usage, (copy.path for copy in pending))
        raise make_unsettled_error(pending[0].host, names)

    def prepare_failovers(self, hosts: Iterable[SshTarget]) -> None:
        """Have these nodes hide their files by themselves after an unplanned failover."""
        nodes = [host for host in hosts if host.identity and host not in self._prepared]
        self._prepared.update(nodes)
        # A node with a full disk has to be replaceable.
        for host, error in on_each(nodes, self.disks.hide_after_failover).items():
            if error is not None:
                self.warn(f"{host.name} will not hide its disks after a failover: {error.message}")

    def _fetch(self, survey: Survey, leader: SshTarget, copies: Sequence[Copy]) -> set[str]:
        """Put these copies in use on the leader.

        :returns: the paths that could not be copied, and whose loss the operator has accepted.
        """
        usage, given_up = survey.usage, set[str]()
        batches = grouped(((c.host, self.accepts(usage.name_loss(c.path))), c) for c in copies)
        for (host, may_fail), batch in batches.items():
            paths = [copy.path for copy in batch]
            try:
                arrived = bring(self.disks, batch, survey.listings[leader])
            except OnebatonError as error:
                if may_fail:
                    given_up.update(paths)
                    continue
                losses = [*map(usage.name_loss, paths)]
                raise RefusedError(
                    f"{host.name} may have the only copy of {describe_paths(usage, paths)}",
                    details=[f"the files were not moved: {error.message}", *error.details],
                    resolution=f"{error.resolution or 'Fix the cause, and try again.'} "
                    f"To go on without them: {offer_losses(losses)}",
                    losses=losses,
                ) from error
            self.require_lock()
            used = self.disks.put_in_use(arrived)
            if names := describe_paths(usage, (copy.path for copy in used)):
                how = "put in use on" if host == leader else f"copied from {host.name} to"
                self.note_change(f"{how} {leader.name}: {names}")
        return given_up

    def _clean_up(self, survey: Survey, leader: SshTarget) -> None:
        """Keep unproven images in use, record superseded versions, and delete useless copies.

        Only hidden copies that are duplicates or superseded are deleted; see
        :meth:`Survey.list_removable`.
        """
        for copy in survey.list_unproven():
            self.declare_current(survey, copy)
            self.warn(
                f"{survey.describe(copy)} stays in use, because no front-end has a later version. "
                "The database does not prove that it has the changes of its last VM"
            )
        for path, versions in survey.list_new_superseded(leader).items():
            self.disks.add_superseded(leader, path, versions)
        self.disks.remove([*survey.list_removable()])

    def declare_current(self, survey: Survey, copy: Copy) -> bool:
        """Put a copy in use, dated as the result of its owner's last move.

        :returns: whether the copy was put in use.
        """
        written, move = copy.entry.written or 1, survey.usage.find_move(copy.path)
        if move is not None and copy.path not in survey.usage.moving:
            written = move.begin
        dated = replace(copy, entry=replace(copy.entry, written=written))
        return bool(self.disks.put_in_use([dated]))

    def _record(self, survey: Survey) -> None:
        self.notes.save_owners(survey.local_owners)
        self.notes.save_set_aside(self.list_set_aside(survey))

    def list_set_aside(self, survey: Survey) -> list[SetAside]:
        """List the set-aside versions of the survey, and those last seen on other machines."""
        elsewhere = self.notes.load_set_aside(except_on={host.name for host in survey.listings})
        return [*survey.list_set_aside().values(), *elsewhere]

    def _report(self, survey: Survey, machines: Machines) -> None:
        """Record a failure for missing files that may still exist, and warn of other problems.

        Files that are on no machine do not stop a change, so there they only cause a warning.
        """
        undecided: list[Owner] = []
        lost: list[Owner] = []
        for path, owner in survey.missing.items():
            may_exist = survey.unread or path in survey.unused or self.offer
            (undecided if may_exist and not self.accepts(owner.id) else lost).append(owner)
        self.failure = None
        if undecided:
            offers = [*self.offer(survey, undecided[:NAMED])] if self.offer else []
            self.failure = explain_missing(survey, machines.leader, undecided, offers)
        if lost:
            self.warn(f"{machines.leader.name} lacks the files of {name_some(lost, NAMED)}")
        for host, error in survey.unread.items():
            if not undecided and (survey.own or host not in machines.down):
                self.warn(
                    f"the files on {host.name} were not checked ({error.message}): run `onebaton "
                    "recover` when it answers again"
                )
        others = (c.path for c in survey.list_set_aside() if c.path not in survey.missing)
        if names := describe_paths(survey.usage, others):
            self.warn(
                f"another version of {names} is set aside. `onebaton doctor` lists it: check "
                "which one is right (docs/recovery.md)"
            )

    def take_over(
        self, leader: SshTarget, former: SshTarget, names: Iterable[str], failed: Iterable[str] = ()
    ) -> None:
        """Repeat on the leader what a former leader's drivers have done to these entries.

        :param failed: the entries of failed operations. The leader keeps its copies of them even if
            the former leader has none, because their driver may have lost the files.
        """
        stems, kept = {*map(stem_of, names)}, {*map(stem_of, failed)}
        found = Comparison.read(self.disks, former, leader, leader=leader)
        results = [copy for path, copy in found.ours.items() if stem_of(path) in stems]
        new = [
            copy
            for copy in results
            if not found.is_equal(copy)
            and not found.target.at(copy.directory).has_superseded(copy.entry)
        ]
        arrived = bring(self.disks, new, found.target)
        replaced = {copy.path for copy in arrived if copy.entry.is_hidden}
        for path, copy in found.theirs.items():
            is_removed = path not in found.ours and stem_of(path) in stems - kept
            if is_removed and found.source.at(copy.directory).has_superseded(copy.entry):
                replaced.add(path)
        self.disks.hide([copy for path, copy in found.theirs.items() if path in replaced])
        described = describe_paths(found.usage, (copy.path for copy in new))
        if len(self.disks.put_in_use(arrived)) < len(new):
            raise make_unsettled_error(former, described)
        if new:
            self.reporter.note(f"copied from {former.name} to {leader.name}: {described}")
        self.disks.hide([c for c in results if found.usage.is_writable(c.path)], is_follower=True)

    def require_outside_files(
        self, sources: Collection[SshTarget], target: SshTarget, leader: SshTarget
    ) -> None:
        """Refuse if the target lacks an image's file that a source has outside of a datastore."""
        if self.is_clone or not sources:
            return
        images = self.disks.read_usage(leader, names=()).sources
        images = {image: place for image, place in images.items() if not self.accepts(image.id)}
        files = self.disks.find_outside(leader, images)
        theirs = self.disks.read_times(target, files.values())
        for source in sources:
            ours = self.disks.read_times(source, files.values())
            newer = {file for file, time in ours.items() if time > theirs.get(file, -1)}
            if lacking := {image: file for image, file in files.items() if file in newer}:
                raise explain_outside(source, target, lacking)

    def record_owners(self, host: SshTarget) -> list[Owner]:
        """Record and return the VMs and images that the host's database places on its own disk."""
        if self.is_clone:
            return []
        usage = self.disks.read_usage(host)
        owners = Survey(host, {}, usage, own=self.surveyor.find_own(host, usage)).local_owners
        self.notes.save_owners(owners)
        return owners

    def list_absent(self, leader: SshTarget) -> list[Owner]:
        """The VMs and images that have no files on the leader. It is quick, and writes nothing."""
        if self.is_clone:
            return []
        usage = self.disks.read_usage(leader)
        owners = Survey(leader, {}, usage, own=self.surveyor.find_own(leader, usage)).local_owners
        present = self.disks.read_stamps(leader) if owners else {}
        absent = [one for one in _list_at_rest(owners, usage) if basename(one.path) not in present]
        # A user may have resumed a VM in the meantime.
        return _list_at_rest(absent, self.disks.read_usage(leader)) if absent else []

    def copy_logs(self, source: SshTarget, target: SshTarget) -> bool:
        """Copy the logs of VMs; return whether that worked. A failure is only a warning."""
        try:
            self.disks.copy_logs(source, target)
        except OnebatonError as error:
            self.warn(f"the logs of VMs on {source.name} were not copied: {error.message}")
            return False
        return True


def _list_at_rest(owners: Iterable[Owner], usage: Usage) -> list[Owner]:
    return [o for o in owners if usage.is_needed(o.path) and not usage.work.includes(o.path)]
