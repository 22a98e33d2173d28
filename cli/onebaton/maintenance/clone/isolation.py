"""Operates on a clone's nodes over ssh, and verifies their isolation from production.

After ``scrub.py`` and before the first start, the copy is read back, where possible
by a different method, and any remaining production data is reported.
"""

import base64
import posixpath
import re
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from onebaton.core import shell
from onebaton.core.model.facts import HOOKS
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.ports import Reporter
from onebaton.core.util.plural import plural
from onebaton.machines.node.access.reachability import find_reachable
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.mariadb import Database, NodeDatabase
from onebaton.machines.node.seeding.seed_pipes import Dump, SeedByPipes
from onebaton.machines.node_files.carried import read_paths
from onebaton.machines.node_files.secrets import write_auth
from onebaton.maintenance.clone import scrub
from onebaton.maintenance.clone.scrub import (
    SHORT_TIMEOUT_S,
    Copy,
    Identity,
    Production,
    ScrubRule,
    TableChange,
)


def find_production_data(
    database: Database,
    identity: Identity,
    rules: Sequence[ScrubRule],
    production: Production,
    *,
    started: bool,
) -> Iterator[str]:
    """Describe the production data that remains in a copy.

    :param started: the clone has written its own data, so only production's server names and
        secrets are searched for.
    """
    with scrub.open_copy(database) as copy:
        yield from _named_servers(copy, production)
        yield from _production_secrets(copy, production)
        if started:
            return
        yield from _listed_servers(copy, identity)
        yield from _production_logins(copy)
        yield from _documents(copy, rules)
        for table_change in scrub.changes(identity, "", rules):
            if table_change.table in copy.columns and table_change.table not in (
                "user_pool",
                "document_pool",
            ):
                yield from _unscrubbed(copy, table_change)
        for table, column in scrub.DRIVEN:
            if column in copy.columns.get(table, ()):
                where = f"{column} REGEXP '{scrub.DRIVER_SQL}'"
                yield from _report_rows(copy, table, where, "names a real driver")
        for table in scrub.EMPTIED_TABLES:
            if table in copy.columns:
                yield from _report_rows(copy, table, "TRUE", "holds production data")
        where = f"name = 'RAFT_STATE' AND body <> '{scrub.RAFT_STATE}'"
        yield from _report_rows(copy, "system_attributes", where, "holds production's Raft state")
        if copy.triggers():
            yield "the copy has triggers"


def _named_servers(copy: Copy, production: Production) -> Iterator[str]:
    for oid, body in copy.bodies("zone_pool"):
        for address in production.endpoints:
            if _contains_address(address, body):
                yield f"zone_pool names production's {address} (zone {oid})"


def _listed_servers(copy: Copy, identity: Identity) -> Iterator[str]:
    path = "/ZONE/SERVER_POOL/SERVER/ENDPOINT"
    for oid, found in copy.objects("zone_pool"):
        endpoints = [scrub.readable(element.text) for element in found if element.path == path]
        if endpoints != [identity.server.endpoint]:
            yield f"the server list of zone {oid} is not this clone's first server alone"


def _production_secrets(copy: Copy, production: Production) -> Iterator[str]:
    for oid, found in copy.objects("user_pool"):
        for element in found:
            digest = scrub.digest(production.key, element.text) if element.text else ""
            if digest in production.digests:
                yield f"user {oid} still has a secret of production ({element.path})"


def _production_logins(copy: Copy) -> Iterator[str]:
    """Users who could log in by a token, or a driver of production."""
    for oid, found in copy.objects("user_pool"):
        is_services = oid == scrub.SERVERADMIN_ID
        allowed = (b"core", b"server_cipher") if is_services else (b"core",)
        for element in found:
            if element.path == "/USER/LOGIN_TOKEN":
                yield f"user {oid} still has a login token"
            if element.path == "/USER/AUTH_DRIVER" and element.text not in allowed:
                yield f"user {oid} uses a production auth driver"


