"""Prepares a node for ``oned``: its configuration, its database user, and the inventory."""

import base64
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import PurePosixPath
from secrets import token_hex

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.model.facts import HOOKS
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import GRPC_PORT, Server
from onebaton.core.util import oned_syntax
from onebaton.machines.node import oned_conf
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.database.mariadb import NodeDatabase, literal
from onebaton.machines.node.files import File, read_files
from onebaton.machines.node_files import carried
from onebaton.machines.node_files.changes import STATEMENT_FILES
from onebaton.machines.node_files.declared import apply_declared
from onebaton.machines.node_files.edits import has_edits_of
from onebaton.machines.node_files.firewall import apply_firewall
from onebaton.machines.node_files.inherit import NodeChanges
from onebaton.machines.node_files.settings.three_way import carry_over
from onebaton.machines.node_files.simulation import install_simulator, with_simulated_drivers
from onebaton.supervisor.settings import Settings


@dataclass(frozen=True)
class NodeSetup(NodeChanges):
    """Without a password for the database's user, each node gets a random one."""

    password: Secret | None

    def configure(
        self,
        host: SshTarget,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        config, run = self.config, partial(self.ssh.run, host)
        found = run(
            shell.script("machines/node_files/present_conf.sh"), what="reading oned.conf"
        ).stdout
        present, former, basis, monitord, known = (
            base64.b64decode(line).decode("utf-8", "surrogateescape")
            for line in found.splitlines()[:5]
        )
        oned = self._with_inherited(host, present, former, basis)
        if config.clone is not None:
            install_simulator(self.ssh, host)
            vip = config.zone.vips[0].address
            oned, monitord = with_simulated_drivers(oned, monitord, vip)
        password = self.password or Secret(known or token_hex(20))
        managed = oned_conf.render_managed(
            config, password=password, server_id=server_id, election_timeout_ms=election_timeout_ms
        )
        if known and (reset := oned_conf.list_reset(present, managed)):
            self.reporter.warn(
                f"oned.conf on {host.name} gets the values of cluster.yaml in place of "
                + ", ".join(reset)
            )
        monitored_at = config.zone.monitored_at
        contents = [
            oned_conf.with_hostname(oned_conf.merge(oned, managed), host.address, config),
            oned_conf.set_attribute(
                monitord, "NETWORK", "MONITOR_ADDRESS", monitored_at, file="monitord.conf"
            ),
            password.reveal(),
            " ".join(server.known_as for server in sorted(servers)),
            config.zone.name,
            self._describe_zone(host, server_id, election_timeout_ms).to_json(),
        ]
        _grant_access(self._db(host), config.database.user, password)
        lines = [base64.b64encode(text.encode("utf-8", "surrogateescape")) for text in contents]
        hook = oned_conf.hook_of(config, "leader")
        script = shell.script(
            "machines/node_files/write_conf.sh",
            hook=str(PurePosixPath(HOOKS, hook.command or "")),
            interfaces=" ".join(interface for interface, _ in hook.vips),
        )
        run(script, what="writing oned.conf", stdin=b"\n".join([*lines, b""]))

    def _describe_zone(self, host: SshTarget, server_id: int, election_timeout_ms: int) -> Settings:
        """What the node's supervisor has to know."""
        config = self.config
        settings = Settings(
            address=host.address,
            server_id=server_id,
            zone_id=config.zone.id,
            port=config.zone.port,
            grpc_port=GRPC_PORT,
            database=config.database.name,
            election_timeout_ms=election_timeout_ms,
            vips={vip.cidr: vip.interface for vip in config.zone.vips},
            broadcast_timeout_ms=config.oned.broadcast_timeout_ms,
        )
        if config.monitoring is None or (image := self.sources.find_image(host)) is None:
            return settings
        return replace(
            settings,
            metrics_port=config.monitoring.port,
            metrics_clients=[*map(str, config.monitoring.clients)],
            image=image.short,
            version=image.version,
            certificates_script=shell.script("maintenance/renewal/served.sh"),
        )

    def check_syntax(self, host: SshTarget) -> None:
        for name, file in self.read_named([host], STATEMENT_FILES).items():
            if not file.link:
                oned_syntax.parse(file.text, file=f"/{name} on {host.name}")

    def _with_inherited(self, host: SshTarget, present: str, former: str, basis: str) -> str:
        """The node's ``oned.conf``, with the changes that it has inherited since it was written."""
        if former == basis:
            return present
        if former == present:
            return basis
        merged = carry_over(former, basis, present, file="oned.conf")
        if not merged.conflicts:
            return merged.text
        # The inherited value wins, because all servers need the same.
        self.save_overwritten(host, {"etc/one/oned.conf": File(b"").with_text(present)})
        return carry_over(former, present, basis, file="oned.conf").text

    def _save_carried_edits(self, target: SshTarget, archive: bytes) -> None:
        coming = read_files(archive)
        script = shell.script(
            "machines/node_files/changed_carried.sh", digest=carried.identify(archive)
        )
        names = self._run(target, script, "looking for edited files", stdin="\n".join(coming))
        changed = self.read_named([target], names.splitlines())
        edits = {n: f for n, f in changed.items() if not has_edits_of(n, None, f, coming.get(n))}
        self.save_overwritten(target, edits)

    def apply_inventory(self, sources: Sequence[SshTarget], targets: Sequence[SshTarget]) -> None:
        archive = carried.read_carried(self.ssh, sources, self.config.fates)
        origins = [source.name for source in sources]
        on_all(targets, partial(self.write_inventory, archive, origins))

    def write_inventory(self, archive: bytes, origins: Sequence[str], target: SshTarget) -> None:
        apply_firewall(self.ssh, target, self.config)
        # The files come first: a mount may need its credentials.
        if archive:
            self._save_carried_edits(target, archive)
            carried.write_carried(self.ssh, target, archive, self.config.fates, origins)
        apply_declared(self.ssh, target, self.config.fates.declared)
        if units := self.config.fates.baked_names("unit"):
            script = shell.script("machines/node_files/start_failed.sh", units="\n".join(units))
            timeout_s = SHORT_TIMEOUT_S * (1 + len(units))
            self.ssh.run(target, script, timeout_s=timeout_s, what="starting the baked units")
        if self.config.inventory is not None and self.config.clone is None:
            script = shell.script("machines/node_files/start_held.sh")
            self.ssh.run(target, script, timeout_s=60, what="starting the baked services")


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
