"""The README's commands, as they are printed, take a cloud on file storage to 7.4.

The person has only a private key. The front-ends give root a umask of 077, and have their packages
from a signed mirror. Each test starts from the result of the previous one.
"""

import os
import re
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.e2e.conftest import forget_image
from tests.e2e.lab import ROOT
from tests.e2e.running import Outcome, run
from tests.kvm.hosts import ssh_configured
from tests.real.administrator import CHANGES, COMMAND_TIMEOUT_S, Administrator
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT, Estate
from tests.real.images import SCRIPTS
from tests.real.in_use.site import IMAGES
from tests.real.lab import LOGS, built_estate
from tests.real.mirror import mirror_of
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileEstate, FileSite, build_file_site
from tests.real.on_files.users import SHARED_DATA, work
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(2400)

ADDRESS = "10.0.0.100"
HABITS = ("undeploy", "live-migrate")


@dataclass(frozen=True)
class Reader(Administrator):
    """Types the README's commands in an empty directory."""

    @property
    def home(self) -> Path:
        return self.estate.folder / "home"

    @property
    def config(self) -> Path:
        return self.home / "cloud/cluster.yaml"

    def type(self, start: str, *, status: int = 0) -> Outcome:
        """Run the README's one command that contains these words."""
        section = (ROOT / "README.md").read_text().partition("## Upgrade your zone")[2]
        block = re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]
        (line,) = (line for line in block.splitlines() if start in line.partition("#")[0])
        argv = ["bash", "-c", line.replace(ADDRESS, self.estate.vips[0])]
        path = f"{os.environ['PATH']}:{Path(sys.executable).parent}"
        environment = {**os.environ, "HOME": str(self.home), "PATH": path}
        outcome = run(argv, env=environment, cwd=self.config.parent, timeout_s=COMMAND_TIMEOUT_S)
        return self.record(argv, outcome, status=status)


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    if packages.is_remote:
        pytest.skip("the mirror is made of a local directory")
    with (
        built_estate(build_file_site, packages, LOGS / "test_readme", FileEstate) as made,
        mirror_of(made, packages),
    ):
        for address in made.addresses(HAND_BUILT):
            made.sh(address, "sed -i '1 i umask 077' /root/.bashrc")
        yield made


@pytest.fixture(scope="module")
def reader(estate: Estate, packages: Packages) -> Iterator[Reader]:
    made = Reader(estate, packages, LOGS / "test_readme/commands.log")
    shutil.rmtree(made.home, ignore_errors=True)
    made.config.parent.mkdir(parents=True)
    (key := made.home / ".ssh/id_ed25519").parent.mkdir()
    shutil.copy(estate.folder / "ssh_key", key)
    yield made
    for entry in made.home.rglob("images/*.json"):
        forget_image(entry)


def test_users_fill_the_cloud(estate: FileEstate):
    site = FileSite(estate)
    site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    work(site, *HABITS)


def test_the_password_is_a_copy_of_one_auth(reader: Reader):
    vip = reader.estate.vips[0]
    # ssh looks for its key in the home directory of /etc/passwd.
    with ssh_configured(reader.home / "bin", {vip: vip}, reader.home / ".ssh/id_ed25519"):
        reader.type("ssh root@")
    (copy,) = reader.config.parent.iterdir()
    assert copy.read_text().strip() == reader.estate.session


def test_assess_prints_its_phases_and_the_report(reader: Reader):
    outcome = reader.type("onebaton assess")
    assert outcome.out.startswith(f"zone acceptance, OpenNebula {FIRST} → {LATEST}: nothing blocks")
    lines = [line.partition("  ")[2] for line in outcome.err.splitlines()]
    phases = (
        "reading",
        "read-only: ",
        "baking",
        "in the new image: ",
        "trying",
        "in the container: ",
    )
    assert [line for line in lines if not line.startswith((*phases, "warning: "))] == []


def test_adopt(reader: Reader):
    estate = reader.estate
    reader.type("onebaton adopt")
    reader.accept_proposals()
    with reader.edit() as settings:
        settings["network"]["generations"] = {name: estate.addresses(name) for name in "ab"}
        settings["image"]["scripts"] = [str(SCRIPTS / name) for name in estate.image_scripts]
    reader.install_podman(*estate.addresses(HAND_BUILT))


def test_the_preparation(reader: Reader):
    for command in ("bake", "rehearse", "doctor"):
        reader.type(f"onebaton {command}")
    reader.type("onebaton plan", status=CHANGES)


def test_the_rollout_keeps_every_write_and_disk(reader: Reader, pytestconfig: pytest.Config):
    zone = Zone(reader.estate, None, pytestconfig.stash.setdefault(FIGURES, []))
    with zone.under_writes("cut-over", vip_hz=2.0):
        reader.type("onebaton rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    work(site := FileSite(reader.estate), *HABITS)
    require_intact(site)
    assert [path.name for path in (reader.home / ".ssh").iterdir()] == ["id_ed25519"]
