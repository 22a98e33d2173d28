"""The port ``FrontEndDatabase`` on real nodes."""

from collections.abc import Sequence
from dataclasses import dataclass

from onebaton.core.errors import RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.seeding.seed import Seeding


@dataclass(frozen=True)
class NodeSeeding(NodeAdapter):
    seeding: Seeding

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

    def seed(self, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float) -> None:
        self.seeding.seed(self.config.database.name, source, targets, timeout_s=timeout_s)
