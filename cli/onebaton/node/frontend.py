"""Front-end machines over ssh: the port ``FrontEnds`` on real nodes."""

import base64
import os
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from secrets import token_hex

from onebaton import shell
from onebaton.config.schema import ClusterConfig
from onebaton.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.model import (
    GRPC_PORT,
    HOOKS,
    ConfigChange,
    FrontEndFacts,
    Host,
    LogPosition,
    Secret,
    Server,
)
from onebaton.node import configuration, object_xml, oned_conf, raft_log
from onebaton.node.facts import ask_each, facts_script, parse_facts, understand
from onebaton.node.mariadb import NodeDatabase, literal
from onebaton.node.oned_log import hide_secrets
from onebaton.node.seed import Seeding
from onebaton.node.ssh import Ssh, explain_status
from onebaton.parallel import on_each
from onebaton.ports import Clock, FrontEnds, Reporter

#: Holds the zone's servers as ``oned`` learned them when onebaton last started it, such as
#: ``3@10.0.0.21``, separated by blanks. The same name with ``.next`` is for the next start.
KNOWN_SERVERS = "/var/lib/onebaton/known-servers"
#: Secrets are held in memory; a larger folder holds something else.
LIMIT_BYTES = 64 * 1024 * 1024
SECRETS_TIMEOUT_S = 60.0
FACTS_TIMEOUT_S = 20.0
SHORT_TIMEOUT_S = 30.0
#: For shipping the records that were written since the seed: usually few, after a weekend many.
BENEATH_TIMEOUT_S = 3600.0
#: Seconds that another server's machine is given to answer a connection.
KNOCK_S = 5
#: Seconds between two looks while waiting.
LOOK_S = 0.5
#: This much of a stop's time is reserved for SIGKILL and cleaning up.
LAST_RESORT_S = 30.0
#: Seconds in which a server that is stopped for good answers requests in progress.
DRAIN_S = 0.2
#: Seconds after a leader's drain in which its followers still confirm records.
AFTER_DRAIN_S = 0.15
#: Exit statuses of scripts: ``oned`` did not answer in time; it ended instead of starting.
TOO_SLOW, ENDED = 91, 92

#: Prints the last lines of what ``oned`` said; they may hold secrets.
LOG_SCRIPT = """journalctl -u opennebula.service -n 15 -o cat --no-pager 2>/dev/null || true
tail -n 40 /var/log/one/oned.log 2>/dev/null || true
"""


