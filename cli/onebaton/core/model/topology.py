"""Installations that onebaton cannot upgrade, because they do not rely on Raft alone."""

from collections.abc import Iterator, Mapping

from onebaton.core.model.finding import Finding

#: The kind of finding for a database that is not the front-end's own.
REMOTE = "remote"
_STEPS = (
    "Turn it into a single front-end first: 1. Stop and disable OpenNebula on the other machines. "
    "2. Take OpenNebula and its address out of the cluster manager, and enable opennebula.service "
    "on this machine. 3. Give this machine a local, unreplicated MariaDB with the database "
    "(`onedb backup`, `onedb restore`). Then adopt it: its successors can be three Raft servers "
    "(docs/single.md)."
)
_KINDS = {
    REMOTE: (
        "the database of {name} is not its local MariaDB",
        "its oned.conf names {detail}, where that does not listen",
        "Move the database to a MariaDB on each front-end (`onedb backup`, `onedb restore`), and "
        'set DB/SERVER to "localhost". If front-ends share it, keep only one (docs/single.md).',
    ),
    "name": (
        "{name} uses another database than database.name",
        "its oned.conf names {detail}",
        "Correct database.name in cluster.yaml.",
    ),
    "replicated": (
        "the database of {name} is replicated by other means than Raft",
        "with {detail}, another machine could go on serving it",
        _STEPS,
    ),
    "manager": (
        "{detail} fails {name} over, instead of Raft",
        "it would start a retired oned again, or take the address from the new leader",
        f"{_STEPS} If the zone has Raft already, only leave its address to RAFT_LEADER_HOOK.",
    ),
}


def read_topology(values: Mapping[str, str]) -> dict[str, str]:
    """The detail of each kind of finding in the output of ``topology.sh``."""
    return {kind: values[f"topology_{kind}"] for kind in _KINDS if f"topology_{kind}" in values}


def explain_topology(name: str, found: Mapping[str, str]) -> Iterator[Finding]:
    for kind, detail in found.items():
        what, evidence, remedy = (text.format(name=name, detail=detail) for text in _KINDS[kind])
        yield Finding(f"topology-{kind}", what, evidence, remedy)
