"""The guard below all commands: the platform asks it before it destroys or re-creates a node."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from onebaton.concurrency.parallel import on_each
from onebaton.config.inventory import is_accepted
from onebaton.errors import OnebatonError, RefusedError
from onebaton.localfiles.model import Listing, Owner, Usage
from onebaton.localfiles.mover import Mover
from onebaton.model.losses import offer_losses
from onebaton.model.node import Node, NodeState, SshTarget
from onebaton.ports import FrontEndConfiguration
from onebaton.util.lists import name_some


@dataclass
class RemovalGuard:
    """Moves what only these nodes have to the leader, or refuses.

    :param find_servers: returns the leader's machine, if one answers, and those of all servers.
    :param list_added: returns the paths outside of OpenNebula's directories that were added or
        changed on these nodes.
    :param accepted: VMs, images and paths that the operator gives up.
    :param is_vanished_safe: the platform deletes no disk that a vanished node has left.
    :ivar gives_up_all: the operator has confirmed that the whole zone is destroyed.
    """

    mover: Mover
    configuration: Callable[[], FrontEndConfiguration]
    find_servers: Callable[[], tuple[SshTarget | None, Sequence[SshTarget]]]
    list_added: Callable[[Sequence[SshTarget]], Collection[str]]
    accepted: Collection[str]
    is_vanished_safe: bool
    gives_up_all: bool = False

    def clear(self, nodes: Sequence[Node]) -> None:
        """Return only if the nodes may be destroyed."""
        disks = self.mover.disks
        running = [node.host for node in nodes if node.state is NodeState.RUNNING]
        if self.gives_up_all or self.mover.is_clone:
            on_each(running, disks.release)
            return
        names = ", ".join(node.spec.name for node in nodes)
        self.mover.reporter.progress(f"looking for disks, images and edits on {names}")
        leader, servers = self.find_servers()
        survivors = [host for host in servers if host not in {node.host for node in nodes}]
        survivors.sort(key=lambda host: host != leader)
        leader = leader if leader in survivors else None
        listings = self._list_reachable(running)
        if listings:
            self._save_edits([*listings], survivors)
        logged = [host for host in listings if leader and self.mover.copy_logs(host, leader)]
        # The files come last: a hypervisor may still be sending a VM to a former leader.
        for host, listing in listings.items():
            self._move_files(host, listing, leader)
        unread = [node for node in nodes if node.host not in listings]
        spares = {host: [*listing.list_spares()] for host, listing in listings.items()}
        if unread or any(spares.values()):
            missing = self._find_missing(survivors, with_moving=bool(unread))
            self._keep_last_spares(spares, missing)
            self._account_for(unread, missing)
        # If this fails, the platform only keeps more.
        on_each(logged, disks.release)

    def _list_reachable(self, hosts: Sequence[SshTarget]) -> dict[SshTarget, Listing]:
        answers = on_each(hosts, self.mover.disks.list_files)
        return {host: found for host, found in answers.items() if isinstance(found, Listing)}

    def _move_files(self, host: SshTarget, listing: Listing, leader: SshTarget | None) -> None:
        paths = [path for path, _ in listing.list_entries()]
        if leader is None:
            usage = Usage({owner.path: owner for owner in self.mover.notes.owners.load() or ()})
            self._require_accepted(host, usage, paths, RefusedError("no other server leads"))
            return
        link = self.mover.link(leader, host)
        try:
            self.mover.fetch(link, lambda path: not self._is_loss_accepted(link.usage, path))
        except OnebatonError as error:
            self._require_accepted(host, link.usage, link.pending or paths, error)

    def _require_accepted(
        self, host: SshTarget, usage: Usage, paths: Sequence[str], cause: OnebatonError
    ) -> None:
        if lost := [path for path in paths if not self._is_loss_accepted(usage, path)]:
            names = name_some([*dict.fromkeys(map(usage.describe, lost))])
            losses = [_name_loss(usage, path) for path in lost]
            raise RefusedError(
                f"{host.name} is not destroyed: it may have the only copy of {names}",
                details=[f"the files were not moved: {cause.message}", *cause.details],
                resolution=f"{cause.resolution or 'Check `onebaton status`.'} To discard the "
                f"files: {offer_losses(losses)}",
                losses=losses,
            ) from cause

    def _is_loss_accepted(self, usage: Usage, path: str) -> bool:
        return is_accepted(_name_loss(usage, path), self.accepted)

    def _keep_last_spares(
        self, spares: Mapping[SshTarget, Sequence[str]], missing: Sequence[Owner]
    ) -> None:
        usage = Usage({owner.path: owner for owner in missing})
        cause = RefusedError(
            "no server has them in a datastore, and this node has a spare copy",
            resolution="Restore the spare (docs/local-files.md).",
        )
        for host, paths in spares.items():
            self._require_accepted(host, usage, [*filter(usage.find_owner, paths)], cause)

    def _account_for(self, unread: Sequence[Node], missing: Sequence[Owner]) -> None:
        """What the database lists, and no other server has, may be on these machines."""
        if not unread:
            return
        existing = [
            node.spec.name
            for node in unread
            if node.state is not NodeState.VANISHED or not self.is_vanished_safe
        ]
        refused = [one for one in missing if not is_accepted(one.id, self.accepted)]
        if existing and refused:
            raise RefusedError(
                f"{', '.join(existing)} cannot be read, and may have the only copy of "
                f"{name_some(refused)}",
                details=[f"{owner}: {owner.path}" for owner in refused],
                resolution="If OpenNebula is transferring them, wait. Otherwise start the machine, "
                "or save them from its disk (docs/local-files.md). To destroy it all the same, "
                "add: " + offer_losses([owner.id for owner in refused]),
                losses=[owner.id for owner in refused],
            )
        if missing:
            self.mover.warn(
                f"the only copy of {name_some(missing)} may have been on "
                f"{', '.join(node.spec.name for node in unread)}. A podman host keeps the files in "
                "the node's volume (docs/local-files.md)"
            )

    def _find_missing(
        self, survivors: Sequence[SshTarget], *, with_moving: bool
    ) -> Sequence[Owner]:
        listings = self._list_reachable(survivors)
        for host in listings:
            with suppress(OnebatonError):
                return self.mover.find_missing(host, listings.values(), with_moving=with_moving)
        present = {path for listing in listings.values() for path, _ in listing.list_entries()}
        stored = self.mover.notes.owners.load() or ()
        missing = [owner for owner in stored if owner.path not in present]
        # A database may be readable although its machine's files cannot be listed.
        for host in survivors if with_moving else ():
            with suppress(OnebatonError):
                return [*dict.fromkeys((*missing, *self.mover.record_owners(host).moving))]
        return missing

    def _save_edits(self, hosts: Sequence[SshTarget], keepers: Sequence[SshTarget]) -> None:
        saved = self.configuration().save_edits(
            hosts, keepers, added=self.list_added(hosts), accepted=self.accepted
        )
        for text in saved:
            self.mover.warn(text)


def _name_loss(usage: Usage, path: str) -> str:
    """The value of ``--accept-loss`` for an entry."""
    owner = usage.find_owner(path)
    return owner.id if owner is not None else path
