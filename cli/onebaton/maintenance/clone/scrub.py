"""Scrubs a clone's database before its first start.

Users get new passwords; hosts and storage get simulated drivers; marketplaces are disabled; hooks,
scheduled actions and documents are emptied; the zone lists only the clone's first server. The
operator's rules (:class:`ScrubRule`) come last.

docs/opennebula.md, "Objects in the database", describes the stored values. Rows are read in
batches, changed on this machine and written back through standard input, so that no secret reaches
a process list, a message or a file.
"""

import contextlib
import hashlib
import hmac
import re
import secrets
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Literal, Self
from urllib.parse import urlsplit

from pydantic import ConfigDict, Field, model_validator

from onebaton.core.config.load import load_section
from onebaton.core.config.types import Many, Section
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.federation import MASTER_ID, SHARED_TABLES
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import Server
from onebaton.core.series.catalogue import list_series
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.mariadb import Database, Session, identifiers, literal, sql
from onebaton.machines.node.database.object_xml import Element, New, edited, elements, selector

#: Computes a new body from an object's id and its body.
Body = Callable[[int, bytes], bytes]

#: Raft's state of a server that has never run. The row has to stay: a follower only updates it.
RAFT_STATE = "<TEMPLATE><TERM>0</TERM><VOTEDFOR>-1</VOTEDFOR></TEMPLATE>"


@dataclass(frozen=True, slots=True)
class Production:
    """Facts about production, from an unscrubbed copy. A clone must hold and reach none of them.

    :param endpoints: addresses or names in its server list, without ports.
    :param hosts: addresses or names of its hypervisors.
    :param digests: HMAC-SHA-256, with the random ``key``, of each secret of its users and servers.
    """

    endpoints: tuple[str, ...]
    hosts: tuple[str, ...]
    key: str
    digests: frozenset[str]


@dataclass(frozen=True, slots=True)
class Identity:
    """What a copy becomes: a separate zone with one server.

    :param endpoint: for clients, at the virtual IP.
    :param password: of onebaton's ``user``, and of the first user, as whom servers call each other.
    :param testers: the passwords of further users, by their names.
    :param hooks: the names of those that keep their commands.
    """

    zone_id: int
    zone: str
    server: Server
    endpoint: str
    user: str
    password: Secret
    testers: Mapping[str, Secret] = field(default_factory=dict)
    hooks: tuple[str, ...] = ()


#: Tables whose rows hold a body with elements.
_TABLE = re.compile(r"[a-z_]+_pool|history|user_quotas|group_quotas|hook_log")
#: Elements with the name of an object, which has to be unique.
_NAMES = re.compile(r"/[A-Z_*]+/NAME|//NAME")


class ScrubRule(Section):
    """A rule for user data: one entry of the file that ``clones.scrub`` names.

    :ivar element: e.g. ``/VM/TEMPLATE/CONTEXT``, ``//PASSWORD``, ``/USER/*/EMAIL``.
    :ivar text: the value for ``replace``; ``{id}`` stands for the object's id.
    :ivar type: of the documents that ``keep`` preserves.
    """

    model_config = ConfigDict(populate_by_name=True)

    table: str
    element: str = ""
    action: Literal["hash", "blank", "replace", "keep"]
    text: str | None = Field(default=None, alias="with")
    type: int | None = None

    @model_validator(mode="after")
    def _validate_rule(self) -> Self:
        if self.action == "keep":
            if self.table != "document_pool" or self.type is None or self.element or self.text:
                raise ValueError(
                    "only documents are kept: {table: document_pool, type: 200, action: keep}"
                )
            return self
        if self.type is not None:
            raise ValueError("type: is only for action: keep")
        selector(self.element)
        if not _TABLE.fullmatch(self.table):
            raise ValueError(f"{self.table} is not a table of objects")
        if (self.text is not None) != (self.action == "replace"):
            raise ValueError("with: is for action: replace, which needs it")
        is_unique = self.action == "hash" or "{id}" in (self.text or "")
        if _NAMES.fullmatch(self.element) and not is_unique:
            raise ValueError("names must differ: use action: hash, or replace with {id}")
        return self


