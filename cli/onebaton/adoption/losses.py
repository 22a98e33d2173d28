"""What ``adopt`` reports as not taken over."""

from collections.abc import Iterator

from onebaton.adoption.foreign import ForeignMachine
from onebaton.adoption.survey import ForeignZone
from onebaton.model.facts import is_same_charset
from onebaton.model.topology import REMOTE


def _database_losses(machine: ForeignMachine) -> Iterator[str]:
    server, charset = machine.database
    encoding = machine.settings.get("DB/ENCODING", "")
    if server and "mariadb" not in server.lower():
        yield f"the database in MySQL ({server}): move it to MariaDB first"
    elif not charset:
        yield "the database, to which root cannot log in: put its password into /root/.my.cnf"
    elif not is_same_charset(encoding or charset, charset):
        yield f"DB/ENCODING {encoding} with a database in {charset}: convert the database first"


def list_losses(found: ForeignZone) -> Iterator[str]:
    """What new nodes would not carry over, and what would block a rollout."""
    settings = found.machine.settings
    mode = settings.get("FEDERATION/MODE", "STANDALONE")
    if mode.upper() not in ("STANDALONE", "MASTER", "SLAVE"):
        yield f"the federation (MODE {mode}): only a master or a slave is supported"
    backend = settings.get("DB/BACKEND", "sqlite").lower()
    if backend == "sqlite":
        if found.solo is None or mode.upper() != "STANDALONE":
            moved = "it" if mode.upper() == "STANDALONE" else "all zones"
            yield f"the database in SQLite: move {moved} to MariaDB first (`onedb sqlite2mysql`)"
    elif backend != "mysql":
        yield f"the database in {backend}: only SQLite and MariaDB are supported"
    elif server := found.machine.topology.get(REMOTE):
        yield f"the database on {server}: every server needs a local MariaDB"
    else:
        yield from _database_losses(found.machine)
    for san in found.san_datastores:
        yield (
            f"the SAN of the datastore {san.subjects[0]}: {san.evidence}. {san.remedy} Or give new "
            "nodes the SAN, and bake package:lvm2"
        )
    yield from _machine_losses(found)


def _machine_losses(found: ForeignZone) -> Iterator[str]:
    for name, why in found.unread.items():
        yield f"the machine of {name}, which ssh does not reach: {why}"
    for name, machine in found.machines.items():
        if any(":" in address for _, address in machine.hook("leader").vips):
            yield f"the virtual IPv6 address of {name}: only IPv4 is moved"
    for name, why in found.inventory.unread.items():
        yield f"what was added to {name}, which could not be inventoried: {why}"
