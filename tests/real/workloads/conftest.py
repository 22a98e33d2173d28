"""A single front-end on file storage, for each file of tests in this directory."""

from collections.abc import Iterator

import pytest
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, build_single_file_site
from tests.real.packages import Packages
from tests.real.workloads.site import GuestSite
from tests.real.zone import Zone


@pytest.fixture(scope="module")
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[FileEstate]:
    logs = LOGS / request.path.stem
    with open_estate(build_single_file_site, packages, logs, FileEstate) as made:
        if not made.vip_holders():  # a kept lab does not remember this
            made.own_address = made.addresses(HAND_BUILT)[0]
        yield made.resized(1)


@pytest.fixture(scope="module")
def site(estate: FileEstate) -> GuestSite:
    return GuestSite(estate)


@pytest.fixture(scope="module")
def zone(estate: FileEstate, pytestconfig: pytest.Config) -> Zone:
    return Zone(estate, None, pytestconfig.stash.setdefault(FIGURES, []))
