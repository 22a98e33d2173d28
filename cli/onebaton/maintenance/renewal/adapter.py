"""Reads and replaces the secret files of running nodes. They pass only through memory."""

from base64 import b64decode
from collections.abc import Collection

from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.errors import StepFailedError
from onebaton.core.model.facts import ServedCertificate
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import Files, pack_files, read_files
from onebaton.machines.node_files.overlay.model import SERVICES
from onebaton.machines.node_files.secrets import read_passwords
from onebaton.maintenance.renewal.certificates import describe_served

INSTALL_TIMEOUT_S, RELOAD_S = 180.0, 30.0


class SecretFiles(NodeAdapter):
    def read(self, host: SshTarget, names: Collection[str]) -> Files:
        """The carried certificates and keys, and these files."""
        fates, named = self.config.fates, "\n".join(f"/{name}" for name in names)
        script = self._script(
            "maintenance/renewal/pack.sh", searched="\n".join(fates.carried), named=named
        )
        archive = read_archive(self.ssh, host, script, f"reading the certificates of {host.name}")
        files = parse_or_raise(host.name, lambda: read_files(archive)).items()
        return {n: file for n, file in files if n in names or fates.fate_of(f"/{n}") == "carried"}

    def read_passwords(self, host: SshTarget) -> list[Secret]:
        return read_passwords(self.ssh, host)

    def list_served(self, host: SshTarget) -> tuple[ServedCertificate, ...]:
        output = self._run(
            host, self._script("maintenance/renewal/served.sh"), "asking for certificates"
        )
        rows = sorted(line.split("\t") for line in output.splitlines())
        found = (describe_served(int(port), unit, b64decode(pem)) for port, unit, pem in rows)
        return parse_or_raise(host.name, lambda: tuple(filter(None, found)))

    def install(self, host: SshTarget, files: Files, replaced: Collection[int]) -> None:
        """Returns when no port serves a certificate with one of these serial numbers."""
        outdated = [one for one in self.list_served(host) if one.serial in replaced]
        units = {one.unit for one in outdated} - {"-"} | {
            SERVICES[n] for n in files if n in SERVICES
        }
        fates = self.config.fates
        own = {*fates.baked_names("unit"), *(f"{name}.service" for name in fates.packages)}
        script = self._script(
            "maintenance/renewal/install.sh",
            restarted=" ".join(sorted(units)),
            reloaded=" ".join(sorted(own - units)),
        )
        stdin, what = pack_files(files), "renewing secrets"
        self.ssh.run(host, script, stdin=stdin, timeout_s=INSTALL_TIMEOUT_S, what=what)

        def poll() -> Pending | None:
            served = self.list_served(host)
            renewed = {one.port for one in served if one.serial not in replaced}
            answering = {one.port for one in served}
            late = [
                f"{one.unit} on port {one.port} serves "
                f"{'the old' if one.port in answering else 'no'} certificate"
                for one in outdated
                if one.port not in renewed
            ]
            return Pending(", ".join(late)) if late else None

        wait_for(
            f"{host.name} to serve the renewed certificate",
            poll,
            self.clock,
            self.reporter,
            timeout_s=RELOAD_S * self.config.deadline_factor,
            error=StepFailedError,
            resolution="The files are renewed there. Restart that service, and run the same "
            "command again.",
        )
