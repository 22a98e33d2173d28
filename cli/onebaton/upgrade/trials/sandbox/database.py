"""The sandboxes' databases: a copy with only the VMs that are tried, and its migration."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence

from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.federation import SHARED_TABLES
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.database.mariadb import Names, derive_name, identifiers, literal, sql
from onebaton.machines.node.database.tables import Table, read_tables
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.upgrade.trials.model import SERVICE, VM, Pool, Sample
from onebaton.upgrade.trials.sandbox.settings import ACCOUNT, DIRECTORY, Place

#: Tables that grow with time, or whose rows make ``oned`` act by itself.
_LEFT_EMPTY = (
    *("logdb", "hook_log", "host_monitoring", "vm_monitoring", "vm_showback"),
    *("schedaction_pool", "plan_pool"),
)


def name_databases(nodes: NewNodes, place: Place) -> Names:
    """The one that is served, and the copy and the change log of its journal."""
    endings = (f"_trial{place.name}{ending}" for ending in ("", "kept", "changes"))
    served, copy, change_log = (derive_name(nodes.database.name, one) for one in endings)
    return Names(replica=served, migrated=copy, change_log=change_log, batch="")


def copy_samples(
    nodes: NewNodes, host: SshTarget, original: str, copy: str, samples: Sequence[Sample]
) -> None:
    """Copy all objects, but of the VMs and services only those that the samples need."""
    script = nodes.script(
        "upgrade/trials/sandbox/create_database.sh",
        directory=DIRECTORY,
        original=original,
        copy=copy,
    )
    nodes.run(host, script, "creating a database for the trials")
    with nodes.open_database(host, copy).session(timeout_s=LONG_TIMEOUT_S) as session:
        (tables,) = read_tables(session, original)
        statements = _copy_tables(original, [*tables.values()], _choose_rows(samples))
        session.change(";\n".join(statements), what="copying objects for the trials")


def _choose_rows(samples: Sequence[Sample]) -> dict[str, str]:
    """The condition for the rows of each table that is not copied whole."""

    def list_ids(pool: Pool) -> str:
        ids = (sample.id for sample in samples if sample.pool == pool)
        return ", ".join(f"'{oid}'" for oid in (-1, *ids))

    services = list_ids(SERVICE)
    service = "EXTRACTVALUE(body, '/VM/USER_TEMPLATE/SERVICE_ID')"
    in_service = f"state <> 6 AND body LIKE '%<SERVICE_ID>%' AND {service} IN ({services})"
    return dict.fromkeys(_LEFT_EMPTY, "FALSE") | {
        "vm_pool": f"oid IN ({list_ids(VM)}) OR {in_service}",
        "history": "vid IN (SELECT oid FROM vm_pool)",
        "document_pool": f"type = 101 OR oid IN ({services})",
    }


def _copy_tables(original: str, tables: Sequence[Table], rows: Mapping[str, str]) -> Iterator[str]:
    # The history follows the VMs.
    for table in sorted(tables, key=lambda table: table.name == "history"):
        name, columns = identifiers([table.name]), identifiers(table.names)
        source, condition = f"{identifiers([original])}.{name}", rows.get(table.name, "TRUE")
        yield f"CREATE TABLE {name} LIKE {source}"
        yield f"INSERT INTO {name} ({columns}) SELECT {columns} FROM {source} WHERE {condition}"  # noqa: S608 - the server's own names, and numbers


def prepare(nodes: NewNodes, host: SshTarget, copy: str, password: str) -> str:
    """Make a copy safe to serve; returns the name of its first user."""
    stored = f"<PASSWORD>{hashlib.sha256(password.encode()).hexdigest()}</PASSWORD>"
    statements = [sql("upgrade/trials/sandbox/prepare.sql", password=stored, zone=nodes.zone_id)]
    if nodes.role == "slave":
        statements += [
            sql("maintenance/clone/raise_counter.sql", table=t, name=t) for t in SHARED_TABLES
        ]
    statements.append("SELECT name FROM user_pool WHERE oid = 0")
    with nodes.open_database(host, copy).session(timeout_s=LONG_TIMEOUT_S) as session:
        return session.change(";\n".join(statements), what="preparing the trials")[0][0]


def migrate(nodes: NewNodes, host: SshTarget, old: str, new: str) -> None:
    """Copy the old release's database, and migrate it as a cut-over does."""
    nodes.copy_database(host, old, new, timeout_s=LONG_TIMEOUT_S)
    nodes.upgrade(host, new, mode="scratch", timeout_s=ONEDB_TIMEOUT_S)


def grant(nodes: NewNodes, host: SshTarget, databases: Sequence[str], password: str) -> None:
    """Create the sandboxes' account, which can read no other database of the node."""
    account = f"{literal(ACCOUNT)}@'127.0.0.1'"
    statements = [f"CREATE USER {account} IDENTIFIED BY {literal(password)}"]
    statements += [f"GRANT ALL ON {identifiers([name])}.* TO {account}" for name in databases]
    nodes.own(host).administer(";\n".join(statements), what="giving the trials their databases")
