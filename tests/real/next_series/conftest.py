"""A cloud on file storage whose hypervisors have vTPMs. Each file names its first release."""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from tests.real.conftest import FIGURES
from tests.real.images import TPM_HYPERVISOR
from tests.real.lab import LOGS, open_estate
from tests.real.next_series.journey import Journey
from tests.real.on_files.site import FileEstate, FileSite, build_file_site
from tests.real.packages import NEXT, Packages, find_packages
from tests.real.zone import Zone


class TpmEstate(FileEstate):
    hypervisor_role = TPM_HYPERVISOR


@pytest.fixture(scope="module")
def packages(request: pytest.FixtureRequest) -> Packages:
    if not (found := find_packages()).has_release(NEXT):
        pytest.fail(f"ONEBATON_REPO lacks the packages of {NEXT}")
    return replace(found, first=request.module.FROM)


@pytest.fixture(scope="module")
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[FileEstate]:
    with open_estate(build_file_site, packages, LOGS / request.path.stem, TpmEstate) as made:
        yield made


@pytest.fixture(scope="module")
def journey(estate: FileEstate, administrator, pytestconfig: pytest.Config) -> Journey:
    zone = Zone(estate, None, pytestconfig.stash.setdefault(FIGURES, []))
    return Journey(FileSite(estate), zone, administrator)
