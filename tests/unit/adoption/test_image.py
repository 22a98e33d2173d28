"""``onebaton adopt``: the release, system and repository that it drafts for new nodes."""

from dataclasses import replace

import pytest
from tests.unit.adoption.test_draft import coded, found, printed, written

from onebaton.adoption.draft import describe
from onebaton.adoption.inventory import Inventory
from onebaton.adoption.item import Item
from onebaton.config.base import check_base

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
        (("7.0.0", 12, MIRROR), ("7.0.0", 12, MIRROR), []),
        (("7.0.0", 13, MIRROR), ("7.0.0", 13, MIRROR), ["base"]),
        (
            ("7.0.0", 12, f"{MIRROR}/Debian/12"),
            ("7.0.0", 13, f"{MIRROR}/Debian/13"),
            ["repository"],
        ),
        (
            ("6.10.0", 11, f"{MIRROR}/Debian/11"),
            ("6.10.0", 12, f"{MIRROR}/Debian/12"),
            ["repository"],
        ),
        (("6.10.0", 11, MIRROR), ("6.10.0", 12, f"{VENDOR}/6.10/Debian/12"), ["repository"]),
        (
            ("6.4.0.1", 11, f"{VENDOR}/6.4/Debian/11"),
            ("7.4.0", 13, f"{VENDOR}/7.4/Debian/13"),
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
    draft = describe(found(tmp_path, machine("7.0.0", 13, MIRROR)), "aws", tmp_path)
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
