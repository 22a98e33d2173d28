"""Copies the database that a server's ``oned`` uses: SQLite, or MariaDB or MySQL on any machine.

Unlike a seed, it needs no login as the database's root. ``assess`` reads clouds with it that a
rollout could not take over.
"""

from dataclasses import dataclass
from typing import Self

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.mariadb import SLOWEST_BYTES_S, WHOLE_S
from onebaton.machines.node.seeding.seed import SeedFacts, load_script
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes


@dataclass(frozen=True, slots=True)
class OnedDatabase:
    server: SshTarget
    facts: SeedFacts

    @classmethod
    def check(cls, ssh: Ssh, server: SshTarget) -> Self:
        """Raise an error unless the database can be read."""
        script = shell.script("machines/node/seeding/as_oned.sh", mode="check")
        output = ssh.run(server, script, timeout_s=WHOLE_S, what="reading the database").stdout
        return cls(server, parse_or_raise(server.name, lambda: _parse(output, server)))

    def copy(self, pipes: SeedByPipes, target: SshTarget, name: str) -> None:
        """Load it into a new database on the target."""
        timeout_s = WHOLE_S + self.facts.size / SLOWEST_BYTES_S
        script = shell.script("machines/node/seeding/as_oned.sh", mode="dump")
        dump = pipes.ssh.pipe(self.server, script, stdin=False, timeout_s=timeout_s)
        load = load_script(name, self.facts, self.server.name, via="pipe")
        pipes.fill(self.server.name, dump, [target], load, timeout_s=timeout_s)


def _parse(output: str, server: SshTarget) -> SeedFacts:
    charset, collation, size = output.split()
    # The script packs with gzip, which every machine has.
    return SeedFacts(charset, collation, int(size), lacking={server.name: ["zstd"]})
