"""One hand-built zone with a hypervisor for each file of tests."""

from collections.abc import Iterator

import pytest
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import Estate
from tests.real.figures import Figures, format_table
from tests.real.hand_built import build_zone
from tests.real.in_use.site import CephEstate, Site
from tests.real.lab import LOGS, Build, built_estate
from tests.real.packages import MissingPackagesError, Packages, find_packages
from tests.real.zone import Zone

FIGURES = pytest.StashKey[list[Figures]]()


@pytest.fixture(scope="session")
def packages() -> Packages:
    try:
        return find_packages()
    except MissingPackagesError as error:
        pytest.exit(str(error))


@pytest.fixture(scope="module")
def build() -> Build:
    """Builds the machines; a file may have others."""
    return build_zone


@pytest.fixture(scope="module")
def estate(packages: Packages, build, request: pytest.FixtureRequest) -> Iterator[Estate]:
    with built_estate(build, packages, LOGS / request.path.stem) as made:
        yield made


@pytest.fixture(scope="module")
def site(estate: CephEstate) -> Site:
    made = Site(estate)
    made.set_up()
    return made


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
