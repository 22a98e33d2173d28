"""Dumps of databases that were rolled back. They hold secrets, so they stay on the front-ends."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.seeding.seed import dump_script
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes

DIRECTORY = "/var/lib/onebaton/rolled-back"


@dataclass(frozen=True)
class SshDumps:
    """The port ``Dumps``."""

    nodes: NewNodes
    reporter: Reporter

    def keep_dump(self, source: SshTarget, targets: Sequence[SshTarget], name: str) -> str:
        path = f"{DIRECTORY}/{name}.sql.gz"
        self._send(source, dump_script(self.nodes.database.name, "gzip"), targets, path)
        return path

    def copy_dumps(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        listing = f"ls {DIRECTORY}/*.sql.gz 2>/dev/null || true"
        for path in self.nodes.run(source, listing, "listing dumps").splitlines():
            self._send(source, f"cat {shlex.quote(path)}", targets, path)

    def remove_dumps(self, host: SshTarget) -> None:
        self.nodes.run(host, f"rm -rf {DIRECTORY}", "removing the dumps of earlier rollbacks")

    def _send(
        self, source: SshTarget, script: str, targets: Sequence[SshTarget], path: str
    ) -> None:
        ssh, timeout_s = self.nodes.ssh, ONEDB_TIMEOUT_S
        dump = ssh.pipe(source, script, stdin=False, timeout_s=timeout_s)
        store = shell.script("upgrade/cutover/nodes/store_dump.sh", path=path)
        SeedByPipes(ssh, self.reporter).fill(
            source.name, dump, targets, store, timeout_s=timeout_s, doing="storing a dump on"
        )
