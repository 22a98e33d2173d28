"""Front-end machines over ssh: the port ``FrontEnds`` on real nodes."""

import base64
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import PurePosixPath
from secrets import token_hex

from onebaton import shell
from onebaton.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.model import (
    HOOKS,
    ConfigChange,
    FrontEndFacts,
    Host,
    LogPosition,
    Secret,
    Server,
    Zone,
)
from onebaton.node import carried, object_xml, oned_conf, raft_log
from onebaton.node.archives import read_archive
from onebaton.node.declared import apply_declared
from onebaton.node.facts import ask_each, facts_script, parse_facts, understand
from onebaton.node.inherit import ConfigurationCopier
from onebaton.node.mariadb import literal
from onebaton.node.seed import Seeding
from onebaton.node.service import SHORT_TIMEOUT_S, OnedService
from onebaton.node.ssh import Ssh
from onebaton.parallel import on_all
from onebaton.ports import FrontEnds

#: Holds the zone's servers as ``oned`` learned them when onebaton last started it, such as
#: ``3@10.0.0.21``, separated by blanks. The same name with ``.next`` is for the next start.
KNOWN_SERVERS = "/var/lib/onebaton/known-servers"
SECRETS_TIMEOUT_S = 60.0
FACTS_TIMEOUT_S = 20.0
#: For shipping the records that were written since the seed: usually few, after a weekend many.
SHIP_TIMEOUT_S = 3600.0
#: Seconds that another server's machine is given to answer a connection.
KNOCK_S = 5


def find_answering(
    ssh: Ssh,
    host: Host,
    places: Iterable[tuple[str, int]],
    *,
    patience_s: float,
    timeout_s: float,
    announce: str = "",
) -> list[tuple[str, int]]:
    """The addresses and ports that answer this machine; a refused connection is an answer.

    :param patience_s: for each address and port.
    :param announce: an address of the machine, announced to its neighbours first.
    """
    done = ssh.run(
        host,
        shell.script("node/knock.sh", patience_s=patience_s, own_address=announce),
        stdin="".join(f"{address} {port}\n" for address, port in places),
        timeout_s=timeout_s,
        what="trying which places answer",
    )
    found = (line.split() for line in done.stdout.splitlines())
    return [(address, int(port)) for address, port in found]


def write_auth(ssh: Ssh, host: Host, user: str, password: Secret) -> None:
    """Write ``one_auth`` for a new zone's first start, and give oneadmin an ssh key."""
    if "\n" in password.reveal() or not password.reveal():
        raise RefusedError(
            "the password of a new zone's oneadmin is empty or has several lines",
            resolution="Give zone.credentials.password another source or value.",
        )
    script = shell.script("node/write_auth.sh")
    stdin = f"{user}:{password.reveal()}\n"
    ssh.run(host, script, stdin=stdin, timeout_s=SECRETS_TIMEOUT_S, what="writing one_auth")


@dataclass(frozen=True, slots=True)
class FrontEndFiles:
    """What a front-end has besides its database, as archives that hold secrets.

    :param secrets: its ``.one`` and ``.ssh``.
    :param configuration: what was changed there, as ``changed_configuration.sh`` prints it.
    :param carried: what ``inventory.carried`` names; empty if nothing.
    """

    secrets: bytes
    configuration: bytes
    carried: bytes = b""