#: The driver that ``machines/node_files/simulation.py`` provides.
DUMMY = b"dummy"
#: STATE of a disabled marketplace.
MARKET_DISABLED = b"1"
#: The last second that fits the column of scheduled actions: they never run.
NEVER = 2147483647
#: The first user of all, and the one that the services beside ``oned`` log in with.
ONEADMIN_ID, SERVERADMIN_ID = 0, 1
#: Users of every zone, whose names no rule changes.
KEPT_NAMES = frozenset({b"oneadmin", b"serveradmin"})
#: Elements with the name of an object, of its owner or of its group.
_NAMING = frozenset({"NAME", "UNAME", "GNAME"})
#: Credential elements of users, storage, clouds and marketplaces.
_CREDENTIAL_NAME = re.compile(
    r"PASSWORD|PASSWD|PASSPHRASE|_PASS$|SECRET|TOKEN|ACCESS_KEY|PRIVATE_KEY|CREDENTIAL"
)
#: Documents of OneFlow, services and their templates, are kept. All others may hold keys
#: (docs/opennebula.md, "Documents").
FLOW_TYPES = (100, 101)
#: OneKS gives a cluster's first machine this attribute, with a login token that never expires.
_ONEKS_SPEC = "ONEAPP_ONEKS_CLUSTER_SPEC"

#: Raft's log repeats everything that was written, secrets too; ``oned`` starts a new one.
EMPTIED_TABLES = ("logdb", "hook_log", *(name for one in list_series() for name in one.key_tables))
#: Columns that name drivers of virtual machines.
DRIVEN = (("vm_pool", "body"), ("vm_pool", "short_body"), ("history", "body"))
#: Finds these drivers in SQL: within CDATA as ``oned`` writes them, or without, as ``onedb`` does.
DRIVER_SQL = (
    r"<(VM_MAD|TM_MAD)>(?!(?:dummy|<!\\[CDATA\\[dummy\\]\\]>)?</)"
    r"(?:[^<]|<!\\[CDATA\\[[^]]*\\]\\]>)++</"
)
DUMMY_SQL = r"<\\1><![CDATA[dummy]]></"


@dataclass(frozen=True, slots=True)
class TableChange:
    """The change to one table. ``where`` and the values of ``columns`` are SQL.

    :param renames: a new name in the body is also written to the column ``name``.
    """

    table: str
    body: Body
    columns: Mapping[str, str] = field(default_factory=dict)
    where: str = "TRUE"
    renames: bool = False


def is_credential(path: str) -> bool:
    """Whether an element below a TEMPLATE holds a credential."""
    return "/TEMPLATE/" in path and _CREDENTIAL_NAME.search(path.rpartition("/")[2]) is not None


def stored(password: str) -> str:
    """A password as ``user_pool`` holds it."""
    return hashlib.sha256(password.encode()).hexdigest()


def digest(key: str, secret: bytes) -> str:
    """A secret in a form that can be compared, but not read."""
    return hmac.new(key.encode(), secret, hashlib.sha256).hexdigest()


def find_secrets(found: Iterable[Element]) -> Iterator[bytes]:
    for element in found:
        is_secret = element.path in ("/USER/PASSWORD", "/USER/LOGIN_TOKEN/TOKEN")
        if element.text and (is_secret or is_credential(element.path)):
            yield element.text


def changes(
    identity: Identity, service: str, rules: Sequence[ScrubRule] = ()
) -> tuple[TableChange, ...]:
    """The changes that every copy gets; ``service`` is the new password of the services' user."""
    whole = (*FLOW_TYPES, *(rule.type for rule in rules if rule.action == "keep"))
    return (
        TableChange("user_pool", lambda oid, body: _user(oid, body, identity, service)),
        TableChange(
            "host_pool",
            _replacing({"//IM_MAD": DUMMY, "//VM_MAD": DUMMY}, blank_secrets=True),
        ),
        TableChange(
            "network_pool",
            _replacing({"//IPAM_MAD": b"internal"}),
            where="body LIKE '%<IPAM_MAD>%'",
        ),
        TableChange(
            "datastore_pool",
            _replacing(
                {"//DS_MAD": DUMMY, "//TM_MAD": DUMMY, "//BRIDGE_LIST": b""}, blank_secrets=True
            ),
        ),
        TableChange(
            "marketplace_pool",
            _replacing(
                {"/MARKETPLACE/STATE": MARKET_DISABLED, "//MARKET_MAD": DUMMY}, blank_secrets=True
            ),
        ),
        TableChange("hook_pool", partial(_hook, identity.hooks)),
        TableChange(
            "schedaction_pool", _replacing({"//TIME": str(NEVER).encode()}), {"time": str(NEVER)}
        ),
        TableChange(
            "backupjob_pool",
            _replacing({"/BACKUPJOB/OUTDATED_VMS": b"", "/BACKUPJOB/BACKING_UP_VMS": b""}),
            {"outdated_vms": "0"},
        ),
        TableChange(
            "document_pool",
            _replacing({"/DOCUMENT/TEMPLATE/*": b"{}"}),
            where=f"type NOT IN ({', '.join(map(str, whole))})",
        ),
        *(
            TableChange(
                table,
                _replacing({f"//{_ONEKS_SPEC}": b""}),
                {"body_json": "'{}'"},
                where=f"body LIKE '%<{_ONEKS_SPEC}>%'",
            )
            # A history record repeats the whole VM.
            for table in ("vm_pool", "history")
        ),
    )


