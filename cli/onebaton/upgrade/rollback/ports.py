"""What a rollback needs of the databases of both generations."""

from collections.abc import Collection, Sequence
from contextlib import AbstractContextManager
from typing import Protocol

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.step import Setting
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.model import Difference, Sides


class Conversion(Protocol):
    """A copy of the old database on each old server, which gets the writes since the cut.

    :raises BlockedError: if a row cannot be converted, or a proof fails.
    """

    def prepare(self) -> Sequence[str]:
        """Create, fill and prove the copies; returns the declared differences, a sentence each."""

    def list_inherited_errors(self) -> Sequence[str]:
        """What ``fsck`` has found in :meth:`prepare`, both in the copy and in the new database."""

    def list_exempted(self) -> Sequence[Finding]:
        """A warning for each named object that has had an obstacle so far."""

    def follow(self, source: SshTarget, *, timeout_s: float) -> None:
        """Convert what was written meanwhile."""

    def activate(self) -> None:
        """Exchange each server's database for its copy, which :meth:`follow` keeps writing to."""

    def copy_secrets(self, source: SshTarget) -> None:
        """Give the activated servers the source's secrets, if they have changed."""

    def has_new_settings(self) -> bool:
        """Whether what ``oned`` reads only at its start was converted after :meth:`activate`."""


class Comparison(Protocol):
    """The old database against the new one, whose writes are to be discarded."""

    def follow(self, source: SshTarget) -> Sequence[Difference]:
        """List all objects that differ now. Read-only; a later call reads only the changes."""

    def align(self) -> None:
        """Make the old databases equal: all acknowledged records applied, and no others logged."""

    def protect(self, *, is_complete: bool) -> Sequence[str]:
        """Raise the old databases' counters, and lock or hold what is in use.

        :param is_complete: whether the last :meth:`follow` has seen every write. If not, ids are
            skipped, and the hypervisors are asked.
        :returns: a sentence for each change.
        """


class Reversal(Protocol):
    def find_obstacles(self, sides: Sides, *, is_thorough: bool = False) -> Sequence[Finding]:
        """What the old release cannot hold or run. Read-only.

        :param is_thorough: convert every changed row in memory, instead of searching for features.
        """

    def find_unsupported(
        self, server: SshTarget, chain: Chain, missing: Collection[str], settings: Sequence[Setting]
    ) -> Sequence[Finding]:
        """What a server uses, and an older release of its schema lacks. Read-only.

        :param missing: the drivers and hooks that it lacks, below ``remotes/``.
        """

    def convert(
        self, sides: Sides, named: Collection[str] = ()
    ) -> AbstractContextManager[Conversion]:
        """Open a conversion; copies that were not activated are removed after the block.

        :param named: the values of ``--accept-loss``. The obstacles of these objects do not block.
        """

    def can_hold(self, old: SshTarget) -> bool:
        """Whether this machine has the firewall that a held server needs."""

    def put_back(self, old: SshTarget, record: CutoverRecord) -> None:
        """Undo :meth:`Conversion.activate` of this cut-over, if it was done; remove the copy."""

    def compare(self, sides: Sides) -> AbstractContextManager[Comparison]: ...

    def find_misplaced(self, old: SshTarget) -> Sequence[str]:
        """Describe the VMs that do not run where this server's database expects them."""

    def remove_new_rules(self, old: SshTarget) -> Sequence[str]:
        """Remove the VMs' firewall rules that the old drivers cannot remove.

        :returns: the hosts on which that failed.
        """
