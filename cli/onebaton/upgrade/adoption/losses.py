"""What ``adopt`` reports as not taken over."""

from collections.abc import Iterator

from onebaton.core.model.facts import is_same_charset
from onebaton.core.model.topology import REMOTE
from onebaton.upgrade.adoption.foreign import ForeignMachine
from onebaton.upgrade.adoption.survey import ForeignZone


def find_database_obstacle(machine: ForeignMachine, *, is_solo: bool) -> tuple[str, str] | None:
    """Why a rollout cannot take over the machine's database, and the remedy."""
    settings, (server, charset) = machine.settings, machine.database
    backend, encoding = settings.get("DB/BACKEND", "sqlite").lower(), settings.get("DB/ENCODING")
    is_standalone = settings.get("FEDERATION/MODE", "STANDALONE").upper() == "STANDALONE"
    obstacle = None
    if backend == "sqlite":
        if not (is_solo and is_standalone):
            moved = "it" if is_standalone else "all zones"
            remedy = f"move {moved} to MariaDB first (`onedb sqlite2mysql`)"
            obstacle = "the database in SQLite", remedy
    elif backend != "mysql":
        obstacle = f"the database in {backend}", "only SQLite and MariaDB are supported"
    elif remote := machine.topology.get(REMOTE):
        obstacle = f"the database on {remote}", "every server needs a local MariaDB"
    elif server and "mariadb" not in server.lower():
        obstacle = f"the database in MySQL ({server})", "move it to MariaDB first"
    elif not charset:
        remedy = "put its password into /root/.my.cnf"
        obstacle = "the database, to which root cannot log in", remedy
    elif not is_same_charset(encoding or charset, charset):
        what = f"DB/ENCODING {encoding} with a database in {charset}"
        obstacle = what, "convert the database first"
    return obstacle


def list_losses(found: ForeignZone) -> Iterator[str]:
    """What new nodes would not carry over, and what would block a rollout."""
    mode = found.machine.settings.get("FEDERATION/MODE", "STANDALONE")
    if mode.upper() not in ("STANDALONE", "MASTER", "SLAVE"):
        yield f"the federation (MODE {mode}): only a master or a slave is supported"
    if obstacle := find_database_obstacle(found.machine, is_solo=found.solo is not None):
        yield ": ".join(obstacle)
    for san in found.san_datastores:
        yield (
            f"the SAN of the datastore {san.subjects[0]}: {san.evidence}. {san.remedy} Or give new "
            "nodes the SAN, and bake package:lvm2"
        )
    for name, why in found.unread.items():
        yield f"the machine of {name}, which ssh does not reach: {why}"
    for name, machine in found.machines.items():
        if any(":" in address for _, address in machine.hook("leader").vips):
            yield f"the virtual IPv6 address of {name}: only IPv4 is moved"
    for name, why in found.inventory.unread.items():
        yield f"what was added to {name}, which could not be inventoried: {why}"