def _documents(copy: Copy, rules: Sequence[ScrubRule]) -> Iterator[str]:
    """Non-empty documents that are neither OneFlow's nor kept by a rule.

    The scrub selects by the column ``type``; this check reads the type inside the document.
    """
    allowed = {"100", "101", *(str(rule.type) for rule in rules if rule.action == "keep")}
    for oid, found in copy.objects("document_pool"):
        kind = next((scrub.readable(e.text) for e in found if e.name == "TYPE"), "")
        filled = any("/TEMPLATE" in e.path and e.text.strip() not in (b"", b"{}") for e in found)
        if filled and kind not in allowed:
            yield f"document {oid} (type {kind}) holds production data"


def _unscrubbed(copy: Copy, desired: TableChange) -> Iterator[str]:
    """Objects that the scrub should have altered, and did not."""
    for oid, body in copy.bodies(desired.table, where=desired.where):
        if desired.body(oid, body) != body:
            yield f"{desired.table}: object {oid} is not disabled, or holds production credentials"
    for column, value in desired.columns.items():
        if column in copy.columns[desired.table]:
            where = f"{desired.where} AND NOT (`{column}` <=> {value})"
            yield from _report_rows(copy, desired.table, where, f"has another {column}")


def _report_rows(copy: Copy, table: str, where: str, what: str) -> Iterator[str]:
    if count := copy.count_rows(table, where):
        yield f"{table} {what} ({plural(count, 'row')})"


def _contains_address(address: str, body: bytes) -> bool:
    """Whether a text holds an address or name as a whole word."""
    part = rb"[0-9A-Za-z-]"
    pattern = rb"(?<![0-9A-Za-z.-])%s(?!%s|\.%s)" % (re.escape(address.encode()), part, part)
    return re.search(pattern, body, re.IGNORECASE) is not None


#: Ports of front-ends besides the API and sshd: OneFlow, FireEdge, the monitor, OneGate, Sunstone,
#: OneKS, OneForm.
SERVICE_PORTS = (2474, 2616, 4124, 5030, 9869, 10780, 13013)
#: Timeouts for one endpoint, and for all of them.
CONNECT_S = 2
PROBE_TIMEOUT_S = 600.0
#: Login files of the services beside ``oned`` (docs/opennebula.md, "Objects in the database").
SERVICE_FILES = ("sunstone_auth", "oneflow_auth", "onegate_auth", "oneform_auth", "oneks_auth")
SERVICE_USER = "serveradmin"
_PRIVATE_KEY = b"-----BEGIN"


class Place(NamedTuple):
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"


def list_endpoints(
    front_ends: Iterable[str], hosts: Iterable[str], *, port: int, ssh_port: int
) -> tuple[Place, ...]:
    """The production endpoints that a clone must not reach; ssh is tried on port 22 too.

    :param front_ends: addresses of servers and machines, and the virtual IP.
    :param hosts: addresses or names of hypervisors.
    """
    ssh_ports = {22, ssh_port}
    ports = {port, GRPC_PORT, *ssh_ports, *SERVICE_PORTS}
    found = {Place(address, number) for address in front_ends for number in ports}
    found |= {Place(host, number) for host in hosts for number in ssh_ports}
    return tuple(sorted(found))


