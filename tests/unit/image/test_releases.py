"""Releases in the vendor's layout, where the directory of a series has only its newest."""

import pytest
from tests.e2e.mirror import serve_mirror
from tests.fakes.reporter import ListReporter
from tests.unit.adoption.test_draft import found, written
from tests.unit.adoption.test_image import machine

from onebaton.core.config.release_urls import list_release_urls
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import ConfigError, UsageError
from onebaton.core.options import Options
from onebaton.machines.image.releases import locate_release
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.image import find_target
from onebaton.usecases.configuration import Choices, init
from onebaton.usecases.shared.target.series import resolve_series

RELEASES = {"6.10": "6.10.0", "7.2.0": "7.2.0", "7.4.0": "7.4.0", "7.4": "7.4.1"}


@pytest.fixture
def mirror(monkeypatch):
    """It is the vendor's server too."""
    with serve_mirror() as served:
        for directory, release in RELEASES.items():
            served.announce(f"{directory}/Debian/12", release)
        served.announce("7.4/Debian/13", "7.4.1")
        monkeypatch.setattr("onebaton.core.config.starter.VENDOR", served.url)
        yield served


def locate(url: str, version: str) -> str:
    repository = RepositoryConfig(url=url, suite="stable", components=("opennebula",))
    return locate_release(repository, version).url


def adopt(tmp_path, url: str, wanted: str):
    seen = found(tmp_path, machine("6.10.0", 12, f"{url}/6.10/Debian/12"))
    draft = describe(seen, "podman", tmp_path, find_target(seen.machine, wanted))
    return written(tmp_path, draft)[1].image


@pytest.mark.parametrize("url", ["http://1.2.3.4/one", "https://example.org/Ubuntu/24.04", "/srv"])
def test_an_address_in_another_layout_stays(url):
    assert list_release_urls(url, "7.4.0") == [url]


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.parametrize(
    ("configured", "version", "directory"),
    [("7.4", "7.4.0", "7.4.0"), ("7.4.1", "7.4.1", "7.4"), ("6.10", "7.4.0", "7.4.0")],
)
def test_a_release_is_found_in_another_directory(mirror, is_local, configured, version, directory):
    root = mirror.root if is_local else mirror.url
    assert locate(f"{root}/{configured}/Debian/12", version) == f"{root}/{directory}/Debian/12"


def test_a_missing_system_or_release_lists_what_exists(mirror, tmp_path):
    with pytest.raises(ConfigError) as raised:
        locate(f"{mirror.url}/7.4/Debian/13", "7.4.0")
    assert raised.value.details[:2] == (
        "releases for this system: 7.4.1",
        "systems in its directory 7.4.0: Debian/12",
    )
    with pytest.raises(ConfigError) as raised:
        adopt(tmp_path, mirror.url, "7.4.7")
    assert raised.value.details[0] == "releases for this system: 7.4.1, 7.4.0, 7.2.0, 6.10.0"


@pytest.mark.parametrize(
    ("wanted", "version", "directory"),
    [
        ("7.4.0", "7.4.0", "7.4.0/Debian/12"),
        ("7.4", "7.4.1", "7.4/Debian/13"),
        ("7.2", "7.2.0", "7.2.0/Debian/12"),
    ],
)
def test_adopt_drafts_the_directory_with_the_release(mirror, tmp_path, wanted, version, directory):
    image = adopt(tmp_path, mirror.url, wanted)
    assert (image.version, image.repository.url) == (version, f"{mirror.url}/{directory}")


def test_a_series_needs_a_repository_that_can_be_read(mirror, tmp_path):
    with pytest.raises(UsageError):
        adopt(tmp_path, mirror.url.replace("//", "//LOGIN@"), "7.4")


def test_init_and_other_commands_take_the_newest_release_of_a_series(mirror, tmp_path):
    list(init(tmp_path / "new.yaml", Choices("podman", "lab", "7.4", None), None, force=False))
    assert f"{mirror.url}/7.4.1/Debian/13" in (tmp_path / "new.yaml").read_text()
    adopt(tmp_path, mirror.url, "6.10.0")
    options = resolve_series(Options(tmp_path / "cluster.yaml", "7.4"), ListReporter())
    assert options.version == "7.4.1"
