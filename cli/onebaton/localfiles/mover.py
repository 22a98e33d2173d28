"""Keeps the files on the front-ends' own disks where OpenNebula needs them: on the leader."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from posixpath import dirname

from onebaton.errors import OnebatonError, StepFailedError
from onebaton.localfiles.model import Listing, Owner, Transfer, Usage, stem_of
from onebaton.localfiles.notes import FileNotes
from onebaton.localfiles.ports import Disks
from onebaton.localfiles.rules import Comparison
from onebaton.localfiles.transfers import NAMED, Link
from onebaton.model.node import SshTarget, machine_of
from onebaton.model.world import World
from onebaton.ports import Reporter
from onebaton.util.lists import name_some

#: How often entries that have changed during their copy are copied.
MAX_ROUNDS = 3


@dataclass
class Mover:
    """``is_clone``: the database describes the files of another zone.

    :ivar warnings: for the run's report.
    :ivar postponements: how often a leader change of this run has waited for further files.
    :ivar failure: the leader lacks files that another machine has; the run must not succeed.
    """

    disks: Disks
    reporter: Reporter
    notes: FileNotes
    is_clone: bool = False
    warnings: list[str] = field(default_factory=list)
    postponements: int = 0
    failure: StepFailedError | None = None

    def warn(self, text: str) -> None:
        if text not in self.warnings:
            self.warnings.append(text)
            self.reporter.warn(text)

    def link(self, leader: SshTarget, other: SshTarget) -> Link:
        return Link(self.disks, leader, other, self.warn)

    def fetch(
        self, link: Link, is_wanted: Callable[[str], bool] = lambda _path: True
    ) -> list[Comparison]:
        """Give the leader what only the other machine has; returns the comparison that shows it."""
        at_risk = self.notes.load_at_risk(link.other)

        def choose(one: Comparison) -> list[Transfer]:
            wanted = [t for t in one.list_to_fetch() if is_wanted(f"{one.path}/{t.entry.name}")]
            chosen = {t.entry.name: t for t in (*wanted, *one.list_to_preserve(at_risk))}
            if paths := one.find_at_risk(wanted, is_adopted=not link.leader.identity):
                at_risk.update(paths)
                self.notes.save_at_risk(link.other, at_risk)
            return [*chosen.values()]

        for _ in range(MAX_ROUNDS + 1):
            found = link.compare(link.other)
            if not link.copy(link.other, [(one, choose(one)) for one in found]):
                if at_risk:
                    self.notes.save_at_risk(link.other, ())
                if link.copied:
                    names = f"{link.other.name} to {link.leader.name}"
                    self.reporter.note(f"copied from {names}: {link.describe(link.copied)}")
                return found
        raise make_unsettled_error(link.other, link.describe(link.pending))

    def collect(self, leader: SshTarget, hosts: Iterable[SshTarget]) -> None:
        """Fetch what these machines have. They keep it, so a failure stops no step."""
        for host in hosts:
            if host != leader:
                with self._warning_of_failure(host):
                    self._fetch_needed(self.link(leader, host))

    def take_over(
        self, leader: SshTarget, former: SshTarget, names: Iterable[str], failed: Iterable[str] = ()
    ) -> None:
        """Repeat on the leader what a former leader's drivers have done to these entries.

        :param failed: the leader keeps its copies of these: their driver may have lost the files.
        """
        stems = {*map(stem_of, names)}
        moved = stems - {*map(stem_of, failed)}
        for found in self.fetch(self.link(leader, former), lambda path: stem_of(path) in stems):
            if gone := [entry for entry in found.list_consumed() if stem_of(entry.name) in moved]:
                self.disks.retire(leader, found.path, gone)

    def clear_follower(self, leader: SshTarget, host: SshTarget) -> None:
        """Hide a node's copies: after an unplanned failover, a VM must not boot an old disk."""
        with self._warning_of_failure(host):
            self._tidy(self.link(leader, host), is_follower=True)

    def gather(self, world: World) -> None:
        """After any leader change: move the files to the leader, and name those that it lacks."""
        if world.leader is None or world.leader.facts is None:
            return
        leader, members = world.leader.host, {member.host for member in world.members}
        self.failure = None
        for host in (host for host in list_holders(world) if host != leader):
            link = self.link(leader, host)
            with self._warning_of_failure(host):
                try:
                    self._tidy(link, is_follower=host in members)
                except OnebatonError as error:
                    if needed := [*filter(link.usage.find_owner, link.pending)]:
                        self.failure = StepFailedError(
                            f"{leader.name} leads, but {host.name} has the files of "
                            f"{link.describe(needed)}",
                            details=[error.message, *error.details],
                            resolution="Fix the cause, then run `onebaton recover`.",
                        )
                    raise
        self.warn_of_missing(leader)

    def _fetch_needed(self, link: Link) -> list[Comparison]:
        # An adopted machine is never destroyed, and may serve other files, such as backups.
        is_node = bool(link.other.identity)

        def is_wanted(path: str) -> bool:
            is_changing = link.runs_drivers and link.usage.work.includes(path)
            return not is_changing and (is_node or bool(link.usage.find_owner(path)))

        return self.fetch(link, is_wanted)

    def _tidy(self, link: Link, *, is_follower: bool) -> None:
        for found in self._fetch_needed(link):
            if is_follower and link.other.identity and (entries := found.list_misleading()):
                self.disks.withdraw(link.other, found.path, entries)
            for host, own in ((link.other, found.at_other), (link.leader, found.at_leader)):
                if names := found.list_useless_spares(own):
                    self.disks.remove_spares(host, found.path, names)

    @contextmanager
    def _warning_of_failure(self, host: SshTarget) -> Iterator[None]:
        try:
            yield
        except OnebatonError as error:
            self.warn(f"the files on the disk of {host.name} are not in sync: {error.message}")

    def warn_of_missing(self, leader: SshTarget) -> None:
        with self._warning_of_failure(leader):
            if missing := self.find_missing(leader):
                work = self.disks.read_usage(leader).work
                missing = [owner for owner in missing if not work.includes(owner.path)]
            if missing:
                self.warn(
                    f"{leader.name} lacks the files of {name_some(missing, NAMED)}. If a former "
                    "leader has them, start its machine and run `onebaton recover` "
                    "(docs/local-files.md)"
                )

    def record_owners(self, host: SshTarget) -> Usage:
        """What its database places on a front-end's own disk, or on the way to or from one."""
        usage = Usage() if self.is_clone else self.disks.read_usage(host)
        paths = (*usage.owners, *(vm.path for vm in usage.moving))
        own = self.disks.find_own(host, sorted({*map(dirname, paths)}))
        owners = {path: owner for path, owner in usage.owners.items() if dirname(path) in own}
        if (*owners.values(),) != (self.notes.owners.load() or ()):
            self.notes.owners.save((*owners.values(),))
        return Usage(owners, moving=tuple(vm for vm in usage.moving if dirname(vm.path) in own))

    def find_missing(
        self, host: SshTarget, others: Iterable[Listing] = (), *, with_moving: bool = False
    ) -> list[Owner]:
        """The VMs and images of its database whose files neither it nor the others have.

        :param with_moving: also the VMs in transit, whose copies may be incomplete or outdated.
        """
        usage = self.record_owners(host)
        listings = (self.disks.list_files(host), *others) if usage.owners else ()
        present = {path for listing in listings for path, _ in listing.list_entries()}
        absent = usage.owners.keys() - present
        moving = {vm.path for vm in usage.moving if with_moving}
        if not absent and not moving:
            return []
        # A user may have resumed or deleted one meanwhile.
        still = self.disks.read_usage(host)
        candidates = (*still.owners.values(), *(still.moving if with_moving else ()))
        return [owner for owner in candidates if owner.path in absent or owner.path in moving]

    def copy_logs(self, source: SshTarget, target: SshTarget) -> bool:
        """Returns whether they were copied. No command fails for a log."""
        try:
            self.disks.copy_logs(source, target)
        except OnebatonError as error:
            self.warn(f"the logs of VMs on {source.name} were not copied: {error.message}")
            return False
        return True


def list_holders(world: World) -> list[SshTarget]:
    """The reachable machines with files on their own disk; the zone's servers come first."""
    kept = (machine_of(server, world.nodes) for server in world.kept_servers)
    facts = {member.host: member.facts for member in world.members}
    for host in (*(node.host for node in world.nodes), *kept):
        facts.setdefault(host, world.node_facts.get(host.name))
    return [host for host, seen in facts.items() if seen is not None and seen.local_datastores]


def make_unsettled_error(source: SshTarget, names: str) -> StepFailedError:
    return StepFailedError(
        f"files on {source.name} could not be copied unchanged: {names}",
        resolution="Wait until nothing writes to them, then run the same command again. The "
        "target's file system has to keep modification times in microseconds.",
    )