@dataclass(frozen=True, slots=True)
class CloneNodes:
    """A clone's nodes over ssh. Calls are idempotent; changes are refused while ``oned`` runs.

    :param ssh: reaches the clone's nodes; ``production`` reaches production's.
    :param pace_mib_s: rate limit for reading production's database.
    """

    ssh: Ssh
    production: Ssh
    database: str
    pace_mib_s: float | None
    reporter: Reporter

    def seed(self, source: SshTarget | Dump, target: SshTarget, *, timeout_s: float) -> None:
        """Load a dump, or a production server's database (read without locks), on the target.

        The data pass through this machine, so the nodes need no route to each other. Secrets
        outside the database are not copied.
        """
        seeder = SeedByPipes(
            self.ssh,
            self.reporter,
            source_ssh=self.production,
            pace_mib_s=self.pace_mib_s,
        )
        if isinstance(source, SshTarget):
            seeder.seed(self.database, source, [target], timeout_s=timeout_s)
        else:
            source.load(seeder, self.database, target, timeout_s=timeout_s)

    def read_production(self, target: SshTarget, source: SshTarget | Dump) -> Production:
        """Read facts about production from the unscrubbed copy and a server's secret files."""
        key = secrets.token_hex(32)
        facts = scrub.read_production(self._db(target), key)
        if not isinstance(source, SshTarget):
            return facts
        files = self._files(self.production, source)
        digests = facts.digests.union(*(_digest_secrets(key, *file) for file in files))
        # The clone's nodes may not know the names of hypervisors.
        found = self.production.run(
            source,
            'while read -r name; do getent ahostsv4 "$name" || true; done',
            stdin="".join(f"{name}\n" for name in facts.hosts),
            timeout_s=SHORT_TIMEOUT_S,
            what="looking up the hypervisors' addresses",
        ).stdout
        addresses = {line.split()[0] for line in found.splitlines() if not line.startswith("127.")}
        hosts = tuple(sorted({*facts.hosts, *addresses}))
        return replace(facts, digests=digests, hosts=hosts)

    def change(
        self, target: SshTarget, identity: Identity, rules: Sequence[ScrubRule]
    ) -> Mapping[str, int]:
        """Scrub the copy, give the node new secrets, and count changed rows by table."""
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
            shell.script("maintenance/clone/write_service_auth.sh"),
            stdin=lines,
            timeout_s=SHORT_TIMEOUT_S,
            what=what,
        )
        return counts

    def copy_hooks(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        """Copy the commands of the hooks that the scrubbed copy on the first target has kept."""
        with scrub.open_copy(self._db(targets[0])) as copy:
            found = (element for _, hook in copy.objects("hook_pool") for element in hook)
            commands = [scrub.readable(one.text) for one in found if one.name == "COMMAND"]
        paths = {posixpath.join(HOOKS, command.partition(" ")[0]) for command in commands}
        # The system's own programs are the image's.
        paths = {path for path in paths if not re.match(r"(/usr)?/s?bin/", path)}
        archive = read_paths(self.production, [source], paths, paths.__contains__)
        for target in targets:
            unpack = "umask 022; tar -x -p -C /"
            self.ssh.run(target, unpack, stdin=archive, what="writing the hooks' commands")

    def prove(
        self,
        target: SshTarget,
        identity: Identity,
        rules: Sequence[ScrubRule],
        production: Production,
        *,
        started: bool,
    ) -> tuple[str, ...]:
        """Read the copy and the node's secrets back; list the remaining production data."""
        problems = [
            *find_production_data(self._db(target), identity, rules, production, started=started)
        ]
        for name, content in self._files(self.ssh, target):
            if _digest_secrets(production.key, name, content) & production.digests:
                problems.append(f"/var/lib/one/{name} holds a secret of production")
        return tuple(problems)

    def answering(self, node: SshTarget, places: Sequence[Place]) -> tuple[Place, ...]:
        """The endpoints that respond to a node, even with a refusal."""
        answering = find_reachable(
            self.ssh, node, places, connect_timeout_s=CONNECT_S, timeout_s=PROBE_TIMEOUT_S
        )
        return tuple(sorted(Place(*place) for place in answering))

    def _files(self, ssh: Ssh, host: SshTarget) -> list[tuple[str, bytes]]:
        """Names and contents of files below ``/var/lib/one`` that may hold secrets."""
        # A pipe, because a run's output may appear in a message.
        what = "reading the node's secrets"
        with ssh.pipe(
            host,
            shell.script("maintenance/clone/read_secrets.sh"),
            stdin=False,
            timeout_s=SHORT_TIMEOUT_S,
        ) as pipe:
            output = pipe.stdout.read()
            pipe.finish(timeout_s=SHORT_TIMEOUT_S, what=f"{what} on {host.name}")
        pairs = (line.split(b" ") for line in output.splitlines())
        return [
            (base64.b64decode(name).decode("utf-8", "replace").strip(), base64.b64decode(content))
            for name, content in pairs
        ]

    def _db(self, host: SshTarget) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, self.database)


def _digest_secrets(key: str, name: str, content: bytes) -> set[str]:
    """Digests of a file's secret, in every form in which it may appear elsewhere."""
    text = content.strip()
    if name.startswith(".ssh/"):
        found = [text] if text.startswith(_PRIVATE_KEY) else []
    elif name.endswith("_auth"):
        password = text.partition(b":")[2]
        found = [password, scrub.stored(scrub.readable(password)).encode()]
    else:
        found = [text]
    return {scrub.digest(key, secret) for secret in found if secret}