def zone_body(body: bytes, identity: Identity) -> bytes:
    """The zone's row, enabled, with the clone's identity; ValueError if it is not one."""
    listed = object_xml.with_servers(body, [identity.server], enabled=True)
    endpoint = f"<ENDPOINT><![CDATA[{identity.endpoint}]]></ENDPOINT>".encode()
    # Everything else in its template names services of production.
    replace_values = _replacing({"/ZONE/NAME": identity.zone.encode(), "/ZONE/TEMPLATE": b""})
    renamed = replace_values(identity.zone_id, listed)
    empty = b"<TEMPLATE></TEMPLATE>"
    if renamed.count(empty) != 1:
        raise ValueError("a zone without a template")
    return renamed.replace(empty, b"<TEMPLATE>" + endpoint + b"</TEMPLATE>")


def compile_rules(rules: Sequence[ScrubRule], key: str, *users: str) -> Mapping[str, Body]:
    """Compile the rules into one function per table. ``users`` keep their names.

    :param key: for the digests of ``hash``; equal texts stay equal.
    """
    kept = KEPT_NAMES | {user.encode() for user in users}
    editing = [rule for rule in rules if rule.action != "keep"]

    def transform(rule: ScrubRule, oid: int, element: Element) -> New:
        text = element.text
        if element.name in _NAMING and text in kept:
            return text
        if rule.action == "blank":
            return b""
        if rule.action == "replace":
            return (rule.text or "").replace("{id}", str(oid)).encode()
        return digest(key, text)[:16].encode() if text else b""

    def scrub(table: str, oid: int, body: bytes) -> bytes:
        own = (rule for rule in editing if rule.table == table)
        return edited(body, [(selector(r.element), partial(transform, r, oid)) for r in own])

    return {rule.table: partial(scrub, rule.table) for rule in editing}


def _user(oid: int, body: bytes, identity: Identity, service: str) -> bytes:
    """A user with a new password, and without tokens."""
    name, driver = readable(_name(body) or b""), b"core"
    if oid == ONEADMIN_ID or name == identity.user:
        password = stored(identity.password.reveal())
    elif oid == SERVERADMIN_ID:
        # The services use their own auth driver, with the same password format.
        password, driver = stored(service), b"server_cipher"
    elif name in identity.testers:
        password = stored(identity.testers[name].reveal())
    else:
        password = stored(secrets.token_hex(32))
    replace_values = _replacing(
        {
            "/USER/PASSWORD": password.encode(),
            "/USER/AUTH_DRIVER": driver,
            "/USER/LOGIN_TOKEN": None,
            # OneGate signs machines' tokens with it, so it must not be empty.
            "/USER/TEMPLATE/TOKEN_PASSWORD": stored(secrets.token_hex(32)).encode(),
        },
        blank_secrets=True,
    )
    return replace_values(oid, body)


def _hook(kept: Sequence[str], oid: int, body: bytes) -> bytes:
    command = {} if readable(_name(body) or b"") in kept else {"//COMMAND": b"/bin/true"}
    return _replacing({**command, "//REMOTE": b"NO"})(oid, body)


