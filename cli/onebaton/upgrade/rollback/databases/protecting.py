"""Writes the protections into a stale database, after a rollback or a restore."""

import time
from collections.abc import Iterator

from onebaton.core.util.lists import grouped
from onebaton.machines.node.drivers.stale_database import find_unrecorded_use
from onebaton.machines.node.raft.row_sync import in_chunks
from onebaton.upgrade.rollback import protections, stale
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollback.databases.reading import read_rows
from onebaton.upgrade.rollback.databases.written import key_of
from onebaton.upgrade.rollback.protections import Usage


def read_usage(seen: str) -> Usage:
    """``seen`` is the answer of ``ask_hypervisors``."""
    used = find_unrecorded_use(seen)
    refs = (*(("vm_pool", vm) for vm in used.vms), *(("image_pool", i) for i in used.images))
    return Usage(dict.fromkeys(refs, protections.USE), {*map(stale.read_mac, used.macs)})


def protect(old: OldDatabases, usage: Usage) -> tuple[str, ...]:
    """Returns a sentence for each object that was changed."""
    return (*_lock(old, usage), *_hold(old, usage))


def _lock(old: OldDatabases, usage: Usage) -> Iterator[str]:
    for name, ids in grouped(sorted(usage.locks)).items():
        for chunk in in_chunks([*map(key_of, ids)]):
            rows = read_rows(old.reader, old.pool(name), chunk)
            for row in rows.values():
                yield protections.lock(row, usage.locks[name, int(row.id)], time.time())
            old.write(old.pool(name), rows)


def _hold(old: OldDatabases, usage: Usage) -> Iterator[str]:
    table = old.pool("network_pool")
    for chunk in in_chunks(old.reader.list_keys(table) if usage.macs else []):
        rows = read_rows(old.reader, table, chunk)
        notes = {key: protections.hold_leases(row, usage.macs) for key, row in rows.items()}
        old.write(table, {key: row for key, row in rows.items() if notes[key]})
        yield from filter(None, notes.values())
