"""requirements.lock can be installed on a fresh Debian 12, whichever Python runs the tests."""

from importlib.metadata import distributions
from pathlib import Path

from packaging.specifiers import SpecifierSet

DEBIAN_PYTHON = "3.11.2"
LOCKED = (Path(__file__).parents[2] / "requirements.lock").read_text().splitlines()


def test_every_locked_package_supports_the_python_of_debian_12():
    required = {
        pin: package.metadata.get("Requires-Python", "")
        for package in distributions()
        if (pin := f"{package.name}=={package.version}") in LOCKED
    }
    assert required
    assert [pin for pin, text in required.items() if DEBIAN_PYTHON not in SpecifierSet(text)] == []