def _replacing(values: Mapping[str, New], *, blank_secrets: bool = False) -> Body:
    """Set elements by path; ``None`` removes one. ``blank_secrets`` blanks other credentials."""
    edits = [(selector(path), _constant(new)) for path, new in values.items()]
    if blank_secrets:
        edits.append((is_credential, _constant(b"")))
    return lambda _oid, body: edited(body, edits)


def _constant(new: New) -> Callable[[Element], New]:
    return lambda _element: new


# Rows per read and write.
BATCH_SIZE = 200


class Copy:
    """The tables of a copy, over one connection. No message shows what is changed."""

    def __init__(self, session: Session, database: str) -> None:
        self._session = session
        self.columns: dict[str, set[str]] = {}
        self._keys: dict[str, list[str]] = {}
        for table, column, is_key in session.rows(
            "SELECT table_name, column_name, column_key = 'PRI' "  # noqa: S608 - the configured name
            f"FROM information_schema.columns WHERE table_schema = '{database}' "
            "ORDER BY table_name, ordinal_position",
            what="reading the tables",
        ):
            self.columns.setdefault(table, set()).add(column)
            if is_key == "1":
                self._keys.setdefault(table, []).append(column)

    def has_objects(self, table: str) -> bool:
        return table in self._keys and "body" in self.columns[table]

    def bodies(self, table: str, *, where: str = "TRUE") -> Iterator[tuple[int, bytes]]:
        """Ids and bodies of a table's objects; none if there is no such table."""
        if self.has_objects(table):
            for rows in self._batches(table, "body", where):
                for ids, body in rows:
                    yield ids[0], body

    def objects(self, table: str) -> Iterator[tuple[int, tuple[Element, ...]]]:
        """Ids and elements of a table's objects; none if there is no such table."""
        for oid, body in self.bodies(table):
            with reading(table, oid):
                found = elements(body)
            yield oid, found

    def _batches(
        self, table: str, column: str, where: str
    ) -> Iterator[list[tuple[tuple[int, ...], bytes]]]:
        names = identifiers(self._keys[table])
        after = "TRUE"
        while True:
            rows = self._session.rows(
                f"SELECT {names}, HEX(`{column}`) FROM {table} WHERE ({where}) AND {after} "  # noqa: S608 - the server's own names, and numbers
                f"AND `{column}` IS NOT NULL ORDER BY {names} LIMIT {BATCH_SIZE}",
                what=f"reading {table}",
                private=True,
            )
            found = [(tuple(map(int, ids)), bytes.fromhex(text)) for *ids, text in rows]
            if found:
                yield found
            if len(found) < BATCH_SIZE:
                return
            after = f"({names}) > ({', '.join(map(str, found[-1][0]))})"

    def rewrite(
        self, table: str, column: str, transform: Body, *, where: str, renames: bool = False
    ) -> int:
        """Transform each body, and count the changed rows; ``renames`` also updates ``name``."""
        done = 0
        for rows in self._batches(table, column, where):
            statements = []
            for ids, body in rows:
                with reading(table, ids[0]):
                    new = transform(ids[0], body)
                    name = _name(new) if renames and new != body else None
                if new == body:
                    continue
                named = f", name = {literal(name)}" if name else ""
                key = zip(self._keys[table], ids, strict=True)
                found = " AND ".join(f"`{part}` = {value}" for part, value in key)
                statements.append(
                    f"UPDATE {table} SET `{column}` = {literal(new)}{named} WHERE {found}"  # noqa: S608 - the server's own names, and literals
                )
            if statements:
                self.change(";\n".join(["START TRANSACTION", *statements, "COMMIT"]))
            done += len(statements)
        return done

    def change(self, statement: str) -> Sequence[Sequence[str]]:
        return self._session.rows(statement, what="scrubbing the copy", private=True)

    def count_changed(self, statement: str) -> int:
        ((count,),) = self.change(f"{statement};\nSELECT ROW_COUNT()")
        return int(count)

    def count_rows(self, table: str, where: str) -> int:
        ((count,),) = self._session.rows(
            f"SELECT COUNT(*) FROM {table} WHERE {where}",  # noqa: S608 - our names
            what=f"reading {table}",
            private=True,
        )
        return int(count)

    def triggers(self) -> list[str]:
        rows = self._session.rows(
            "SELECT trigger_name FROM information_schema.triggers "
            "WHERE trigger_schema = DATABASE()",
            what="listing triggers",
        )
        return [name for (name,) in rows]


