"""Prepares a node for ``oned``: its database, the database's user, and its configuration."""

import base64
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import PurePosixPath
from secrets import token_hex

from onebaton import shell
from onebaton.errors import RefusedError
from onebaton.model.facts import HOOKS
from onebaton.model.node import SshTarget
from onebaton.model.secret import Secret
from onebaton.model.zone import Server
from onebaton.node.config import oned_conf
from onebaton.node.database.mariadb import NodeDatabase, literal
from onebaton.node.service.service import OnedService


@dataclass(frozen=True)
class NodeSetup(OnedService):
    """Without a password for the database's user, each node gets a random one."""

    password: Secret | None

    def create_database(self, host: SshTarget) -> None:
        database, name = self._db(host), self.config.database.name
        tables = database.administer(
            f"SELECT COUNT(*) FROM information_schema.tables "  # noqa: S608 - a checked name
            f"WHERE table_schema = '{name}'",
            what="checking for a database",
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

    def configure(
        self,
        host: SshTarget,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        config, run = self.config, partial(self.ssh.run, host)
        found = run(shell.script("node/config/packaged_conf.sh"), what="reading oned.conf").stdout
        packaged, monitord, known = (
            base64.b64decode(line).decode("utf-8", "surrogateescape")
            for line in found.splitlines()[:3]
        )
        password = self.password or Secret(known or token_hex(20))
        managed = oned_conf.render_managed(
            config, password=password, server_id=server_id, election_timeout_ms=election_timeout_ms
        )
        monitored_at = config.zone.monitored_at
        contents = [
            oned_conf.with_hostname(oned_conf.merge(packaged, managed), host.address, config),
            oned_conf.set_attribute(
                monitord, "NETWORK", "MONITOR_ADDRESS", monitored_at, file="monitord.conf"
            ),
            password.reveal(),
            " ".join(server.known_as for server in sorted(servers)),
            config.zone.name,
        ]
        _grant_access(self._db(host), config.database.user, password)
        lines = [base64.b64encode(text.encode("utf-8", "surrogateescape")) for text in contents]
        hook = oned_conf.hook_of(config, "leader")
        script = shell.script(
            "node/config/write_conf.sh",
            hook=str(PurePosixPath(HOOKS, hook.command or "")),
            interfaces=" ".join(interface for interface, _ in hook.vips),
        )
        run(script, what="writing oned.conf", stdin=b"\n".join([*lines, b""]))


def _grant_access(database: NodeDatabase, name: str, password: Secret) -> None:
    """Give the database's user this password, and access from this machine only."""
    user = f"{literal(name)}@'localhost'"
    quoted = literal(password.reveal())
    database.administer(
        f"CREATE USER IF NOT EXISTS {user} IDENTIFIED BY {quoted};\n"
        f"ALTER USER {user} IDENTIFIED BY {quoted};\n"
        f"GRANT ALL PRIVILEGES ON `{database.name}`.* TO {user};\n",
        what="giving oned access to the database",
    )
