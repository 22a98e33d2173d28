"""The README's lab: a hand-built zone whose three front-ends become the hosts of the nodes."""

import contextlib
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

from ruamel.yaml import YAML
from tests.e2e.conftest import (
    OLD,
    SHORTEN_DELAYS,
    SHORTER,
    alone,
    forget_image,
    interrupted_by_sigterm,
)
from tests.e2e.foreign import MACHINES, NO_DNS, ForeignZone, built
from tests.e2e.lab import ROOT, Lab, standin_repository
from tests.e2e.podman_hosts import list_nodes
from tests.e2e.running import Outcome, run
from tests.real.images import PODMAN

#: The generation of the front-ends that onebaton did not create.
OWN = "own"
#: What ``image.scripts`` adds for the lab, by file name.
IMAGE_SCRIPTS = {"shorter.sh": SHORTER.format(start_delay_s=1), "no-dns.sh": NO_DNS}


class AdoptedLab(Lab):
    """A lab whose methods also reach the hand-built front-ends, and the nodes in them."""

    @property
    def hosts(self) -> dict[str, str]:
        """The container of each hand-built front-end, by address."""
        zone = ForeignZone(self)
        return {zone.address(machine): zone.container(machine) for machine in MACHINES}

    def addresses(self, generation: str) -> list[str]:
        return [*self.hosts] if generation == OWN else super().addresses(generation)

    def front_ends(self) -> list[str]:
        return [*self.hosts, *super().front_ends()]

    def containers(self) -> list[str]:
        return sorted(node for host in self.hosts.values() for node in list_nodes(host))

    def _container(self, address: str) -> str:
        return self.hosts.get(address) or super()._container(address)

    def adopt(self, version: str) -> Outcome:
        """Let ``onebaton adopt`` write ``cluster.yaml``."""
        program = str(Path(sys.executable).parent / "onebaton")
        logins = ("--password-file", "oneadmin_password", "--ssh-key", "ssh_key")
        return run([program, "adopt", self.vips[0], *logins, "--version", version], cwd=self.folder)

    def complete_draft(self) -> dict:
        """Accept each proposal, and correct the guesses for this lab. Returns the settings."""
        path, yaml = self.folder / "cluster.yaml", YAML()
        settings = yaml.load(re.sub(r"(?m)^( +)# - ", r"\1- ", path.read_text()))
        for name, script in IMAGE_SCRIPTS.items():
            (self.folder / name).write_text(script)
        settings["image"]["scripts"] = [*IMAGE_SCRIPTS]
        settings["image"]["repository"] = {"url": str(standin_repository())}
        settings["network"]["generations"] = {name: self.addresses(name) for name in "ab"}
        # All hosts share this machine's memory.
        settings["platform"]["memory_mib"] = 768
        # The stand-in monitors no hypervisor, so none would pass its upgrade.
        del settings["hypervisors"]
        settings["stages"] = {"interrupt_after_s": 60}
        yaml.dump(settings, path)
        return settings


def fill_apt_cache(zone: ForeignZone) -> None:
    """As after an installation. onebaton finds the original configuration files there."""
    for package in standin_repository().glob(f"*_{OLD}-*.deb"):
        for machine in MACHINES:
            script = f"cat > /var/cache/apt/archives/{package.name}"
            zone.sh(machine, script, stdin=package.read_bytes())


@contextlib.contextmanager
def hand_built_lab(name: str, net: str) -> Iterator[AdoptedLab]:
    """A running zone of the old release, and a directory with only its key and its password.

    The machines and the baked images are gone when the block is left.
    """
    lab = AdoptedLab(ROOT / ".cache" / name, name, net, more_vips=(101,))
    zone = ForeignZone(lab, SHORTEN_DELAYS.format(start_delay_s=1), hosts_nodes=True)
    lab.folder.parent.mkdir(exist_ok=True)
    with alone(lab.folder.with_name(f"{name}-in-use")), interrupted_by_sigterm():
        shutil.rmtree(lab.folder, ignore_errors=True)
        lab.create_logins()
        try:
            with built(zone, OLD):
                fill_apt_cache(zone)
                yield lab
        finally:
            PODMAN.run(["network", "rm", f"onebaton-{name}"], timeout_s=30, check=False)
            for entry in lab.folder.rglob("images/*.json"):
                forget_image(entry)
