"""The front-ends' own disks. Every call can be retried after a crash.

A call that changes entries leaves out each one that no longer has the given version.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Protocol

from onebaton.core.model.node import SshTarget
from onebaton.zone.localfiles.model import Copy, Listing, Owner, Superseded
from onebaton.zone.localfiles.usage import Move, Usage


class Disks(Protocol):
    def list_files(
        self,
        host: SshTarget,
        *,
        also: Collection[str] = (),
        places: Collection[str] = (),
        names: Collection[str] | None = None,
        token: str = "",
    ) -> Listing:
        """List the directories on the host's own disk, and record which versions are in use.

        :param also: further directories, which may be missing or on shared storage.
        :param places: where the zone keeps files, in case the machine has no database to ask.
        :param names: list only these entries.
        :param token: is left in each directory that has entries, so that the directory can be
            recognised from another machine.
        """

    def read_stamps(self, host: SshTarget, also: Collection[str] = ()) -> Mapping[str, str]:
        """Return a stamp for each name: a text that changes when a driver changes the entry.

        Only visible entries have a stamp. This call is quick.
        """

    def find_own(self, host: SshTarget, paths: Collection[str]) -> frozenset[str]:
        """Return the directories that are on the host's own disk, or would be created there."""

    def find_outside(self, host: SshTarget, images: Mapping[Owner, str]) -> dict[Owner, str]:
        """Return the file of each image of ``Usage.sources`` that leads out of its datastore."""

    def read_times(self, host: SshTarget, files: Collection[str]) -> dict[str, float]:
        """Return the modification time of each existing file; infinite on shared storage."""

    def read_usage(self, host: SshTarget, names: Collection[str] | None = None) -> Usage:
        """Read the host's database; with ``names``, only the VMs that have these entries."""

    def read_moves(self, host: SshTarget) -> Mapping[str, Move]:
        """Read ``Usage.moves`` from the history records in the host's database."""

    def send(self, copies: Sequence[Copy], target: SshTarget, *, timeout_s: float) -> list[Copy]:
        """Send each copy to the target, whole or not at all.

        :returns: the target's new copies, which are hidden.
        :raises RefusedError: if space is short, or oneadmin cannot log in or write.
        """

    def hide(self, copies: Sequence[Copy], *, is_follower: bool = False) -> list[Copy]:
        """Hide these copies from OpenNebula, and return them at their new place.

        :param is_follower: if set, nothing is hidden on a machine that has the virtual IP.
        """

    def put_in_use(self, copies: Sequence[Copy]) -> list[Copy]:
        """Make each copy visible unless its name is taken, and record its time ``written``."""

    def remove(self, copies: Sequence[Copy]) -> list[Copy]:
        """Delete hidden copies. No other call destroys a version."""

    def add_superseded(self, host: SshTarget, path: str, versions: Superseded) -> None: ...

    def hide_after_failover(self, host: SshTarget) -> None:
        """Have a node hide its entries when another server has taken over without onebaton."""

    def copy_logs(self, source: SshTarget, target: SshTarget) -> None:
        """Add the lines of the VMs' logs that the target lacks."""

    def release(self, host: SshTarget) -> None:
        """Allow the platform to remove the node's volumes, unless they get further files."""
