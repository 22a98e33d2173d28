"""Front-end machines over ssh: the port ``FrontEnds`` on real nodes."""

import base64
import os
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
from onebaton.node import configuration, object_xml, oned_conf, raft_log
from onebaton.node.facts import ask_each, facts_script, parse_facts, understand
from onebaton.node.mariadb import literal
from onebaton.node.seed import Seeding
from onebaton.node.service import SHORT_TIMEOUT_S, OnedService
from onebaton.node.ssh import Ssh
from onebaton.parallel import on_all
from onebaton.ports import FrontEnds

#: Holds the zone's servers as ``oned`` learned them when onebaton last started it, such as
#: ``3@10.0.0.21``, separated by blanks. The same name with ``.next`` is for the next start.
KNOWN_SERVERS = "/var/lib/onebaton/known-servers"
#: Secrets are held in memory; a larger folder holds something else.
LIMIT_BYTES = 64 * 1024 * 1024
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
    """What a front-end has besides its database, as two archives that hold secrets.

    :param secrets: its ``.one`` and ``.ssh``.
    :param configuration: what was changed there, as ``changed_configuration.sh`` prints it.
    """

    secrets: bytes
    configuration: bytes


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

    def read_files(self, host: Host) -> FrontEndFiles:
        """Read what a backup needs besides the database."""
        return FrontEndFiles(self._read_secrets(host), self._read_configuration(host))

    def write_files(self, files: FrontEndFiles, target: Host, *, accepted: Collection[str]) -> None:
        """Put secrets and changed configuration files in place that were read on another node.

        :param accepted: as for :meth:`inherit_configuration`, which says what it raises.
        """
        self._write_secrets(files.secrets, target)
        self._inherit(files.configuration, "the backup", [target], accepted)

    def _read_secrets(self, host: Host) -> bytes:
        script = shell.script("node/pack_secrets.sh")
        return self._read_archive(host, script, f"reading the secrets of {host.name}")

    def _write_secrets(self, packed: bytes, target: Host) -> str | None:
        """Unpack an archive of secrets; returns their digest."""
        done = self.ssh.run(
            target,
            shell.script("node/unpack_secrets.sh"),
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

    def _read_archive(self, source: Host, script: str, what: str) -> bytes:
        """What a script prints; its files may hold secrets."""
        # By pipe() and not run(), whose errors show the output.
        packed = bytearray()
        with self.ssh.pipe(source, script, stdin=False, timeout_s=SECRETS_TIMEOUT_S) as pipe:
            while part := os.read(pipe.stdout.fileno(), 1 << 20):
                packed += part
                if len(packed) > LIMIT_BYTES:
                    raise StepFailedError(
                        f"{what}: more than {LIMIT_BYTES >> 20} MiB",
                        resolution="Move files that do not belong there out of /etc/one, and out "
                        "of .one, .ssh and remotes in /var/lib/one.",
                    )
            pipe.finish(timeout_s=SECRETS_TIMEOUT_S, what=what)
        return bytes(packed)

    def set_password(self, host: Host, user: str, password: Secret) -> None:
        write_auth(self.ssh, host, user, password)

    # What an operator changed

    def changed_configuration(self, host: Host, image: bytes) -> tuple[ConfigChange, ...]:
        return _inheritance(self._read_configuration(host), host.name, image).changes

    def _read_configuration(self, host: Host) -> bytes:
        script = shell.script("node/changed_configuration.sh")
        return self._read_archive(host, script, f"reading the configuration files of {host.name}")

    def inherit_configuration(
        self, source: Host, targets: Sequence[Host], *, accepted: Collection[str]
    ) -> None:
        try:
            edited = self._read_configuration(source)
        except StepFailedError as error:
            if configuration.unread(error).blocks(accepted):
                raise
            self.reporter.warn(
                "nothing of /etc/one is carried over, and no network file system is mounted: "
                f"{error.message}"
            )
            return
        self._inherit(edited, source.name, targets, accepted)

    def _inherit(
        self, edited: bytes, source: str, targets: Sequence[Host], accepted: Collection[str]
    ) -> None:
        mounts = understand(source, lambda: configuration.read_edited(edited)).mounts
        if mounts and configuration.MOUNTS not in accepted:
            self._mount(mounts, targets)
        names = ", ".join(target.name for target in targets)
        script = f"cat {configuration.OF_IMAGE} 2>/dev/null || true"
        image = self._read_archive(targets[0], script, f"reading the files of {names}")
        if not image:
            self.reporter.warn(
                f"what was changed in configuration files is not carried over to {names}: their "
                "image was baked by an earlier onebaton"
            )
            return
        found = _inheritance(edited, source, image)
        if lost := [one for one in found.changes if one.blocks(accepted)]:
            raise RefusedError(
                f"changed configuration files of {source} do not fit the new image",
                details=[f"{one}: {one.misfit}" for one in lost],
                resolution=configuration.WAY_OUT,
            )
        if not found.files and not found.removed:
            return
        script = shell.script("node/write_configuration.sh", removed="\n".join(found.removed))
        for target in targets:
            self.ssh.run(
                target,
                script,
                stdin=configuration.pack_files(found.files),
                timeout_s=SECRETS_TIMEOUT_S,
                what="writing configuration files",
            )
        for change in found.changes:
            if not change.misfit:
                self.reporter.note(f"carried over to {names}: {change}")

    def _mount(self, mounts: Sequence[str], targets: Sequence[Host]) -> None:
        script = shell.script("node/mount.sh", mounts="\n".join(mounts))
        for target in targets:
            try:
                self.ssh.run(
                    target,
                    script,
                    timeout_s=SHORT_TIMEOUT_S * (len(mounts) + 1),
                    what="mounting file systems",
                )
            except StepFailedError as error:
                raise StepFailedError(
                    f"{target.name} cannot mount a file system that the old servers have",
                    details=[*mounts, *error.details],
                    resolution="Let a script of image.scripts install what it needs (for NFS: "
                    "apt-get install -y nfs-common), and bake again; or do without it: "
                    f"--accept-loss {configuration.MOUNTS}",
                ) from error
            self.reporter.note(f"mounted on {target.name}: {', '.join(mounts)}")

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
            oned_conf.merge(packaged, managed),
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


def _inheritance(edited: bytes, source: str, image: bytes) -> configuration.Inheritance:
    """Which of the changes in an archive new nodes take over.

    :param source: where it is from, for messages.
    :param image: archive of the new nodes' own files.
    """
    return understand(
        source,
        lambda: configuration.inherit(
            configuration.read_edited(edited), configuration.read_files(image)
        ),
    )
