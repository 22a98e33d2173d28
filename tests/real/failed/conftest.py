from tests.real.on_files.conftest import estate, site, zone  # noqa: F401 - fixtures
