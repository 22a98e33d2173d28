"""One hand-built zone with a hypervisor for each file of tests. Only images outlive a run."""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.e2e.conftest import alone, lab_of
from tests.e2e.lab import ROOT
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import Estate
from tests.real.figures import Figures, format_table
from tests.real.hand_built import build_zone, remove_hand_built
from tests.real.packages import FIRST, MissingPackagesError, Packages, find_packages
from tests.real.zone import Zone

NAME, NET = "acceptance", "10.201.78"
DIRECTORY = ROOT / ".cache" / "real"
LOGS = DIRECTORY / "logs"
#: The parts of onebaton's state that describe baked images.
CATALOGUE = ("images", "configurations", "packages")
FIGURES = pytest.StashKey[list[Figures]]()


@pytest.fixture(scope="session")
def packages() -> Packages:
    try:
        return find_packages()
    except MissingPackagesError as error:
        pytest.exit(str(error))


@pytest.fixture(scope="module")
def build() -> Callable[[Estate, Packages], None]:
    """Builds the machines; a file may have others."""
    return build_zone


@pytest.fixture(scope="module")
def estate(packages: Packages, build, request: pytest.FixtureRequest) -> Iterator[Estate]:
    """The running hand-built machines. All machines are removed at the end."""
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    with alone(DIRECTORY / "suite-in-use"):
        remove_hand_built(NAME)
        with lab_of(DIRECTORY.name, NAME, NET, version=FIRST, bakes=()) as lab:
            _clear_previous_run(lab.folder, LOGS / request.path.stem)
            made = Estate(lab.folder, lab.name, lab.net)
            try:
                build(made, packages)
                yield made
            finally:
                try:
                    made.save_logs(LOGS / request.path.stem)
                finally:
                    remove_hand_built(NAME)


@pytest.fixture(scope="module")
def zone(estate: Estate, pytestconfig: pytest.Config) -> Zone:
    """The zone, with one running virtual machine."""
    cloud = Cloud(estate)
    cloud.set_up()
    cloud.deploy_vm()
    return Zone(estate, cloud, pytestconfig.stash.setdefault(FIGURES, []))


@pytest.fixture(scope="module")
def administrator(
    estate: Estate, packages: Packages, request: pytest.FixtureRequest
) -> Administrator:
    return Administrator(estate, packages, LOGS / request.path.stem / "commands.log")


def pytest_terminal_summary(terminalreporter, config: pytest.Config) -> None:
    if figures := config.stash.get(FIGURES, []):
        terminalreporter.section("measured through the virtual IP")
        for line in (*format_table(figures), f"logs: {LOGS}"):
            terminalreporter.line(line)


def _clear_previous_run(directory: Path, logs: Path) -> None:
    state = [path for path in directory.glob("state/*") if path.name not in CATALOGUE]
    for path in (*state, directory / ".onebaton", directory / "backups", directory / "files", logs):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    logs.mkdir(parents=True)
