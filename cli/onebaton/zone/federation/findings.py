"""Why two zones do not replicate, and the remedies."""

from collections.abc import Collection

from onebaton.core.model.federation import MASTER_ID, Peer, RowKey
from onebaton.core.model.finding import Finding
from onebaton.core.util.lists import grouped

CONNECT = "Check that each zone holds its virtual IP, and is reached from the others and from here."
REBUILD = "Copy the master's shared tables to the slave (docs/federation.md)."
#: Ids that a message names, of each table.
NAMED = 5


def lacks(index: int) -> str:
    return f"the master's log lacks the slave's last record, {index}"


def _accept(peer: Peer) -> str:
    return f"To proceed without this zone: --accept-loss {peer.item}."


def unreachable(peer: Peer, evidence: str) -> Finding:
    what, remedy = f"zone {peer.name} does not answer", f"{CONNECT} {_accept(peer)}"
    return Finding(
        "zone-unreachable", what, evidence, remedy, subjects=(peer.name,), loss=peer.item
    )


def out_of_sync(peer: Peer, evidence: str) -> Finding:
    what = f"replication with zone {peer.name} does not work"
    remedy = f"See `onebaton status`, and docs/federation.md for the causes. {_accept(peer)}"
    return Finding(
        "zone-out-of-sync", what, evidence, remedy, subjects=(peer.name,), loss=peer.item
    )


def calls_own_address(peer: Peer, evidence: str, vip: str) -> Finding:
    if peer.id == MASTER_ID:
        remedy = (
            f"With {vip} as this zone's ENDPOINT, make the master read it: `onebaton switchover` "
            "there, or a restart of a single front-end."
        )
    else:
        remedy = f"Set its MASTER_ONED to {vip} (docs/federation.md)."
    what = f"zone {peer.name} does not call this zone's virtual IP"
    return Finding("calls-own-address", what, evidence, remedy, subjects=(peer.name,))


def called_by_grpc(own: Peer) -> Finding:
    return Finding(
        "called-by-grpc",
        f"the master calls zone {own.name} by gRPC, which its earlier release lacks",
        f"its ENDPOINT_GRPC is {own.grpc}",
        "Remove that with `onezone update`, then run `onebaton switchover` for the master.",
    )


def tables_differ(peer: Peer, rows: Collection[RowKey]) -> Finding:
    tables = (
        f"{table} {', '.join(map(str, ids[:NAMED]))}{' …' if len(ids) > NAMED else ''}"
        for table, ids in grouped(sorted(rows)).items()
    )
    return Finding(
        "shared-tables-differ",
        f"the shared tables differ from those of zone {peer.name}",
        "; ".join(tables),
        f"`onebaton verify` sends users and groups again. If that does not help: {REBUILD}",
        subjects=(peer.name,),
    )
