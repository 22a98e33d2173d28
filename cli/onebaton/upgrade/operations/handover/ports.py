"""The drivers of the present leader, and of former ones. Every call can be retried."""

from collections.abc import Collection, Sequence
from typing import Protocol

from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member
from onebaton.upgrade.operations.handover.model import (
    Examination,
    Parcel,
    Spool,
    Stamp,
    Stamps,
    Subject,
)


class Drivers(Protocol):
    # Before the leader changes

    def examine(self, host: SshTarget) -> Examination: ...

    def keep(self, host: SshTarget, spool: str) -> None:
        """Start a spooler, so that the drivers go on if the host's ``oned`` is stopped soon.

        Their results are spooled then. Until :meth:`cancel`, the machine refuses a leader change if
        the spooler has ended.
        """

    def require_kept(self, host: SshTarget) -> None:
        """Raise RefusedError unless the spooler answers. :meth:`hold` checks that too."""

    def hold(self, host: SshTarget) -> None:
        """Stop passing results to ``oned``, so that it completes no further operation."""

    def cancel(self, host: SshTarget) -> None:
        """Undo :meth:`keep` and :meth:`hold`, unless ``oned`` is being stopped."""

    # On a former leader

    def read(self, host: SshTarget, spool: str) -> Spool: ...

    def list_running(self, host: SshTarget) -> Sequence[str]:
        """The spools whose drivers have not finished."""

    def remove(self, host: SshTarget, spool: str) -> None: ...

    # On the leader

    def read_stamps(self, leader: Member) -> Stamps: ...

    def read_tenure(
        self, leader: Member, stamps: Collection[Stamp]
    ) -> tuple[Collection[str], Collection[Subject]]:
        """Read this leader's marks, and the objects that have left their state under it."""

    def deliver(self, leader: Member, parcels: Sequence[Parcel]) -> None:
        """Give the results to the leader; its ``oned`` stores them a moment later."""