@contextlib.contextmanager
def open_copy(database: Database, timeout_s: float | None = None) -> Iterator[Copy]:
    with database.session(timeout_s=timeout_s or TIMEOUT_S) as session:
        yield Copy(session, database.name)


@contextlib.contextmanager
def reading(table: str, oid: int) -> Iterator[None]:
    """Report which object has a body that is not XML, and so was not written by ``oned``."""
    try:
        yield
    except ValueError as error:
        raise StepFailedError(
            f"the object {oid} of {table} cannot be read: {error}",
            resolution="A clone must not keep unchecked data. Repair the object in production "
            "(onedb fsck reports it), then create the clone again.",
        ) from None


def readable(raw: bytes) -> str:
    return raw.decode("utf-8", "replace")


def _name(body: bytes) -> bytes | None:
    for element in elements(body):
        if element.name == "NAME" and element.path.count("/") == 2:
            return element.text
    return None


#: Changing 50,000 virtual machines takes less than a minute; rules for them take longer.
TIMEOUT_S = 4 * 3600.0
SHORT_TIMEOUT_S = 60.0
#: Hosts in endpoints that name no machine.
_LOCAL_HOST = re.compile(r"localhost|127\..*|::1|0\.0\.0\.0")
_URL = re.compile(rb"[a-z][a-z0-9+.-]*://[^\s<\]]+", re.IGNORECASE)


def read_production(database: Database, key: str) -> Production:
    """Read facts about production from an unscrubbed copy; ``key`` is for the secrets' digests."""
    with open_copy(database) as copy:
        zones = [body for _, body in copy.bodies("zone_pool")]
        hosts = {
            readable(element.text)
            for _, found in copy.objects("host_pool")
            for element in found
            if element.path == "/HOST/NAME"
        }
        digests = frozenset(
            digest(key, secret)
            for _, found in copy.objects("user_pool")
            for secret in find_secrets(found)
        )
    return Production(tuple(sorted(_endpoints(zones))), tuple(sorted(hosts)), key, digests)


def change(
    database: Database, identity: Identity, rules: Sequence[ScrubRule], *, service: str
) -> Mapping[str, int]:
    """Scrub the copy, and count the changed rows by table.

    :raises RefusedError: if ``oned`` runs on the copy, or a rule names a missing table.
    """
    # This is refused if an oned runs; the session below would not notice it.
    database.change("DO 1", what="scrubbing the copy", timeout_s=SHORT_TIMEOUT_S)
    counts: Counter[str] = Counter()
    require_named(database, rules, identity.testers, identity.hooks)
    with open_copy(database) as copy:
        for name in copy.triggers():  # none is OpenNebula's, and one could undo a change
            copy.change(f"DROP TRIGGER `{name}`")
        for table in EMPTIED_TABLES:
            if table in copy.columns:
                counts[table] += copy.count_changed(f"DELETE FROM {table}")  # noqa: S608 - a constant
        copy.change(f"UPDATE system_attributes SET body = '{RAFT_STATE}' WHERE name = 'RAFT_STATE'")  # noqa: S608 - a constant
        if identity.zone_id != MASTER_ID:
            _raise_shared_counters(copy)
        counts["zone_pool"] += _change_zone(copy, identity)
        for table_change in changes(identity, service, rules):
            if table_change.table in copy.columns:
                counts[table_change.table] += _change_table(copy, table_change)
        for table, column in DRIVEN:
            if column in copy.columns.get(table, ()):
                counts[table] += copy.count_changed(_drivers_sql(table, column))
        key = secrets.token_hex(32)
        for table, body in compile_rules(rules, key, identity.user, *identity.testers).items():
            # oned regenerates the JSON at the next change of the object.
            desired = TableChange(table, body, {"body_json": "'{}'"}, renames=True)
            counts[table] += _change_table(copy, desired)
    return {table: count for table, count in sorted(counts.items()) if count}


def first_user(database: Database) -> str:
    """Name of the first user, as whom servers call each other."""
    rows = database.rows(
        f"SELECT name FROM user_pool WHERE oid = {ONEADMIN_ID}",  # noqa: S608 - a constant
        what="reading the first user",
        timeout_s=SHORT_TIMEOUT_S,
    )
    if not rows:
        raise StepFailedError(
            "the copy has no first user",
            resolution="Copy the running zone, or a complete dump of one (--from).",
        )
    return rows[0][0]


