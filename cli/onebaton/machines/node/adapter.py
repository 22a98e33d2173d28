"""What the parts of the port ``FrontEnds`` share on real nodes."""

from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.ports import Clock, Reporter
from onebaton.core.process import Input
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.mariadb import NodeDatabase


@dataclass(frozen=True)
class NodeAdapter:
    ssh: Ssh
    config: ClusterConfig
    reporter: Reporter
    clock: Clock

    @property
    def _vips(self) -> str:
        return " ".join(vip.address for vip in self.config.zone.vips)

    def _script(self, name: str, /, **parameters: object) -> str:
        ports = {"port": self.config.zone.port, "grpc_port": GRPC_PORT}
        known = {"vips": self._vips, "database": self.config.database.name, **ports}
        return shell.script(name, known, **parameters)

    def _db(self, host: SshTarget) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, self.config.database.name)

    def _run(self, host: SshTarget, script: str, what: str, *, stdin: Input | None = None) -> str:
        return self.ssh.run(host, script, stdin=stdin, what=what).stdout
