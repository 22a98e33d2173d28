"""A clone's nodes over ssh, and the proof that their copy is apart from production.

The change of the copy is in :mod:`onebaton.clone.scrub`. Here the copy is read back before its
first start, if possible in another way than it was changed, and everything in it that is still
production's is reported.
"""

import base64
import os
import re
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from onebaton import shell
from onebaton.clone import scrub
from onebaton.clone.scrub import (
    SHORT_TIMEOUT_S,
    Copy,
    Identity,
    Production,
    ScrubRule,
    TableChange,
)
from onebaton.model import GRPC_PORT, SshTarget
from onebaton.node.mariadb import Database, NodeDatabase
from onebaton.node.reachability import find_answering
from onebaton.node.secrets import write_auth
from onebaton.node.seed_pipes import Dump, SeedByPipes
from onebaton.node.ssh import Ssh
from onebaton.ports import Reporter


def find_production(
    database: Database,
    identity: Identity,
    rules: Sequence[ScrubRule],
    production: Production,
    *,
    started: bool,
) -> Iterator[str]:
    """What a copy still has of production, a sentence each.

    :param started: the clone has run, and written data of its own: only names of production's
        servers, and secrets that open something there, are looked for.
    """
    with scrub.open_copy(database) as copy:
        yield from _named_servers(copy, production)
        yield from _opening(copy, production)
        if started:
            return
        yield from _listed_servers(copy, identity)
        yield from _let_in(copy)
        yield from _documents(copy, rules)
        for one in scrub.changes(identity, "", rules):
            if one.table in copy.columns and one.table not in ("user_pool", "document_pool"):
                yield from _left(copy, one)
        for table, column in scrub.DRIVEN:
            if column in copy.columns.get(table, ()):
                where = f"{column} REGEXP '{scrub.DRIVER_SQL}'"
                yield from _rows_left(copy, table, where, "names a driver that is no dummy")
        for table in scrub.EMPTIED:
            if table in copy.columns:
                yield from _rows_left(copy, table, "TRUE", "holds what production wrote")
        where = f"name = 'RAFT_STATE' AND body <> '{scrub.RAFT_STATE}'"
        yield from _rows_left(copy, "system_attributes", where, "holds production's Raft state")
        if copy.triggers():
            yield "the copy has triggers"


def _named_servers(copy: Copy, production: Production) -> Iterator[str]:
    for oid, body in copy.bodies("zone_pool"):
        for address in production.endpoints:
            if _named(address, body):
                yield f"zone_pool names production's {address} (zone {oid})"


def _listed_servers(copy: Copy, identity: Identity) -> Iterator[str]:
    path = "/ZONE/SERVER_POOL/SERVER/ENDPOINT"
    for oid, found in copy.objects("zone_pool"):
        endpoints = [scrub.readable(element.text) for element in found if element.path == path]
        if endpoints != [identity.server.endpoint]:
            yield f"the server list of zone {oid} is not this clone's first server alone"


def _opening(copy: Copy, production: Production) -> Iterator[str]:
    for oid, found in copy.objects("user_pool"):
        for element in found:
            digest = scrub.digest(production.key, element.text) if element.text else ""
            if digest in production.digests:
                yield f"user {oid} still has a secret of production ({element.path})"


def _let_in(copy: Copy) -> Iterator[str]:
    """Users who could log in by a token, or a driver of production."""
    for oid, found in copy.objects("user_pool"):
        is_services = oid == scrub.SERVERADMIN_ID
        allowed = (b"core", b"server_cipher") if is_services else (b"core",)
        for element in found:
            if element.path == "/USER/LOGIN_TOKEN":
                yield f"user {oid} still has a login token"
            if element.path == "/USER/AUTH_DRIVER" and element.text not in allowed:
                yield f"user {oid} is let in by a driver of production"


def _documents(copy: Copy, rules: Sequence[ScrubRule]) -> Iterator[str]:
    """Documents with content that are neither OneFlow's nor kept by a rule.

    The change chose them by the column ``type``; this check reads the type within the document.
    """
    allowed = {"100", "101", *(str(rule.type) for rule in rules if rule.action == "keep")}
    for oid, found in copy.objects("document_pool"):
        kind = next((scrub.readable(e.text) for e in found if e.name == "TYPE"), "")
        filled = any("/TEMPLATE" in e.path and e.text.strip() not in (b"", b"{}") for e in found)
        if filled and kind not in allowed:
            yield f"document {oid} (type {kind}) holds what production wrote"