def explain_end(said: str) -> list[str]:
    """The lines printed by :data:`LOG_SCRIPT` that say why ``oned`` ended, without secrets."""
    lines = [line for line in said.splitlines() if line.strip()]
    errors = [line for line in lines if "[E]" in line or "Error" in line or "Cannot" in line]
    return [hide_secrets(line) for line in (errors or lines)[-8:]]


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
class SshFrontEnds(FrontEnds):
    """Without a password for the database's user, each node gets a random one."""

    ssh: Ssh
    config: ClusterConfig
    password: Secret | None
    seeding: Seeding
    reporter: Reporter
    clock: Clock

    @property
    def _vips(self) -> str:
        """All virtual IPs, as scripts take them."""
        return " ".join(vip.address for vip in self.config.zone.vips)

    def facts(self, host: Host) -> FrontEndFacts:
        script = facts_script(vips=self._vips, database=self.config.database.name)
        done = self.ssh.run(host, script, timeout_s=FACTS_TIMEOUT_S, what="looking at the machine")
        return understand(host.name, lambda: parse_facts(done.stdout))

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, FrontEndFacts | str]:
        return ask_each(hosts, self.facts)

    def wait_ready(self, host: Host, *, timeout_s: float) -> None:
        script = f"{shell.script('node/sql.sh')}systemctl is-system-running || true\nsql -e 'DO 1'"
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

    def _write_secrets(self, packed: bytes, target: Host) -> str:
        """Unpack an archive of secrets; returns their digest."""
        return self.ssh.run(
            target,
            shell.script("node/unpack_secrets.sh"),
            stdin=packed,
            timeout_s=SECRETS_TIMEOUT_S,
            what="putting secrets in place",
        ).stdout

    def copy_secrets(self, source: Host, targets: Sequence[Host]) -> None:
        packed = self._read_secrets(source)
        script = f"{shell.script('node/secret_digest.sh')}\nsecret_digest"
        digest = self._run(source, script, "reading a digest")
        for target in targets:
            if self._write_secrets(packed, target) != digest:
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
        self, source: Host, target: Host, *, up_to: int | None = None, beneath: bool = False
    ) -> int:
        origin, database, warn = self._db(source), self._db(target), self.reporter.warn
        if not beneath:
            return raft_log.ship(origin, database, warn=warn, up_to=up_to)
        with database.session(timeout_s=BENEATH_TIMEOUT_S) as session:
            return raft_log.ship(origin, session, warn=warn, up_to=up_to, keep_list=True)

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

    def _db(self, host: Host) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, self.config.database.name)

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
        learn = f"mv -f {KNOWN_SERVERS}.next {KNOWN_SERVERS}"
        lines = [learn for server in servers if server.address == host.address]
        for server in servers:
            listed = replace(server, foreseen_in=None).known_as
            lines.append(f"sed -i 's/{server.known_as}\\b/{listed}/' {KNOWN_SERVERS}")
        self._run(host, "\n".join(lines), "noting what oned knows")

    def note_parked(self, host: Host, at: float | None) -> None:
        script = shell.script("node/note_parked.sh", at="" if at is None else f"{at:.3f}")
        self._run(host, script, "noting that it is parked")

    # Starting oned

    def start(self, host: Host, *, timeout_s: float) -> None:
        deadline = self.clock.monotonic() + timeout_s
        script = shell.script("node/start.sh", address=host.address)
        self._run(host, script, "starting opennebula.service")
        while True:
            seen = self._look(host)
            if seen["ActiveState"] == "active" and int(seen["listening"]) > 0:
                return
            ended = seen["ActiveState"] == "failed" or seen["SubState"] == "auto-restart"
            if ended or (seen["ActiveState"] == "inactive" and seen["Job"] in ("", "0")):
                raise self._failed_start(host, seen)
            self._wait(deadline, f"oned on {host.name} to start", seen["SubState"])

    def start_outside(
        self, host: Host, *, server: Server, servers: Sequence[Server], timeout_s: float
    ) -> None:
        database = self._db(host)
        lists = (servers, object_xml.held(server))
        statements = [object_xml.statement(database, one, enabled=False) for one in lists]
        script = shell.script(
            "node/start_outside.sh",
            vips=self._vips,
            port=self.config.zone.port,
            grpc_port=GRPC_PORT,
            database=self.config.database.name,
            address=host.address,
            timeout_ms=f"{timeout_s * 1000:.0f}",
        )
        done = self.ssh.run(
            host,
            script,
            stdin="".join(f"{statement}\n" for statement in statements),
            timeout_s=timeout_s + SHORT_TIMEOUT_S,
            what="starting oned outside of the zone",
            check=False,
        )
        if done.status in (ENDED, TOO_SLOW):
            raise self._failed_start(host, self._look(host))
        if done.status != 0:
            raise explain_status(done, host, "starting oned outside of the zone")

    def _look(self, host: Host) -> dict[str, str]:
        """The unit's state; ``listening`` counts sockets on the API's port."""
        script = f"""systemctl show -p ActiveState,SubState,Result,Job opennebula.service
echo "listening=$(ss -Hltn 'sport = :{self.config.zone.port}' | wc -l)" """
        printed = self._run(host, script, "looking at opennebula.service")
        pairs = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
        # Older versions of systemd leave out empty values.
        return {"Job": "", "Result": "", **pairs}

    def _failed_start(self, host: Host, seen: Mapping[str, str]) -> StepFailedError:
        """Stop the unit, so that systemd does not start it again later, and say why it failed."""
        self._run(host, "systemctl stop --no-block opennebula.service || true", "giving up a start")
        said = self._run(host, LOG_SCRIPT, "reading oned.log")
        resolution = f"Read /var/log/one/oned.log on {host.name}, then run the command again."
        if "Cannot start oned, opening lock file" in said:
            resolution = f"Another oned holds /var/lock/one/one on {host.name}: end it first."
        elif "Database version mismatch" in said:
            resolution = (
                "The image needs another database schema than onebaton noted for it: bake it again "
                "(`onebaton bake --force`), or add it again with the right --schema."
            )
        return StepFailedError(
            f"oned on {host.name} ended instead of starting ({seen['Result'] or 'no result'})",
            details=explain_end(said),
            resolution=resolution,
        )

    # Stopping oned

    def stop(self, host: Host, *, mask: bool, timeout_s: float) -> None:
        self.reporter.progress(f"waiting for oned on {host.name} to stop")
        if mask:
            self.cut_off_leader(host, drain_s=DRAIN_S)
        else:
            sigterm_s = f"{max(timeout_s - LAST_RESORT_S, timeout_s / 2):.0f}"
            script = shell.script("node/stop.sh", vips=self._vips, sigterm_s=sigterm_s)
            self._end(host, script, timeout_s)

    def cut_off_leader(self, host: Host, *, drain_s: float) -> None:
        look_s = 0.03  # one look for unanswered requests, with the pause after it
        script = shell.script(
            "node/cut_off.sh",
            vips=self._vips,
            port=self.config.zone.port,
            grpc_port=GRPC_PORT,
            looks=f"{drain_s * 5 / look_s:.0f}",
            looks_in_drain=f"{drain_s / look_s:.0f}",
            pause_s=look_s / 3,
        )
        self._end(host, script, 5 * drain_s + SHORT_TIMEOUT_S)

    def freeze(self, leader: Host, others: Sequence[Host], *, drain_s: float) -> None:
        # All are stopped at the same time: the observation before has opened the ssh connections.
        after_s = f"{drain_s + AFTER_DRAIN_S:.3f}"
        follower = shell.script("node/freeze.sh", vips=self._vips, after_s=after_s)

        def end(host: Host) -> None:
            if host == leader:
                self.cut_off_leader(host, drain_s=drain_s)
            else:
                self._end(host, follower, drain_s + SHORT_TIMEOUT_S)

        outcomes = on_each([leader, *others], end)
        failed = {host.name: error for host, error in outcomes.items() if error is not None}
        if not failed:
            return
        details = [f"{host.name}: stopped" for host in outcomes if host.name not in failed]
        for name, error in failed.items():
            details += [f"{name}: {error.message}", *error.details[:3]]
        if all(isinstance(error, StepFailedError) for error in failed.values()):
            raise StepFailedError(
                f"{', '.join(failed)} did not stop",
                details=details,
                resolution="Log in there, end oned, take the virtual IP off, then run the same "
                "command again.",
            )
        raise UnavailableError(
            f"{', '.join(failed)} may still run",
            details=details,
            resolution="Reach the machine and stop oned there, or switch it off; then run the "
            "same command again.",
        )

    def _end(self, host: Host, script: str, timeout_s: float) -> None:
        self.ssh.run(host, script, timeout_s=timeout_s, what="stopping oned")

    def _run(self, host: Host, script: str, what: str, *, stdin: bytes | None = None) -> str:
        return self.ssh.run(host, script, stdin=stdin, timeout_s=SHORT_TIMEOUT_S, what=what).stdout

    def _wait(self, deadline: float, what: str, seen: str) -> None:
        """Report what is waited for, and sleep; DeadlineError if the deadline is over."""
        if self.clock.monotonic() > deadline:
            raise DeadlineError(
                f"waited in vain for {what}",
                details=[f"last seen: {seen}"],
                resolution="Look at the machine, then run the same command again.",
            )
        self.reporter.progress(f"waiting for {what} ({seen})")
        self.clock.sleep(LOOK_S)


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
