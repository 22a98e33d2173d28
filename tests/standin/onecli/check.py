"""What ``onedb fsck`` looks at: ids given, owners that exist, the images of datastores."""

from __future__ import annotations

import re

from onecli.connection import Connection

_POOLS = (
    "cluster_pool", "datastore_pool", "document_pool", "group_pool", "host_pool", "image_pool",
    "network_pool", "secgroup_pool", "template_pool", "user_pool", "vm_pool", "zone_pool",
)  # fmt: skip
_OWNED = ("document_pool", "image_pool", "template_pool", "vm_pool", "network_pool")


def check(connection: Connection, *, dry: bool) -> tuple[int, int]:
    """Look for faults and repair them unless *dry*.

    :returns: how many were found, and how many of them can be repaired.
    """
    found = repaired = 0
    for table in _POOLS:
        highest = connection.run(f"SELECT MAX(oid) FROM {table}")[0][0]
        if highest is None:
            continue
        rows = connection.run("SELECT last_oid FROM pool_control WHERE tablename = %s", (table,))
        if rows and int(rows[0][0]) >= int(highest):
            continue
        found, repaired = found + 1, repaired + 1
        last = rows[0][0] if rows else -1
        print(f"pool_control for table {table} has last_oid {last}, but it is {highest}")
        if not dry:
            connection.run(
                "REPLACE INTO pool_control (tablename, last_oid) VALUES (%s, %s)",
                (table, highest),
            )
    for table in _OWNED:
        orphans = connection.run(
            f"SELECT oid, uid FROM {table} WHERE uid NOT IN (SELECT oid FROM user_pool)"
        )
        for oid, uid in orphans:
            found += 1
            print(f"[UNREPAIRED] {table} {oid} belongs to user {uid}, who does not exist")
    listed = _check_datastores(connection, dry=dry)
    return found + listed, repaired + listed


def _check_datastores(connection: Connection, *, dry: bool) -> int:
    images = {int(row[0]) for row in connection.run("SELECT oid FROM image_pool")}
    found = 0
    for oid, text in connection.run("SELECT oid, body FROM datastore_pool"):
        body = str(text)
        for listed in re.findall(r"<IMAGES>.*</IMAGES>", body):
            gone = [image for image in re.findall(r"\d+", listed) if int(image) not in images]
            for image in gone:
                print(f"Image {image} is in Datastore {oid} image id list, but it should not")
            found += len(gone)
            kept = re.sub(rf"<ID>({'|'.join(gone)})</ID>", "", listed)
            body = body.replace(listed, kept)
        if body != text and not dry:
            connection.run("UPDATE datastore_pool SET body = %s WHERE oid = %s", (body, oid))
    return found
