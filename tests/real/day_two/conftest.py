"""The cloud on file storage, for each file of tests in this directory."""

import pytest
from tests.real.across.adoption import move_to_nodes
from tests.real.day_two.repository import Repository
from tests.real.in_use.site import IMAGES
from tests.real.on_files.conftest import estate, site, zone  # noqa: F401 - fixtures
from tests.real.on_files.users import SHARED_DATA


@pytest.fixture(scope="module")
def repository(administrator, site, zone) -> Repository:  # noqa: F811 - fixtures
    if SHARED_DATA not in site.read_ledger().images:
        site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    return Repository(administrator, site, zone)


@pytest.fixture(scope="module")
def on_nodes(administrator) -> None:
    move_to_nodes(administrator)