def _raise_shared_counters(copy: Copy) -> None:
    """A slave may lack these. As a master it would exit at its start, or give out ids again."""
    for table in SHARED_TABLES:
        copy.change(sql("maintenance/clone/raise_counter.sql", table=table, name=table))


def _change_zone(copy: Copy, identity: Identity) -> int:
    for oid, body in copy.bodies("zone_pool"):
        if oid != identity.zone_id:
            continue
        with reading("zone_pool", oid):
            new = zone_body(body, identity)
        # Other zones, left from a federation, are production's too.
        copy.change(f"DELETE FROM zone_pool WHERE oid <> {oid}")  # noqa: S608 - a number
        copy.change(
            f"UPDATE zone_pool SET body = {literal(new)}, name = {literal(identity.zone)} "  # noqa: S608 - literals
            f"WHERE oid = {oid}"
        )
        return 1
    raise StepFailedError(
        f"the copy has no zone with the id {identity.zone_id}",
        resolution="Set zone.id to the zone's id in OpenNebula.",
    )


def _change_table(copy: Copy, desired: TableChange) -> int:
    table, where, known = desired.table, desired.where, copy.columns[desired.table]
    renames = desired.renames and "name" in known
    done = copy.rewrite(table, "body", desired.body, where=where, renames=renames)
    if "short_body" in known:
        copy.rewrite(table, "short_body", desired.body, where=where)
    settings = ", ".join(f"`{c}` = {v}" for c, v in desired.columns.items() if c in known)
    if settings:
        copy.change(f"UPDATE {table} SET {settings} WHERE {where}")  # noqa: S608 - constants, or a table that the copy has
    return done


def require_named(
    database: Database,
    rules: Sequence[ScrubRule],
    testers: Mapping[str, Secret],
    hooks: Sequence[str],
) -> None:
    """Refuse the settings of ``clones`` that do not fit production's data. It only reads."""
    with open_copy(database, SHORT_TIMEOUT_S) as copy:
        if missing := sorted({rule.table for rule in rules if not copy.has_objects(rule.table)}):
            raise RefusedError(
                f"rules name tables that the copy does not have: {', '.join(missing)}",
                resolution="Correct the file that `clones.scrub` names, then retry.",
            )
        for name in hooks:
            _find_named(copy, "hook", name)
        for name, password in testers.items():
            oid, body = _find_named(copy, "user", name)
            if oid in (ONEADMIN_ID, SERVERADMIN_ID):
                raise RefusedError(
                    f"clones.users: onebaton chooses the password of {name!r} in a clone",
                    resolution="Remove that user. `onebaton clone` names the administrator's file.",
                )
            if stored(password.reveal()).encode() in body:
                raise RefusedError(
                    f"clones.users: the password of {name!r} is the one in production",
                    resolution="Choose another password for the clones, then retry.",
                )


def _find_named(copy: Copy, kind: str, name: str) -> tuple[int, bytes]:
    if found := [*copy.bodies(f"{kind}_pool", where=f"BINARY name = {literal(name)}")]:
        return found[0]
    raise RefusedError(
        f"clones.{kind}s: the zone has no {kind} {name!r}",
        resolution=f"Correct the name (`one{kind} list`), then retry.",
    )


def _drivers_sql(table: str, column: str) -> str:
    pattern, dummy = DRIVER_SQL, DUMMY_SQL
    return (
        f"UPDATE {table} SET `{column}` = REGEXP_REPLACE(`{column}`, '{pattern}', '{dummy}') "  # noqa: S608 - constants
        f"WHERE `{column}` REGEXP '{pattern}'"
    )


def _endpoints(zones: Sequence[bytes]) -> set[str]:
    found = {urlsplit(readable(url)).hostname for body in zones for url in _URL.findall(body)}
    return {host for host in found if host and not _LOCAL_HOST.fullmatch(host)}


class _Rules(Section):
    rules: Many[ScrubRule]


def read(path: Path) -> tuple[ScrubRule, ...]:
    """The rules of a file; ConfigError lists all its errors."""
    return load_section(
        path,
        _Rules,
        resolution="Correct the file that `clones.scrub` names, then run the same command again.",
    ).rules
