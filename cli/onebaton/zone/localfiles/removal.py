"""The guard below all commands: the platform asks it before it destroys or re-creates a node."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from posixpath import dirname

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import Node, NodeState, SshTarget
from onebaton.core.ports import FrontEndConfiguration
from onebaton.core.util.lists import name_some
from onebaton.zone.localfiles.model import NAMED, Copy, Listing, SetAside
from onebaton.zone.localfiles.mover import Mover
from onebaton.zone.localfiles.problems import explain_unlisted
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.surveying import Machines
from onebaton.zone.localfiles.transfers import bring
from onebaton.zone.localfiles.usage import Usage

#: The paths that were added or changed on some nodes, and why a node's are unknown, by its name.
Added = tuple[Collection[str], Mapping[str, str]]


@dataclass
class RemovalGuard:
    """Moves what only the nodes to be destroyed have to the leader, or refuses their removal.

    :param find_servers: returns the leader's machine, if one answers, and those of all servers.
    :param list_kept: returns the machines of the old generation.
    :param list_added: lists the paths that were added or changed outside of OpenNebula's
        directories.
    :param is_vanished_safe: whether the platform keeps the disks that a vanished node has left.

    :ivar gives_up_all: the operator has confirmed that the whole zone is destroyed.
    """

    mover: Mover
    configuration: Callable[[], FrontEndConfiguration]
    find_servers: Callable[[], tuple[SshTarget | None, Sequence[SshTarget]]]
    list_kept: Callable[[], Sequence[SshTarget]]
    list_added: Callable[[Sequence[SshTarget]], Added]
    is_vanished_safe: bool
    gives_up_all: bool = False

    def clear(self, nodes: Sequence[Node]) -> None:
        """Save the nodes' edits, logs, disks and images; raise unless they may be destroyed.

        Nothing is saved or checked for a clone, or if the whole zone is destroyed.
        """
        mover, doomed = self.mover, [node.host for node in nodes]
        running = [node.host for node in nodes if node.state is NodeState.RUNNING]
        if self.gives_up_all or mover.is_clone:
            on_each(running, mover.disks.release)
            return
        names = [host.name for host in doomed]
        mover.reporter.progress(f"looking for disks, images and edits on {', '.join(names)}")
        leader, servers = self.find_servers()
        survivors = sorted((h for h in servers if h not in doomed), key=lambda h: h != leader)
        leader = leader if leader in survivors else None
        listings = self._list(running, leader)
        if listings:
            self._save_edits([*listings], survivors)
        logged = [host for host in listings if leader and mover.copy_logs(host, leader)]
        # The files come last: a hypervisor may still be sending a VM to a former leader.
        listings = self._list([*listings], leader)
        if len(listings) < len(doomed) or any(map(_has_had_files, listings.values())):
            survey = self._save_files(nodes, listings, leader, survivors)
            logged = [host for host in logged if host in survey.listings]
        if leader is not None:
            mover.require_outside_files(listings, leader, leader)
        mover.notes.save_set_aside(mover.notes.load_set_aside(except_on=names))
        # A failed release is harmless: the platform then keeps the node's volumes.
        on_each(logged, mover.disks.release)

    def _list(
        self, hosts: Sequence[SshTarget], leader: SshTarget | None
    ) -> dict[SshTarget, Listing]:
        """List the files of the hosts that answer.

        A host that answers but cannot be listed is refused, unless its files were given up.
        """
        disks = self.mover.disks
        places = {dirname(owner.path) for owner in self.mover.notes.load_owners()}
        if leader is not None and hosts:
            places |= disks.read_usage(leader, names=()).places
        answers = on_each(hosts, lambda host: disks.list_files(host, places=sorted(places)))
        for host, answer in answers.items():
            if not isinstance(answer, Listing | UnavailableError):
                self._require_given_up(host, answer)
        return {host: found for host, found in answers.items() if isinstance(found, Listing)}

    def _require_given_up(self, host: SshTarget, cause: OnebatonError) -> None:
        if not self.mover.accepts(f"files:{host.name}"):
            raise explain_unlisted(host, cause) from cause
        self.mover.warn(f"{host.name} was not checked for disks and edits: {cause.message}")

    def _save_edits(self, hosts: Sequence[SshTarget], keepers: Sequence[SshTarget]) -> None:
        added, unread = self.list_added(hosts)
        for host in hosts:
            if host.name in unread:
                self._require_given_up(host, OnebatonError(unread[host.name]))
        accepted = self.mover.accepted
        for text in self.configuration().save_edits(hosts, keepers, added=added, accepted=accepted):
            self.mover.warn(text)

    def _save_files(
        self,
        nodes: Sequence[Node],
        listings: Mapping[SshTarget, Listing],
        leader: SshTarget | None,
        survivors: Sequence[SshTarget],
    ) -> Survey:
        """Move the nodes' only copies to the leader, and refuse if any is left.

        :returns: the survey that shows that the nodes have no only copy left.
        """
        doomed = [node.host for node in nodes]
        kept = [host for host in self.list_kept() if host not in (*survivors, *doomed)]
        hosts, down = (*survivors, *kept, *doomed), frozenset(doomed).difference(listings)
        if leader is None:
            cause: OnebatonError = RefusedError("no other server leads")
            survey = self._survey_without_leader(hosts, down, survivors, listings)
        else:
            survey, cause = self._move(Machines(leader, hosts, frozenset(kept), down), doomed)
        for host in listings.keys() & survey.unread.keys():
            self._require_given_up(host, survey.unread[host])
        if left := [survey.describe(copy) for copy in self._list_only_copies(survey, doomed)]:
            raise _explain_unmoved(left, cause) from cause
        self._account_for([node for node in nodes if node.host not in survey.listings], survey)
        return survey

    def _move(
        self, machines: Machines, doomed: Sequence[SshTarget]
    ) -> tuple[Survey, OnebatonError]:
        """Copy to the leader the versions that only the ``doomed`` machines have.

        :returns: the last survey, and the error to report if such versions are still left.
        """
        mover = self.mover
        cause: OnebatonError = RefusedError("they have changed during their copy")
        survey = mover.settle(machines)
        if copies := self._list_only_copies(survey, doomed):
            try:
                bring(mover.disks, copies, survey.listings[machines.leader])
            except OnebatonError as error:
                cause = error
            survey = mover.settle(machines)
        return survey, cause

    def _survey_without_leader(
        self,
        hosts: tuple[SshTarget, ...],
        down: frozenset[SshTarget],
        survivors: Sequence[SshTarget],
        listings: Mapping[SshTarget, Listing],
    ) -> Survey:
        """Survey the files with the database of any surviving server.

        If no database can be read, everything that the state lists counts as missing.
        """
        for host in survivors:
            with suppress(OnebatonError):
                survey = self.mover.surveyor.survey(Machines(host, hosts, down=down))
                return replace(survey, leader=None)
        owners = {owner.path: owner for owner in self.mover.notes.load_owners()}
        return Survey(None, listings, Usage(owners), own=frozenset(map(dirname, owners)))

    def _list_only_copies(self, survey: Survey, doomed: Collection[SshTarget]) -> list[Copy]:
        """One copy of each version that has to be kept, and that no other machine has."""
        surviving = {
            (c.path, c.entry.version) for c in survey.list_unused() if c.host not in doomed
        }
        only = {}
        for copy in filter(survey.must_keep, survey.list_unused()):
            key = copy.path, copy.entry.version
            if key not in surviving and not self._accepts(survey.describe(copy)):
                only[key] = copy
        return [*only.values()]

    def _accepts(self, version: SetAside) -> bool:
        return self.mover.accepts(version.id) or self.mover.accepts(version.id.rpartition("@")[0])

    def _account_for(self, unread: Sequence[Node], survey: Survey) -> None:
        """Refuse if the unread nodes may have an only copy whose loss was not accepted.

        Whatever the database or the state lists, and no other machine has, may be on these nodes.
        """
        names = [node.spec.name for node in unread]
        if not names:
            return
        owners = [owner for path, owner in survey.missing.items() if not survey.list_current(path)]
        owners += survey.list_uncertain()
        seen = {survey.describe(c).id for c in (*survey.list_unused(), *survey.in_use.values())}
        noted = self.mover.notes.load_set_aside()
        versions = [one for one in noted if one.machine in names and one.id not in seen]
        refused = {one.id: str(one) for one in owners if not self.mover.accepts(one.id)}
        refused |= {one.id: one.id for one in versions if not self._accepts(one)}
        # A lost zone is restored without a decision if that destroys nothing.
        has_vanished = all(node.state is NodeState.VANISHED for node in unread)
        if refused and not (survey.leader is None and has_vanished and self.is_vanished_safe):
            raise RefusedError(
                f"{', '.join(names)} cannot be read, and may have the only copy of "
                f"{name_some([*refused.values()], NAMED)}",
                details=[*(f"{one}: {one.path}" for one in owners), *map(str, versions)],
                resolution="If OpenNebula is transferring them, wait. Otherwise start the machine, "
                "or save them from its disk (docs/recovery.md). To destroy it all the same, "
                f"add: {offer_losses(refused)}",
                losses=[*refused],
            )
        if lost := [*owners, *(one.id for one in versions)]:
            self.mover.warn(
                f"the last version of {name_some(lost)} may have been on {', '.join(names)}. A "
                "podman host keeps the files in the node's volume (docs/recovery.md)"
            )


def _has_had_files(listing: Listing) -> bool:
    return any(one.entries or one.hidden or one.superseded for one in listing.directories.values())


def _explain_unmoved(versions: Sequence[SetAside], cause: OnebatonError) -> RefusedError:
    losses = [one.id.rpartition("@")[0] for one in versions]
    owners = name_some([*dict.fromkeys(one.owner for one in versions)], NAMED)
    return RefusedError(
        f"{versions[0].machine} is not destroyed: it may have the only copy of {owners}",
        details=[f"the files were not moved: {cause.message}", *cause.details, *map(str, versions)],
        resolution=f"{cause.resolution or 'Check `onebaton status`.'} To discard the files: "
        f"{offer_losses(losses)}",
        losses=losses,
    )
