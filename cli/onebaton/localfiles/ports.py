"""The front-ends' own disks. Every call can be retried after a crash."""

from collections.abc import Collection, Sequence
from typing import Protocol

from onebaton.localfiles.model import Entry, Listing, Transfer, Usage
from onebaton.model.node import SshTarget


class Disks(Protocol):
    def list_files(self, host: SshTarget, also: Collection[str] = (), token: str = "") -> Listing:
        """List the directories on its own disk, and add their entries to their history.

        :param also: further directories, which may be missing or on shared storage.
        :param token: is left in each that has entries, to recognise it from another machine.
        """

    def find_own(self, host: SshTarget, paths: Collection[str]) -> frozenset[str]:
        """Those of the directories that are on its own disk, or would be created there."""

    def read_usage(self, host: SshTarget) -> Usage:
        """Read its database."""

    def transfer(
        self,
        source: SshTarget,
        target: SshTarget,
        path: str,
        transfers: Sequence[Transfer],
        *,
        timeout_s: float,
    ) -> None:
        """Copy entries, each whole or not at all; one that changes meanwhile is left out.

        :raises RefusedError: if oneadmin cannot log in, or cannot write to the directory.
        """

    def add_history(self, host: SshTarget, path: str, versions: Sequence[Entry]) -> None: ...

    def withdraw(self, host: SshTarget, path: str, entries: Sequence[Entry]) -> None:
        """Turn unchanged entries into spares, and forget their history; never on the leader."""

    def retire(self, host: SshTarget, path: str, entries: Sequence[Entry]) -> None:
        """Turn unchanged entries into spares. From then on they count as deleted."""

    def remove_spares(self, host: SshTarget, path: str, names: Sequence[str]) -> None: ...

    def copy_logs(self, source: SshTarget, target: SshTarget) -> None:
        """Add the lines of the VMs' logs that the target lacks."""

    def release(self, host: SshTarget) -> None:
        """Allow the platform to remove the node's volumes, unless they get further files."""
