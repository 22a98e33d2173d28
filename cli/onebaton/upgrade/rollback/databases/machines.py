"""The scripts of a rollback, on the machines of both generations."""

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Literal

from onebaton.core import shell
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.machines.node.database.mariadb import derive_name
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node.seeding.seed import dump_script
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollback.model import Sides

#: A database on an old server; ``places.sh`` describes them.
Place = Literal["own", "converted"]


@dataclass(frozen=True, slots=True)
class Machines:
    """``is_clone``: the hypervisors in the database are production's, and are never contacted."""

    nodes: NewNodes
    reporter: Reporter
    is_clone: bool = False

    def name(self, purpose: str) -> str:
        own = self.nodes.database.name
        return own if purpose == "own" else derive_name(own, f"_{purpose}")

    def script(self, name: str, /, **parameters: object) -> str:
        places = {place: self.name(place) for place in ("converted", "original")}
        places["scratch"] = self.name("trial")
        known = {"database": self.name("own"), "ssh_port": self.nodes.ssh_port, **places}
        return shell.script(name, known, **parameters)

    def run(self, host: SshTarget, script: str, what: str, stdin: bytes | str | None = None) -> str:
        timeout_s = LONG_TIMEOUT_S * self.nodes.ssh.deadline_factor
        return self.nodes.run(host, script, what, stdin=stdin, timeout_s=timeout_s)

    def connect(
        self, sides: Sides, place: Place, closing: ExitStack, *, may_write: bool
    ) -> OldDatabases:
        script = self.script(
            "upgrade/rollback/databases/client.sh",
            place=place,
            mode="write" if may_write else "query",
        )
        hosts = sides.old if may_write else sides.old[:1]
        return OldDatabases(self.nodes.ssh, hosts, script, closing, has_log=sides.has_log)

    def send(
        self, source: SshTarget, place: Place, targets: Sequence[SshTarget], into: str
    ) -> None:
        """Load an old server's database into the MariaDB database ``into`` of other machines."""
        ssh, timeout_s = self.nodes.ssh, ONEDB_TIMEOUT_S
        places = self.script("upgrade/rollback/databases/places.sh")
        script = f"{places}use {place}\n{dump_script(self.name(place), 'gzip')}"
        dump = ssh.pipe(source, script, stdin=False, timeout_s=timeout_s)
        load = self.script("upgrade/rollback/databases/load.sh", target=into)
        SeedByPipes(ssh, self.reporter).fill(
            source.name, dump, targets, load, timeout_s=timeout_s, doing="copying the database to"
        )
