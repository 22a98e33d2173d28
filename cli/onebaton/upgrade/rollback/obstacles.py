"""Names what the old release cannot hold or run, with the remedy for each object. No I/O."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from onebaton.core.model.finding import Finding
from onebaton.core.series.downgrade.rows import Row, select
from onebaton.core.series.downgrade.step import Feature, NewDatabase, Setting
from onebaton.core.util.lists import grouped
from onebaton.machines.oned.api import DONE
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.exemptions import name_item, offer

#: Where the objects of each table name a driver, and its directory below ``remotes/``.
_DRIVERS = {
    "datastore_pool": {"TM_MAD": "tm", "DS_MAD": "datastore"},
    "network_pool": {"VN_MAD": "vnm", "AR_POOL/AR/IPAM_MAD": "ipam"},
    "host_pool": {"VM_MAD": "vmm"},
    "user_pool": {"AUTH_DRIVER": "auth"},
    "marketplace_pool": {"MARKET_MAD": "market"},
    "hook_pool": {"TEMPLATE/COMMAND": "hooks"},
}
DRIVER_DIRECTORIES = sorted({place for named in _DRIVERS.values() for place in named.values()})
_REMEDIES = {
    "datastore_pool": "Move its images and VMs to another datastore, and delete it.",
    "user_pool": "Give the user another driver (`oneuser chauth`), or delete the user.",
    "hook_pool": "Copy the script to the old servers, or delete the hook (`onehook delete`).",
}


@dataclass(frozen=True, slots=True)
class Obstacles:
    """``missing`` are the drivers and hooks that the old servers lack, below ``remotes/``."""

    chain: Chain
    missing: Collection[str]

    @property
    def markers(self) -> dict[str, list[str]]:
        """For each table that can have any, texts of which such a row contains one."""
        features = self.chain.features
        markers = grouped((t, m) for one in features for t in one.tables for m in one.markers)
        return markers | {table: [""] for table in _DRIVERS}

    def find(self, row: Row, database: NewDatabase, old: Row | None = None) -> Iterator[Finding]:
        """Find what keeps a row from being converted.

        ``old`` is the same row in the old database. Raises ValueError if a row is damaged.
        """
        item = name_item(row.table, row.id)
        return (offer(one, item) for one in self._find(row, database, old))

    def search(self, database: NewDatabase, tables: Collection[str]) -> Iterator[Finding]:
        """Find the objects that an older release of the same schema cannot run."""
        for table, markers in self.markers.items():
            rows = (row for m in markers if table in tables for row in database.search(table, m))
            for row in {row.id: row for row in rows}.values():
                item = name_item(table, row.id)
                yield from (replace(one, loss=item) for one in self._find(row, database, None))

    def _find(self, row: Row, database: NewDatabase, old: Row | None) -> Iterator[Finding]:
        if row.table == "vm_pool" and row.text("state") == str(DONE):
            return
        for feature in self.chain.features:
            if row.table not in feature.tables or not _is_used(feature, row, database):
                continue
            if not (feature.is_ignored and old is not None and _is_used(feature, old, database)):
                yield self.describe(str(row), feature)
        for path, directory in _DRIVERS.get(row.table, {}).items():
            named = {f"{directory}/{element.text}" for element in row.xml.iterfind(path)}
            for driver in sorted(named.intersection(self.missing)):
                yield Finding(
                    "missing-driver",
                    f"{row} uses {driver}",
                    "the older release's servers do not have it in /var/lib/one/remotes",
                    _REMEDIES.get(row.table, "Give it another driver, or delete it."),
                    subjects=(str(row),),
                )

    def describe(self, subject: str, feature: Feature | Setting) -> Finding:
        evidence = f"that needs {feature.since}, and the zone would run {self.chain.old_version}"
        what = f"{subject} {feature.what}"
        return Finding(feature.id, what, evidence, feature.remedy, subjects=(subject,))


def _is_used(feature: Feature, row: Row, database: NewDatabase) -> bool:
    found = select(row.xml, feature.xpath)
    if feature.referred is None:
        return bool(found)
    table, xpath = feature.referred
    others = (database.read(table, int(element.text or "")) for element in found)
    return any(other is not None and select(other.xml, xpath) for other in others)
