"""The cloud on file storage, for each file of tests in this directory."""

import pytest
from tests.real.across.adoption import move_to_nodes
from tests.real.on_files.conftest import estate, repository, site, zone  # noqa: F401 - fixtures


@pytest.fixture(scope="module")
def on_nodes(administrator) -> None:
    move_to_nodes(administrator)