@dataclass(frozen=True, slots=True)
class SshFrontEnds(OnedService, FrontEnds):
    """Without a password for the database's user, each node gets a random one."""

    password: Secret | None
    seeding: Seeding

    def facts(self, host: Host) -> FrontEndFacts:
        script = facts_script(vips=self._vips, database=self.config.database.name)
        done = self.ssh.run(host, script, timeout_s=FACTS_TIMEOUT_S, what="looking at the machine")
        return understand(host.name, lambda: parse_facts(done.stdout))

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, FrontEndFacts | str]:
        return ask_each(hosts, self.facts)

    def wait_ready(self, host: Host, *, timeout_s: float) -> None:
        booted = "timeout 5 systemctl is-system-running --wait || true"
        script = f"{shell.script('node/sql.sh')}{booted}\nsql -e 'DO 1'"
        deadline = self.clock.monotonic() + timeout_s
        while (problem := self._not_ready(host, script)) is not None:
            self._wait(deadline, f"{host.name} to be ready", problem)

    def _not_ready(self, host: Host, script: str) -> str | None:
        try:
            done = self.ssh.run(
                host, script, timeout_s=FACTS_TIMEOUT_S, what="waiting for the boot", check=False
            )
        except (UnavailableError, DeadlineError) as error:
            return "; ".join([error.message, *error.details[-1:]])
        state = done.stdout.strip()
        if state not in ("running", "degraded"):
            return f"the boot is {state or 'not over'}"
        return None if done.status == 0 else "MariaDB does not answer"

    # Secrets: copied from node to node through memory, never onto a disk of this machine

    def read_files(self, host: Host, others: Sequence[Host] = ()) -> FrontEndFiles:
        """Read what a backup needs besides the database.

        :param others: machines that may have further carried files; theirs count first.
        """
        carried_files = carried.read_carried(self.ssh, [*others, host], self.config.fates)
        return FrontEndFiles(self._read_secrets(host), self._copier.read(host), carried_files)

    def write_files(self, files: FrontEndFiles, target: Host, *, accepted: Collection[str]) -> None:
        """Put secrets and other files in place that were read on another node.

        :param accepted: as for :meth:`inherit_configuration`, which says what it raises.
        """
        self._write_secrets(files.secrets, target)
        self._apply_inventory(files.carried, target)
        self._copier.write(files.configuration, [target], accepted)

    def _read_secrets(self, host: Host) -> bytes:
        script = shell.script("node/pack_secrets.sh")
        return read_archive(self.ssh, host, script, f"reading the secrets of {host.name}")

    def _write_secrets(self, packed: bytes, target: Host) -> str | None:
        """Unpack an archive of secrets; returns their digest."""
        done = self.ssh.run(
            target,
            shell.script(
                "node/unpack_secrets.sh", names=",".join([target.address, *self._vips.split()])
            ),
            stdin=packed,
            timeout_s=SECRETS_TIMEOUT_S,
            what="putting secrets in place",
        )
        return done.stdout.strip() or None

    def secret_digest(self, host: Host) -> str | None:
        script = f"{shell.script('node/secret_digest.sh')}\nsecret_digest"
        return self._run(host, script, "reading a digest").strip() or None

    def copy_secrets(self, source: Host, targets: Sequence[Host]) -> None:
        packed = self._read_secrets(source)
        digest = self.secret_digest(source)
        for target, written in on_all(targets, partial(self._write_secrets, packed)).items():
            if written != digest:
                raise StepFailedError(
                    f"the secrets of {target.name} are not those of {source.name} after copying",
                    details=["SHA-256 over /var/lib/one/.one differs"],
                    resolution="Run the same command again. If it fails again, find out what "
                    "writes to that folder.",
                )

    def set_password(self, host: Host, user: str, password: Secret) -> None:
        write_auth(self.ssh, host, user, password)

    # What an operator changed

    @property
    def _copier(self) -> ConfigurationCopier:
        return ConfigurationCopier(self.ssh, self.config, self.reporter)

    def changed_configuration(self, host: Host, image: bytes) -> tuple[ConfigChange, ...]:
        return self._copier.compare(host, image)

    def inherit_configuration(
        self, source: Host, targets: Sequence[Host], *, accepted: Collection[str]
    ) -> None:
        self._copier.copy(source, targets, accepted)

    def apply_inventory(self, sources: Sequence[Host], targets: Sequence[Host]) -> None:
        archive = carried.read_carried(self.ssh, sources, self.config.fates)
        on_all(targets, partial(self._apply_inventory, archive))

    def _apply_inventory(self, archive: bytes, target: Host) -> None:
        # The files come first: a mount may need its credentials.
        if archive:
            carried.write_carried(self.ssh, target, archive, self.config.fates)
        apply_declared(self.ssh, target, self.config.fates.declared)

    # The database

    def seed(self, source: Host, targets: Sequence[Host], *, timeout_s: float) -> None:
        self.seeding.seed(self.config.database.name, source, targets, timeout_s=timeout_s)

    def log_position(self, host: Host) -> LogPosition:
        return raft_log.position(self._db(host))

    def ship_log(
        self, source: Host, target: Host, *, up_to: int | None = None, keep_list: bool = False
    ) -> int:
        warn = self.reporter.warn
        with self._db(target).write_session(timeout_s=SHIP_TIMEOUT_S) as session:
            return raft_log.ship(
                self._db(source), session, warn=warn, up_to=up_to, keep_list=keep_list
            )

    def stored_zone(self, host: Host) -> Zone:
        return object_xml.read_zone(self._db(host))

    def table_checksums(self, host: Host) -> tuple[LogPosition, raft_log.Sums]:
        return raft_log.of_one(self._db(host))

    def checksums_at_equal_index(
        self, one: Host, other: Host
    ) -> tuple[tuple[LogPosition, raft_log.Sums], tuple[LogPosition, raft_log.Sums]]:
        return raft_log.of_two(self._db(one), self._db(other))

    def create_database(self, host: Host) -> None:
        name = self.config.database.name
        database = self._db(host)
        tables = database.administer(
            f"SELECT COUNT(*) FROM information_schema.tables "  # noqa: S608 - a checked name
            f"WHERE table_schema = '{name}'",
            what="looking for a database",
        )
        if tables != [("0",)]:
            raise RefusedError(
                f"{host.name} has a database {name!r} with tables already",
                resolution="A new zone begins with an empty one. If nothing of it is needed, run "
                f"there: mariadb -e 'DROP DATABASE {name}'",
            )
        database.administer(
            f"CREATE DATABASE IF NOT EXISTS `{name}` CHARACTER SET utf8mb4",
            what="creating the database",
        )

    # Configuration

    def configure(
        self,
        host: Host,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        found = self._run(host, shell.script("node/packaged_conf.sh"), "reading oned.conf")
        packaged, monitord, known = (
            base64.b64decode(line).decode("utf-8", "surrogateescape")
            for line in found.splitlines()[:3]
        )
        password = self.password or Secret(known or token_hex(20))
        managed = oned_conf.render_managed(
            self.config,
            password=password,
            server_id=server_id,
            election_timeout_ms=election_timeout_ms,
        )
        monitored_at = self.config.zone.monitored_at
        contents = [
            oned_conf.with_hostname(oned_conf.merge(packaged, managed), host.address, self.config),
            oned_conf.set_attribute(
                monitord, "NETWORK", "MONITOR_ADDRESS", monitored_at, file="monitord.conf"
            ),
            password.reveal(),
            " ".join(server.known_as for server in sorted(servers)),
            self.config.zone.name,
        ]
        self._give_access(host, password)
        lines = [base64.b64encode(text.encode("utf-8", "surrogateescape")) for text in contents]
        hook = oned_conf.hook_of(self.config, "leader")
        script = shell.script(
            "node/write_conf.sh",
            hook=str(PurePosixPath(HOOKS, hook.command or "")),
            interfaces=" ".join(interface for interface, _ in hook.vips),
        )
        self._run(host, script, "writing oned.conf", stdin=b"\n".join([*lines, b""]))

    def _give_access(self, host: Host, password: Secret) -> None:
        """Give the database's user this password, and access from this machine only."""
        user = f"{literal(self.config.database.user)}@'localhost'"
        word = literal(password.reveal())
        self._db(host).administer(
            f"CREATE USER IF NOT EXISTS {user} IDENTIFIED BY {word};\n"
            f"ALTER USER {user} IDENTIFIED BY {word};\n"
            f"GRANT ALL PRIVILEGES ON `{self.config.database.name}`.* TO {user};\n",
            what="giving oned access to the database",
        )

    def unreached(self, source: Host, target: Host, ports: Sequence[int]) -> tuple[int, ...]:
        answering = find_answering(
            self.ssh,
            source,
            [(target.address, port) for port in ports],
            patience_s=KNOCK_S,
            timeout_s=SHORT_TIMEOUT_S,
            announce=source.address,
        )
        found = {port for _, port in answering}
        return tuple(port for port in ports if port not in found)

    def note_known(self, host: Host, servers: Sequence[Server]) -> None:
        learn = f"{shell.script('node/unit.sh')}learn_servers"
        lines = [learn for server in servers if server.address == host.address]
        # A server that onebaton has not started, or that waits outside of the zone, has no file.
        lines.append(f"[ -e {KNOWN_SERVERS} ] || exit 0")
        for server in servers:
            listed = replace(server, foreseen_in=None).known_as
            lines.append(f"sed -i 's/{server.known_as}\\b/{listed}/' {KNOWN_SERVERS}")
        self._run(host, "\n".join(lines), "noting what oned knows")

    def note_parked(self, host: Host, at: float | None) -> None:
        script = shell.script("node/note_parked.sh", at="" if at is None else f"{at:.3f}")
        self._run(host, script, "noting that it is parked")
