"""What the zone's administrator does: runs onebaton, and edits ``cluster.yaml``."""

import contextlib
import re
import secrets
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from ruamel.yaml import YAML
from tests.e2e.running import Outcome, Running, run
from tests.real.cloud import CANARY
from tests.real.estate import Estate
from tests.real.hand_built import SHARED
from tests.real.images import SCRIPTS
from tests.real.packages import LATEST, Packages

#: Exit statuses of onebaton.
FAILED, CHANGES, REFUSED = 1, 3, 4
COMMAND_TIMEOUT_S = 1800.0


@dataclass(frozen=True)
class Administrator:
    """Uses only the command line and the configuration file.

    :param transcript: file to which each command and its output are appended.
    :param program: the onebaton that runs ``adopt`` and ``assess``.
    """

    estate: Estate
    packages: Packages
    transcript: Path
    program: Path = Path(sys.executable).parent / "onebaton"

    @property
    def config(self) -> Path:
        return self.estate.folder / "cluster.yaml"

    def onebaton(self, *words: str, status: int = 0) -> Outcome:
        """Run a command on the cluster, and require its exit status."""
        return self.run_command(self.estate.command(*words), status)

    def run(self, *words: str) -> Outcome:
        """Run a command whose exit status does not matter."""
        argv = self.estate.command(*words)
        outcome = run(argv, timeout_s=COMMAND_TIMEOUT_S)
        return self.record(argv, outcome, status=outcome.status)

    @contextlib.contextmanager
    def running(self, *words: str) -> Iterator[Running]:
        """Start a command. However the block ends, the command ends too, and is recorded."""
        command = Running(argv := self.estate.command(*words))
        try:
            yield command
        finally:
            command.process.kill()
            outcome = command.finish()
            self.record(argv, outcome, status=outcome.status)

    def assess(self, version: str, *options: str, status: int) -> Outcome:
        """In the lab's directory."""
        argv = self.assess_command(version, *options)
        outcome = run(argv, cwd=self.estate.folder, timeout_s=COMMAND_TIMEOUT_S)
        return self.record(argv, outcome, status=status)

    def assess_command(self, version: str, *options: str) -> list[str]:
        """With the lab's packages, unless the options name others."""
        repository = str(self.packages.repository(version)["url"])
        return self._address("assess", "--version", version, "--repository", repository, *options)

    def adopt_command(self, *options: str) -> list[str]:
        return self._address("adopt", "--out", str(self.config), "--force", *options)

    def _address(self, command: str, *options: str) -> list[str]:
        """A command that gets the zone's address and logins instead of ``cluster.yaml``."""
        estate = self.estate
        return [
            *(str(self.program), command),
            estate.own_address or estate.vips[0],
            *("--password-file", str(estate.folder / "oneadmin_password")),
            *("--ssh-key", str(estate.folder / "ssh_key")),
            *options,
        ]

    def adopt(
        self, *options: str, upgrades_hosts: bool = False, keeps_repository: bool = False
    ) -> Outcome:
        """Write ``cluster.yaml`` with ``onebaton adopt``, then complete it.

        :param upgrades_hosts: keep that section; without it, the file is as older ones are.
        """
        estate = self.estate
        outcome = self.run_command(self.adopt_command(*options), status=0)
        password = estate.folder / "backup_password"
        password.touch(0o600)
        password.write_text(secrets.token_hex(16))
        with self.edit() as settings:
            image = settings["image"]
            if not keeps_repository:
                image["repository"] = self.packages.repository(image["version"])
            image["scripts"] = [str(SCRIPTS / name) for name in estate.image_scripts]
            settings["network"]["generations"] = {name: estate.addresses(name) for name in "ab"}
            settings["verify"] = {"template": CANARY}
            settings["backup"] = {"repository": "backups", "password": {"file": password.name}}
            settings["state"] = "state"
            if not upgrades_hosts:
                del settings["hypervisors"]
        return outcome

    def install_podman(self, *addresses: str) -> None:
        """The lab's hosts need runc for this kernel's control groups."""
        for address in addresses:
            self.estate.run_script(address, "install_podman.sh")

    def accept_proposals(self) -> int:
        """Accept every entry of the inventory that needs a decision; returns their number."""
        entry = re.compile(r"^( +)# - ", re.MULTILINE)
        text, count = entry.subn(r"\1- ", self.config.read_text())
        self.config.write_text(text)
        return count

    def complete_single(self) -> None:
        """Decide what ``adopt`` leaves open for a single front-end."""
        estate = self.estate
        self.accept_proposals()
        self.choose_release(LATEST, self.packages.newest_debian)
        with self.edit() as settings:
            settings["zone"]["size"] = estate.size
            settings["zone"]["vip"]["address"] = f"{estate.vips[0]}/24"
            if estate.size > 1:
                links = [{"path": "/var/lib/one/datastores/1", "target": SHARED}]
                settings["inventory"]["declared"]["links"] = links

    def choose_release(self, version: str, debian: int = 12) -> None:
        """Set the release and its repository."""
        with self.edit() as settings:
            settings["image"]["version"] = version
            settings["image"]["repository"] = self.packages.repository(version, debian)

    def sync_drivers(self, *, sync: bool) -> None:
        """Say whether rollouts update the hypervisors' drivers."""
        with self.edit() as settings:
            settings["rollout"] = {"hypervisors": {"sync": sync}}

    @contextlib.contextmanager
    def edit(self) -> Iterator[dict]:
        """Change ``cluster.yaml``."""
        yaml = YAML()
        yaml.indent(sequence=4, offset=2)
        settings = yaml.load(self.config)
        yield settings
        yaml.dump(settings, self.config)

    def run_command(self, argv: list[str], status: int = 0) -> Outcome:
        return self.record(argv, run(argv, timeout_s=COMMAND_TIMEOUT_S), status=status)

    def record(self, argv: list[str], outcome: Outcome, *, status: int) -> Outcome:
        """Add a command to the transcript, and require its exit status."""
        text = f"$ {' '.join(argv)}\n{outcome.err}{outcome.out}exit status {outcome.status}\n\n"
        with self.transcript.open("a") as file:
            file.write(text)
        assert outcome.status == status, text
        return outcome
