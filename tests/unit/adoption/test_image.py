"""``onebaton adopt``: the release, system and repository that it drafts for new nodes."""

from dataclasses import replace

import pytest
from tests.cases import read_case
from tests.unit.adoption.test_draft import coded, found, printed, written

from onebaton.core.config.base import check_base
from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.foreign import parse_sources
from onebaton.upgrade.adoption.image import Target, choose_source
from onebaton.upgrade.adoption.inventory import Inventory
from onebaton.upgrade.adoption.item import Item

VENDOR = "https://downloads.opennebula.io/repo"
MIRROR = "https://example.org/opennebula"
SYSTEMS = {11: "debian 11 bullseye", 12: "debian 12 bookworm", 13: "debian 13 trixie"}


def machine(version: str, debian: int, url: str, **changes: str) -> str:
    sources = coded(f"deb {url} stable opennebula")
    return printed(version=version, system=SYSTEMS[debian], sources=sources, **changes)


@pytest.mark.parametrize(
    ("old", "new", "guesses"),
    [
        (("6.10.0", 12, f"{MIRROR}/Debian/12"), ("6.10.0", 12, f"{MIRROR}/Debian/12"), []),
        (("7.0.1", 12, f"{MIRROR}/Debian/12"), ("7.0.1", 12, f"{MIRROR}/Debian/12"), []),
        (("7.0.2", 12, MIRROR), ("7.0.2", 12, MIRROR), []),
        (("7.0.2", 13, MIRROR), ("7.0.2", 13, MIRROR), ["base"]),
        (
            ("7.0.2", 12, f"{MIRROR}/Debian/12"),
            ("7.0.2", 13, f"{MIRROR}/Debian/13"),
            ["repository"],
        ),
        (
            ("6.10.0", 11, f"{MIRROR}/Debian/11"),
            ("6.10.0", 12, f"{MIRROR}/Debian/12"),
            ["repository"],
        ),
        (("6.10.0", 11, MIRROR), ("6.10.0", 12, f"{VENDOR}/6.10.0/Debian/12"), ["repository"]),
        (
            ("6.4.0.1", 11, f"{VENDOR}/6.4/Debian/11"),
            ("7.4.0", 13, f"{VENDOR}/7.4.0/Debian/13"),
            ["repository", "version"],
        ),
    ],
)
def test_a_change_of_release_or_system_is_a_guess(tmp_path, old, new, guesses):
    draft = describe(found(tmp_path, machine(*old)), "podman", tmp_path)
    config = written(tmp_path, draft)[1]
    version, debian, url = new
    assert (config.image.version, config.image.repository.url) == (version, url)
    assert check_base(config, pytest.fail).name == f"Debian {debian}"
    assert sorted(key[6:] for key in draft.remarks if key.startswith("image.")) == guesses


def test_on_aws_the_system_is_that_of_the_source_ami(tmp_path):
    draft = describe(found(tmp_path, machine("7.0.2", 13, MIRROR)), "aws", tmp_path)
    assert "base" not in draft.settings["image"]
    assert draft.settings["platform"]["source_ami"]["name"] == "debian-13-amd64-*"
    assert "platform.source_ami" in draft.remarks


def test_packages_that_the_current_release_lacks_are_dropped(tmp_path):
    names = "opennebula opennebula-provision opennebula-sunstone"
    seen = found(tmp_path, machine("6.8.0", 11, MIRROR, packages=names))
    items = tuple(Item(f"package:{name}", "a package", "baked") for name in names.split())
    draft = describe(replace(seen, inventory=Inventory(items, {})), "podman", tmp_path)
    assert draft.settings["image"]["packages"] == ["opennebula", "opennebula-fireedge"]
    assert {(entry.key, entry.value, entry.question) for entry in draft.proposals} == {
        ("dropped", "package:opennebula-provision", ""),
        ("dropped", "package:opennebula-sunstone", ""),
    }


@pytest.mark.parametrize("is_enabled", [False, True])
def test_the_source_of_the_installed_release_is_chosen(is_enabled):
    text = read_case("disabled-apt-source/opennebula.sources")
    for paragraphs in (text, "\n\n".join(reversed(text.split("\n\n")))):
        sources = [
            *parse_sources(paragraphs.replace("Enabled: no", "") if is_enabled else paragraphs)
        ]
        assert len(sources) == 1 + is_enabled
        assert "/6.10/" in choose_source(sources, "6.10.0").url


@pytest.mark.parametrize(
    ("url", "lacking", "expected"),
    [
        (f"{MIRROR}/6.10/Debian/12", "nothing", f"{MIRROR}/7.4.0/Debian/13"),
        (f"{MIRROR}/6.10/Debian/12", "Debian/13", f"{MIRROR}/7.4.0/Debian/12"),
        (f"{MIRROR}/6.10/Debian/12", MIRROR, f"{VENDOR}/7.4.0/Debian/13"),
        (f"{MIRROR}/6.10.0/Debian/12", "/7.4.0/", f"{MIRROR}/7.4/Debian/13"),
        (MIRROR, "nothing", MIRROR),
    ],
)
def test_the_target_release_is_drafted_from_the_old_repository(tmp_path, url, lacking, expected):
    names = " ".join(["opennebula", *read_case("sunstone-package-to-7/installed.txt").split()])
    seen = found(tmp_path, machine("6.10.0", 12, url, packages=names))
    target = Target("7.4.0", lambda repository, _version: lacking in repository.url)
    image = written(tmp_path, describe(seen, "podman", tmp_path, target))[1].image
    assert (image.version, image.repository.url) == ("7.4.0", expected)
    assert image.packages == ("opennebula", "opennebula-fireedge", "opennebula-flow")


def test_a_package_that_the_release_lacks_is_an_error_that_names_its_successor(tmp_path):
    seen = found(tmp_path, printed(packages="opennebula opennebula-sunstone"))
    written(tmp_path, describe(seen, "podman", tmp_path))
    with pytest.raises(ConfigError) as raised:
        load(tmp_path / "cluster.yaml", version="7.4.0")
    assert "opennebula-fireedge replaces it" in " ".join(raised.value.details)
