"""A zone that `bootstrap` has created on three podman hosts, and its git repository."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree.ElementTree import fromstring

import pytest
from tests.e2e.conftest import forget_image
from tests.e2e.lab import ROOT
from tests.e2e.running import Outcome
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import FRONT_ENDS, HAND_BUILT, Estate
from tests.real.figures import Figures
from tests.real.hand_built import SHARED, start_machines
from tests.real.images import SCRIPTS, installation
from tests.real.lab import Place, built_estate
from tests.real.packages import HYPERVISOR_PACKAGES, LATEST, Packages
from tests.real.zone import Zone
from tests.tools.pipelines.runner import git

PLACE = Place("weekly", "weekly", "10.201.83")
PATCH = "7.4.1"
SETTING = "SESSION_EXPIRATION_TIME"
TRACKED = "*\n!*/\n!/.gitignore\n!/cluster.yaml\n!/cluster.lock\n!/opennebula/**\n"


class WeeklyEstate(Estate):
    has_fireedge = False
    hosts_nodes = True
    write_rates_hz = (2.0, 0.2)


@dataclass
class Team:
    administrator: Administrator
    zone: Zone

    @property
    def estate(self) -> Estate:
        return self.zone.estate

    @property
    def generation(self) -> str:
        return "a" if self.estate.leader() in self.estate.addresses("a") else "b"

    def make(self, target: str, *, status: int = 0) -> Outcome:
        argv = ["make", "-C", str(ROOT), target, f"CONFIG={self.administrator.config}"]
        return self.administrator.run_command(argv, status)

    def commit(self, subject: str) -> None:
        git(self.estate.folder, "add", "--all")
        git(self.estate.folder, "commit", "--message", subject)

    def revert(self) -> None:
        git(self.estate.folder, "revert", "--no-edit", "HEAD")

    def add_setting(self, value: int) -> None:
        file = self.estate.folder / "opennebula/etc/one/oned.conf"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{SETTING} = {value}\n")

    def read_setting(self) -> str:
        """As the leader's oned has loaded it."""
        return fromstring(self.estate.call(self.estate.vip, "one.system.config")).findtext(SETTING)

    def deploy(self, what: str, version: str) -> Figures:
        """Run the two commands under writes, which must replace the nodes with one failover."""
        former = self.generation
        with self.zone.under_writes(what):
            self.make("bake")
            self.make("rollout")
        assert self.generation != former
        self.zone.verify(self.generation, version, led_by=[former, self.generation])
        return self.zone.figures[-1]


def start_hosts(estate: Estate, packages: Packages) -> None:
    """The machines of the hand-built front-ends only host the nodes."""
    if not packages.has_release(PATCH):
        pytest.skip(f"the packages of {PATCH} are required")
    start_machines(estate, packages, (*FRONT_ENDS, *estate.hypervisor_names))
    for address in estate.addresses(HAND_BUILT):
        estate.sh(address, "systemctl disable --now --quiet mariadb nginx")
        estate.run_script(address, "install_podman.sh")
    upgrade = installation(HYPERVISOR_PACKAGES, packages, LATEST)
    estate.run_script(estate.hypervisor, "install_packages.sh", **upgrade)
    estate.sh(estate.addresses(HAND_BUILT)[0], f"install -d -o oneadmin -g oneadmin {SHARED}/1")


def found_zone(administrator: Administrator, figures: list[Figures]) -> Team:
    """Bake and bootstrap, commit the files, and start a VM on a hypervisor."""
    estate = administrator.estate
    administrator.choose_release(LATEST)
    with administrator.edit() as settings:
        settings["image"]["packages"] = ["opennebula", "opennebula-flow", "opennebula-gate"]
        settings["image"]["scripts"].append(str(SCRIPTS / "install_update.sh"))
        hosts, volumes = estate.addresses(HAND_BUILT), [f"{SHARED}:{SHARED}"]
        settings["platform"] = {"kind": "podman", "hosts": hosts, "volumes": volumes}
        settings["platform"]["memory_mib"] = 1536
        link = {"path": "/var/lib/one/datastores/1", "target": f"{SHARED}/1"}
        declared = {"links": [link], "hosts": [f"{estate.hypervisor} kvm1"]}
        settings["inventory"] = {"declared": declared}
        settings["rollout"] = {"hypervisors": {"sync": True}}
    team = Team(administrator, Zone(estate, Cloud(estate, is_customised=False), figures))
    team.make("bake")
    administrator.onebaton("bootstrap")
    estate.copy(estate.leader(), estate.hypervisor, "/var/lib/one/.ssh")
    team.zone.cloud.set_up()
    team.zone.cloud.deploy_vm()
    (estate.folder / ".gitignore").write_text(TRACKED)
    git(estate.folder, "init")
    team.commit("Create the zone")
    return team


@contextlib.contextmanager
def weekly_lab(packages: Packages, logs: Path) -> Iterator[Administrator]:
    """Every run bakes its own images."""
    with built_estate(start_hosts, packages, logs, WeeklyEstate, PLACE) as estate:
        _forget_images(estate)
        try:
            yield Administrator(estate, packages, logs / "commands.log")
        finally:
            _forget_images(estate)


def _forget_images(estate: Estate) -> None:
    for entry in estate.folder.glob("state/images/*.json"):
        forget_image(entry)
