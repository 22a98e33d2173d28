"""Conditions on the other zones of a federation, before this one changes its leader."""

from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from onebaton.core.model.federation import (
    MASTER_ID,
    MIGRATED_ON_MASTER,
    SHARED_TABLES,
    FederatedZone,
)
from onebaton.core.model.finding import Finding
from onebaton.core.series.catalogue import is_older_series
from onebaton.core.views import RehearsalView
from onebaton.upgrade.rollout.situation import Situation
from onebaton.zone.federation import findings

Zones = Sequence[FederatedZone]


def check_zones(situation: Situation, zones: Zones) -> Iterator[Finding]:
    own_id, accepted = situation.world.zone.id, situation.desired.cut.accepted
    is_master = situation.desired.role == "master"
    # A slave depends on no other slave.
    others = [z for z in zones if z.id != own_id and (is_master or z.id == MASTER_ID)]
    for zone in (*(z for z in zones if z.id == own_id), *others):
        if zone.problem and zone.peer.name not in accepted.zones:
            explain = findings.out_of_sync if zone.role else findings.unreachable
            yield explain(zone.peer, zone.problem)
    if situation.world.is_solo_without_vip:
        return  # the rollout stops after adding the virtual IP, so that the zones can move there
    if is_master:
        yield from _slaves_first(situation, others)
        yield from _ids_apart(situation, others)
        endpoints = {f"MASTER_ONED of zone {zone.name}": zone.master for zone in others}
    else:
        endpoints = {f"ENDPOINT of zone {z.name}": z.endpoint for z in zones if z.id == own_id}
    yield from _lasting_endpoints(situation, endpoints)


def _slaves_first(situation: Situation, slaves: Zones) -> Iterator[Finding]:
    """A slave can be rolled back, and the master's cut-over converts labels for all zones."""
    version = situation.desired.image.version
    for zone in slaves if situation.changes_schema else ():
        if is_older_series(zone.version or "", version):
            yield Finding(
                "not-its-turn",
                f"upgrade zone {zone.name} first: the master is cut over last",
                f"{zone.name} runs {zone.version}",
                f"Upgrade it to {version} first, with its own cluster.yaml.",
            )


def _ids_apart(situation: Situation, slaves: Zones) -> Iterator[Finding]:
    ids = [server.id for server in situation.world.zone.servers]
    if ids and not situation.swaps:
        ids = [*range(max(ids) + 1, max(ids) + 1 + len(situation.waiting))]
    for zone in slaves:
        if zone.id in ids:
            yield Finding(
                "server-id-of-zone",
                f"a new server would get the id of zone {zone.name}",
                f"as leader, server {zone.id} sends nothing to zone {zone.id}",
                "Roll with rollout.strategy: swap, which keeps the ids.",
            )


def _lasting_endpoints(situation: Situation, endpoints: dict[str, str]) -> Iterator[Finding]:
    servers = {server.address: server.name for server in situation.world.zone.servers}
    for setting, endpoint in endpoints.items():
        if name := servers.get(urlsplit(endpoint).hostname or ""):
            yield Finding(
                "endpoint-of-server",
                f"{setting} is the address of {name}, which is replaced",
                endpoint,
                "Change it to the virtual IP (docs/federation.md).",
            )


def refuse_shared_changes(found: RehearsalView, role: str) -> Iterator[Finding]:
    """Zones of two releases run the same SQL on these tables, so a migration must leave them."""
    for table in found.tables if role != "standalone" else ():
        is_sent = role == "master" and table.name in MIGRATED_ON_MASTER
        allowed = ("left alone", "changed") if is_sent else ("left alone",)
        if table.name in SHARED_TABLES and table.change not in allowed:
            yield Finding(
                "shared-table-migrated",
                f"the migration changes {table.name}, which all zones share",
                f"{table.change} in the rehearsal from {found.from_schema} to {found.to_schema}",
                "These releases cannot run in one federation. Upgrade all zones at once, by the "
                "vendor's procedure.",
            )