def _left(copy: Copy, desired: TableChange) -> Iterator[str]:
    """Objects that the change should have altered, and did not."""
    for oid, body in copy.bodies(desired.table, where=desired.where):
        if desired.body(oid, body) != body:
            yield f"{desired.table}: object {oid} is not switched off, or holds keys of production"
    for column, value in desired.columns.items():
        if column in copy.columns[desired.table]:
            where = f"{desired.where} AND NOT (`{column}` <=> {value})"
            yield from _rows_left(copy, desired.table, where, f"has another {column}")


def _rows_left(copy: Copy, table: str, where: str, what: str) -> Iterator[str]:
    if count := copy.count_rows(table, where):
        yield f"{table} {what} ({count} {'row' if count == 1 else 'rows'})"


def _named(address: str, body: bytes) -> bool:
    """Whether a text holds an address or name, and not only as a part of a longer one."""
    part = rb"[0-9A-Za-z-]"
    pattern = rb"(?<![0-9A-Za-z.-])%s(?!%s|\.%s)" % (re.escape(address.encode()), part, part)
    return re.search(pattern, body, re.IGNORECASE) is not None


#: Ports of front-ends besides the API and sshd: OneFlow, FireEdge, the monitor, OneGate, Sunstone,
#: OneKS, OneForm.
SERVICE_PORTS = (2474, 2616, 4124, 5030, 9869, 10780, 13013)
#: Deadline for an answer of one place, and of all places, in seconds.
KNOCK_S = 2
KNOCK_TIMEOUT_S = 600.0
#: Files with which the services beside ``oned`` log in (docs/opennebula.md, "Objects in the
#: database").
SERVICE_FILES = ("sunstone_auth", "oneflow_auth", "onegate_auth", "oneform_auth", "oneks_auth")
SERVICE_USER = "serveradmin"
_PRIVATE_KEY = b"-----BEGIN"


class Place(NamedTuple):
    """An address and a port that could answer over TCP."""

    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"


def list_places(
    front_ends: Iterable[str], hosts: Iterable[str], *, port: int, ssh_port: int
) -> tuple[Place, ...]:
    """All places in production that must not answer a clone's nodes.

    :param front_ends: addresses of servers and machines, and the virtual IP.
    :param hosts: addresses or names of hypervisors.
    :param ssh_port: of servers. Port 22 is tried too, and on hypervisors both.
    """
    ssh_ports = {22, ssh_port}
    ports = {port, GRPC_PORT, *ssh_ports, *SERVICE_PORTS}
    found = {Place(address, number) for address in front_ends for number in ports}
    found |= {Place(host, number) for host in hosts for number in ssh_ports}
    return tuple(sorted(found))


