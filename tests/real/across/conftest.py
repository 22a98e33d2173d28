"""The cloud with every storage, for each file of tests in this directory."""

from collections.abc import Iterator

import pytest
from tests.real.across.site import FullEstate, build_full_site
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.conftest import site, zone  # noqa: F401 - fixtures
from tests.real.packages import Packages


@pytest.fixture(scope="module")
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[FullEstate]:
    with open_estate(build_full_site, packages, LOGS / request.path.stem, FullEstate) as made:
        yield made
