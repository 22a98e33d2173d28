"""What the parts of a rollback tell each other."""

from dataclasses import dataclass

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.node import SshTarget


@dataclass(frozen=True, slots=True)
class Sides:
    """The machines between which a rollback transfers or compares rows.

    :param old: the reachable old servers, the leader first.
    :param new: the new nodes with a readable database, the one with the newest log first.
    :param new_schema: the schema of the new nodes' databases.
    """

    record: CutoverRecord
    old: tuple[SshTarget, ...]
    new: tuple[SshTarget, ...]
    new_schema: str

    @property
    def prover(self) -> SshTarget:
        """The new node that runs the migrator: a follower, if there is one."""
        return self.new[-1]

    @property
    def has_log(self) -> bool:
        """Whether the old servers run with Raft."""
        return not self.record.zone.servers[0].is_solo


@dataclass(frozen=True, slots=True)
class Difference:
    """An object that was ``created``, ``changed`` or ``deleted`` since the cut.

    :param detail: its disks, leases, snapshots and place, as far as they differ.
    :param is_dangerous: the old database is wrong about hypervisors, datastores or addresses.
    """

    kind: str
    subject: str
    change: str
    detail: str = ""
    is_dangerous: bool = False