@dataclass(frozen=True, slots=True)
class CloneNodes:
    """A clone's nodes over ssh: what is done to the copy on them, and tried from them.

    Every call may be repeated after a crash. Changes are refused while an ``oned`` runs there.

    :param ssh: leads to the clone's nodes, and ``production`` to those of production.
    :param pace_mib_s: how fast production's database is read at most, in MiB a second.
    """

    ssh: Ssh
    production: Ssh
    database: str
    pace_mib_s: float | None
    reporter: Reporter

    def seed(self, source: SshTarget | Dump, target: SshTarget, *, timeout_s: float) -> None:
        """Load production's database into a fresh one on the target.

        The bytes pass through this machine: the nodes need no way to each other. Secrets outside
        the database stay where they are.

        :param source: a server of production, which is read without locks, or a dump.
        """
        way = SeedByPipes(
            self.ssh,
            self.reporter,
            source_ssh=self.production,
            pace_mib_s=self.pace_mib_s,
        )
        if isinstance(source, SshTarget):
            way.seed(self.database, source, [target], timeout_s=timeout_s)
        else:
            source.load(way, self.database, target, timeout_s=timeout_s)

    def read_production(self, target: SshTarget, source: SshTarget | Dump) -> Production:
        """What the unchanged copy says of production, and the secrets in a server's files."""
        key = secrets.token_hex(32)
        said = scrub.read_production(self._db(target), key)
        if not isinstance(source, SshTarget):
            return said
        files = _secrets_in(self._files(self.production, source))
        digests = said.digests | {scrub.digest(key, secret) for secret in files}
        # The clone's nodes may not know the names of hypervisors.
        found = self.production.run(
            source,
            'while read -r name; do getent ahostsv4 "$name" || true; done',
            stdin="".join(f"{name}\n" for name in said.hosts),
            timeout_s=SHORT_TIMEOUT_S,
            what="looking up the hypervisors' addresses",
        ).stdout
        addresses = {line.split()[0] for line in found.splitlines() if not line.startswith("127.")}
        hosts = tuple(sorted({*said.hosts, *addresses}))
        return replace(said, digests=digests, hosts=hosts)

    def change(
        self, target: SshTarget, identity: Identity, rules: Sequence[ScrubRule]
    ) -> Mapping[str, int]:
        """Make the copy harmless, give the node new secrets, and count changed rows by table."""
        service = secrets.token_hex(32)
        what = "giving the node secrets of its own"
        counts = scrub.change(self._db(target), identity, rules, service=service)
        self.ssh.run(
            target,
            "cd /var/lib/one && rm -rf .one .ssh .onebaton-new .onebaton-aside",
            timeout_s=SHORT_TIMEOUT_S,
            what=what,
        )
        # Servers call each other as the first user, whatever its name.
        write_auth(self.ssh, target, scrub.first_user(self._db(target)), identity.password)
        lines = "".join(f"{name} {SERVICE_USER}:{service}\n" for name in SERVICE_FILES)
        self.ssh.run(
            target,
            shell.script("clone/write_service_auth.sh"),
            stdin=lines,
            timeout_s=SHORT_TIMEOUT_S,
            what=what,
        )
        return counts

    def prove(
        self,
        target: SshTarget,
        identity: Identity,
        rules: Sequence[ScrubRule],
        production: Production,
        *,
        started: bool,
    ) -> tuple[str, ...]:
        """Read the copy and the node's secrets back; says what is still production's."""
        problems = [
            *find_production(self._db(target), identity, rules, production, started=started)
        ]
        for name, content in self._files(self.ssh, target):
            digests = {scrub.digest(production.key, s) for s in _secrets_in([(name, content)])}
            if digests & production.digests:
                problems.append(f"/var/lib/one/{name} holds a secret of production")
        return tuple(problems)

    def answering(self, node: SshTarget, places: Sequence[Place]) -> tuple[Place, ...]:
        """The places that answer a node, even if only by a refusal."""
        answering = find_answering(
            self.ssh, node, places, patience_s=KNOCK_S, timeout_s=KNOCK_TIMEOUT_S
        )
        return tuple(sorted(Place(*place) for place in answering))

    def _files(self, ssh: Ssh, host: SshTarget) -> list[tuple[str, bytes]]:
        """Names and contents of files below ``/var/lib/one`` that may hold secrets."""
        # Through a pipe, because the output of a run may get into a message.
        what = "reading the node's secrets"
        parts: list[bytes] = []
        with ssh.pipe(
            host, shell.script("clone/read_secrets.sh"), stdin=False, timeout_s=SHORT_TIMEOUT_S
        ) as pipe:
            while part := os.read(pipe.stdout.fileno(), 1 << 20):
                parts.append(part)
            pipe.finish(timeout_s=SHORT_TIMEOUT_S, what=f"{what} on {host.name}")
        pairs = (line.split(b" ") for line in b"".join(parts).splitlines())
        return [
            (base64.b64decode(name).decode("utf-8", "replace").strip(), base64.b64decode(content))
            for name, content in pairs
        ]

    def _db(self, host: SshTarget) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, self.database)


def _secrets_in(files: Sequence[tuple[str, bytes]]) -> list[bytes]:
    """Secrets in these files, in every form in which they may appear elsewhere."""
    found: list[bytes] = []
    for name, content in files:
        text = content.strip()
        if name.startswith(".ssh/"):
            found += [text] if text.startswith(_PRIVATE_KEY) else []
        elif name.endswith("_auth"):
            password = text.partition(b":")[2]
            found += [password, scrub.stored(password.decode("utf-8", "replace")).encode()]
        else:
            found.append(text)
    return [secret for secret in found if secret]
