"""The cloud on file storage, for each file of tests in this directory."""

from collections.abc import Iterator

import pytest
from tests.real.conftest import FIGURES
from tests.real.day_two.repository import Repository
from tests.real.in_use.site import IMAGES
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import FileEstate, FileSite, build_file_site
from tests.real.on_files.users import SHARED_DATA
from tests.real.packages import Packages
from tests.real.zone import Zone


@pytest.fixture(scope="module")
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[FileEstate]:
    with open_estate(build_file_site, packages, LOGS / request.path.stem, FileEstate) as made:
        yield made


@pytest.fixture(scope="module")
def site(estate: FileEstate) -> FileSite:
    return FileSite(estate)


@pytest.fixture(scope="module")
def zone(estate: FileEstate, pytestconfig: pytest.Config) -> Zone:
    return Zone(estate, None, pytestconfig.stash.setdefault(FIGURES, []))


@pytest.fixture(scope="module")
def repository(administrator, site: FileSite, zone: Zone) -> Repository:
    if SHARED_DATA not in site.read_ledger().images:
        site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    return Repository(administrator, site, zone)
