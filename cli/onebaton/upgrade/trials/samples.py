"""Chooses the objects to try: one of those that differ only in names, addresses and sizes."""

from dataclasses import replace

from onebaton.machines.node.database.mariadb import Session, sql
from onebaton.machines.node.database.tables import read_tables
from onebaton.upgrade.trials.model import POOLS, USER, VM, Pool, Sample

_NAMES = """O?ID NAME [UG]NAME DESCRIPTION LABELS DEPLOY_ID VMID UUID TEMPLATE_ID HOSTNAME SOURCE
    PATH SET_HOSTNAME SSH_PUBLIC_KEY PASSWORD PASSWD LOGIN_TOKEN TOKEN_PASSWORD SERVICE_ID
    ROLE_NAME"""
_ADDRESSES = r"(?:\w+_)?(?:IP|IP6|IP6_\w+|MAC) PORT"
_SIZES = r"(?:\w+_)?SIZE MEMORY MEMORY_MAX CPU \w+_MB"
#: What has happened to an object, and what it is used by.
_HISTORY = r"""\w*TIME LAST_POLL MONITORING (?:PREV_|LCM_|PREV_LCM_)?STATE SEQ HID ACTION REQUEST_ID
    ERROR SCHED_MESSAGE BACKUP_IDS \w*VMS CLONES HOST_SHARE WILDS ZOMBIES CPUSPEED USED_LEASES"""
#: A VM has copies of all attributes of its images, so their names make no difference.
_IN_VMS = r"IMAGE IMAGE_ID IMAGE_UNAME"
#: A release may reject other characters in a name, so one of each of those makes a difference.
_IN_NAME = r"(?s)[\w .\x80-\xff-]|(.)(?=.*\1)"


def list_samples(session: Session, database: str) -> list[Sample]:
    """The samples of the database that ``session`` uses, pool by pool."""
    (tables,) = read_tables(session, database)
    samples = []
    for pool in POOLS:
        if pool.table in tables:
            samples += _list_pool(session, pool)
    return samples


def _list_pool(session: Session, pool: Pool) -> list[Sample]:
    statement = sql(
        "upgrade/trials/samples.sql",
        table=pool.table,
        ignored=_match_ignored(pool),
        ignored_in_name=_IN_NAME,
    )
    rows = session.rows(statement.replace("ROWS_TO_TRY", pool.rows), what=f"grouping {pool.table}")
    samples = [
        Sample(pool, int(oid), owner, int(count), tuple(names.split("\n")), digest)
        for oid, owner, count, digest, names in rows
    ]
    if pool == USER:
        return [replace(sample, owner=sample.names[0]) for sample in samples]
    return samples


def _match_ignored(pool: Pool) -> str:
    """A pattern for these elements, whose first group is their name, and for a NIC's device."""
    names = f"{_NAMES} {_ADDRESSES} {_SIZES} {_HISTORY} {_IN_VMS if pool == VM else ''}".split()
    return rf"(?s)<({'|'.join(names)})>.*?</\1>|\bone-\d+-\d+\b"
