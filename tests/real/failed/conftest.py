import pytest
from tests.real.in_use.site import PUBLIC
from tests.real.on_files.conftest import estate, site, zone  # noqa: F401 - fixtures
from tests.real.on_files.site import BASES, FileSite


@pytest.fixture(scope="module", autouse=True)
def _share_images(site: FileSite) -> None:  # noqa: F811 - the fixture
    """The user attaches them."""
    for name in BASES.values():
        site.call("image.chmod", site.find("image", name), *PUBLIC)
