"""Lists the files of all machines, between two readings of the leader's database."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from posixpath import dirname
from secrets import token_hex
from typing import Self

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.node import SshTarget, machine_of
from onebaton.core.model.world import World
from onebaton.zone.localfiles.model import Listing
from onebaton.zone.localfiles.ports import Disks
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.usage import Usage


@dataclass(frozen=True)
class Machines:
    """The leader, and all machines that may have the zone's files.

    :param kept: the machines whose copies stay visible.
    :param down: the machines that are known not to answer.
    """

    leader: SshTarget
    hosts: tuple[SshTarget, ...]
    kept: frozenset[SshTarget] = frozenset()
    down: frozenset[SshTarget] = frozenset()

    @classmethod
    def of(cls, world: World, leader: SshTarget) -> Self:
        facts = {member.host: member.facts for member in world.members}
        old = [machine_of(server, world.nodes) for server in world.kept_servers]
        kept = frozenset(old).difference(facts)
        for host in (*old, *(node.host for node in world.nodes)):
            seen = world.node_facts.get(host.name)
            # A stand-by's firewall can make a listing hang, and it has only copies.
            if seen is None or seen.premigrated is None:
                facts.setdefault(host, seen)
        down = frozenset(host for host, seen in facts.items() if seen is None and host != leader)
        return cls(leader, (*facts,), kept, down)


@dataclass
class Surveyor:
    disks: Disks
    #: Without files, the history records are not read: there may be millions.
    has_seen_files: bool = False

    def survey(self, machines: Machines) -> Survey:
        """List the files of all machines, and read the leader's database before and after.

        A failed listing is recorded in the result. A failure to read the database is raised.
        """
        leader = machines.leader
        before = self._read_usage(leader)
        answers = self._list(machines, before.places)
        listings = {host: one for host, one in answers.items() if isinstance(one, Listing)}
        if not self.has_seen_files and any(any(one.list_copies()) for one in listings.values()):
            self.has_seen_files = True
            return self.survey(machines)
        usage = self._read_usage(leader)
        return Survey(
            leader,
            listings,
            usage,
            unread={host: why for host, why in answers.items() if isinstance(why, OnebatonError)},
            kept=machines.kept,
            own=self.find_own(leader, usage),
            changed=_find_changed(before, usage, listings.values()),
        )

    def find_own(self, host: SshTarget, usage: Usage) -> frozenset[str]:
        return self.disks.find_own(host, sorted({*map(dirname, (*usage.owners, *usage.moving))}))

    def _read_usage(self, host: SshTarget) -> Usage:
        usage = self.disks.read_usage(host)
        return replace(usage, moves=self.disks.read_moves(host)) if self.has_seen_files else usage

    def _list(
        self, machines: Machines, places: Collection[str]
    ) -> Mapping[SshTarget, Listing | OnebatonError]:
        disks, leader = self.disks, machines.leader
        others = [host for host in machines.hosts if host != leader and host not in machines.down]
        tokens = {host: token_hex(8) for host in others}
        answers = on_each(others, lambda h: disks.list_files(h, places=places, token=tokens[h]))
        listings = [one for one in answers.values() if isinstance(one, Listing)]
        also = sorted({copy.directory for one in listings for copy in one.list_copies()})
        answers |= on_each([leader], lambda host: disks.list_files(host, also=also))
        if isinstance(ours := answers[leader], Listing):
            for listing in listings:
                answers[listing.host] = without_mounted(listing, ours, tokens[listing.host])
        return answers | {host: UnavailableError("it does not answer") for host in machines.down}


def without_mounted(listing: Listing, other: Listing, token: str) -> Listing:
    """Leave out the directories that the other machine mounts: it has found the token there."""
    own = {path: one for path, one in listing.directories.items() if other.at(path).token != token}
    return replace(listing, directories=own)


def _find_changed(before: Usage, after: Usage, listings: Iterable[Listing]) -> frozenset[str]:
    listed = (copy.path for listing in listings for copy in listing.list_copies())
    return frozenset(
        path
        for path in {*before.owners, *listed, *after.owners}
        if before.is_needed(path) != after.is_needed(path)
        or before.find_move(path) != after.find_move(path)
        or before.work.includes(path)
    )
