"""A federation: zones that share users, groups and some other tables, which the master writes."""

from dataclasses import dataclass

#: ``db_versioning`` is left out: it has the release of each zone's own ``oned``.
SHARED_TABLES = (
    *("acl", "group_pool", "marketplace_pool", "marketplaceapp_pool"),
    *("user_pool", "vdc_pool", "zone_pool"),
)
#: The migrator to 7.0 rewrites rows of these. It does so on the master only.
MIGRATED_ON_MASTER = ("group_pool", "user_pool")
#: The first zone is the master: a standalone zone has this id.
MASTER_ID = 0
#: The last federated record of a log that has none.
NO_RECORD = -1

#: Table and id of a shared row.
RowKey = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Peer:
    """A zone as the federation lists it. The master calls ``grpc`` if it can, else ``endpoint``."""

    id: int
    name: str
    endpoint: str
    grpc: str = ""

    @property
    def item(self) -> str:
        """Its name for ``--accept-loss``."""
        return f"zone:{self.name}"


@dataclass(frozen=True, slots=True)
class FederatedZone:
    """One zone of a federation, as observed once.

    :param role: ``master`` or ``slave``; ``None`` if it does not answer.
    :param lag: the master's records that it has not applied; ``None`` if unknown.
    :param master: its ``MASTER_ONED``.
    """

    id: int
    name: str
    endpoint: str
    role: str | None = None
    version: str | None = None
    lag: int | None = None
    master: str = ""
    problem: str | None = None

    @property
    def peer(self) -> Peer:
        return Peer(self.id, self.name, self.endpoint)

    def __str__(self) -> str:
        if self.role is None:
            return f"{self.name} (no answer)"
        lag = "unknown" if self.lag is None else self.lag
        return f"{self.name} ({self.role}, {self.version}, lag {lag})"


@dataclass(frozen=True, slots=True)
class FederatedRecord:
    """``index`` is its place in the master's log; ``sqlcmd`` is packed, as logs store it."""

    index: int
    sqlcmd: str


def warn_of_repeated_deletion(role: str) -> str:
    """What has to follow a remedy with ``onezone server-del`` in a zone of this role."""
    warning = " If that was tried before, restart the leader first: each try lowers its quorum."
    return warning if role == "slave" else ""
