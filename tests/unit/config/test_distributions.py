"""Which operating system a configuration bakes, and what that changes in the recipe."""

import subprocess
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from onebaton.core.config.base import check_base
from onebaton.core.config.distributions import (
    baseline,
    choose_for_release,
    distributions,
    named_by_base,
)
from onebaton.core.config.load import load
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import ClusterConfig, ImageConfig
from onebaton.core.config.starter import Choices, render_config
from onebaton.core.errors import ConfigError
from onebaton.core.templates import part
from onebaton.machines.image.recipe import debian_packages, ingredients, script_order

VENDOR = "https://downloads.opennebula.io/repo/7.4"
TRIXIE = named_by_base("trixie")


def read(directory: Path, text: str, **changes: dict) -> ClusterConfig:
    """Load a file after updating its sections."""
    yaml, file = YAML(), directory / "cluster.yaml"
    settings = yaml.load(text)
    for name, section in changes.items():
        settings[name].update(section)
    yaml.dump(settings, file)
    return load(file, files=False, examples=True)


def configure(
    directory: Path, url: str, *, suite: str = "./", ami: dict | None = None, **image: str
) -> ClusterConfig:
    """A file for 7.4.0 that names no base unless one is given; with ``ami`` it is for aws."""
    text = render_config(Choices("podman" if ami is None else "aws", "lab", "7.4.0", None))
    repository = {"url": url, "suite": suite, "components": ["main"], "key": "key"}
    platform = {"source_ami": ami} if ami else {}
    return read(directory, text, image={"repository": repository, **image}, platform=platform)


@pytest.mark.parametrize(
    ("url", "suite", "expected"),
    [
        (f"{VENDOR}/Debian/12", "stable", "bookworm"),
        (f"{VENDOR}/Debian/13", "stable", "trixie"),
        (f"{VENDOR}/Ubuntu/24.04", "stable", "noble"),
        (f"{VENDOR}/Debian/11", "stable", "bookworm"),
        ("/srv/mirror/debian/13/", "./", "trixie"),
        ("https://example.org/one", "trixie", "trixie"),
        ("https://example.org/one", "stable", "bookworm"),
        ("/srv/Debian/13/project/packages", "./", "bookworm"),
    ],
)
def test_the_repository_selects_the_base(tmp_path, url, suite, expected):
    config = configure(tmp_path, url, suite=suite)
    assert config.image.base == f"mmdebstrap:{expected}"
    # A clone's file spells out every default, and must load too.
    assert configure(tmp_path, url, suite=suite, base=config.image.base) == config


@pytest.mark.parametrize(
    ("system", "given", "expected"),
    [
        ("Debian/12", {}, ("136693071363", "debian-12-amd64-*", "admin")),
        ("Debian/13", {}, ("136693071363", "debian-13-amd64-*", "admin")),
        ("Debian/13", {"owner": "self"}, ("self", "debian-13-amd64-*", "admin")),
        ("Ubuntu/24.04", {"name": "golden-*"}, ("136693071363", "golden-*", "admin")),
    ],
)
def test_on_aws_it_selects_the_source_ami(tmp_path, system, given, expected):
    source = configure(tmp_path, f"{VENDOR}/{system}", ami=given).platform.source_ami
    assert (source.owner, source.name, source.user) == expected


@pytest.mark.parametrize(
    ("system", "settings", "key"),
    [
        ("Debian/12", {"base": "mmdebstrap:trixie"}, "image.base"),
        ("Debian/11", {"base": "docker.io/library/debian:13-slim"}, "image.base"),
        ("Debian/13", {"base": "mmdebstrap:bookworm"}, "image.base"),
        ("Debian/13", {"ami": {"name": "debian-12-amd64-*"}}, "platform.source_ami.name"),
    ],
)
def test_a_base_that_contradicts_the_repository_is_one_error(tmp_path, system, settings, key):
    with pytest.raises(ConfigError) as caught:
        configure(tmp_path, f"{VENDOR}/{system}", **settings)
    assert [line.split(": ")[1] for line in caught.value.details] == [key]


def test_a_release_that_is_too_old_for_its_system_loads_but_is_not_baked(tmp_path):
    config = configure(tmp_path, f"{VENDOR}/Debian/13", version="6.10.5")
    with pytest.raises(ConfigError) as caught:
        check_base(config, pytest.fail)
    assert "Debian 12" in caught.value.resolution


@pytest.mark.parametrize(
    ("version", "base", "name", "warnings"),
    [
        ("7.4.0", "mmdebstrap:trixie", "Debian 13", 0),
        ("7.4.1", "mmdebstrap:bookworm", "Debian 12", 0),
        ("7.4.0", "example.org/golden:1", "Debian 12", 0),
        ("6.8.0", "mmdebstrap:bullseye", "Debian 12", 1),
        ("7.4.0", "mmdebstrap:noble", "Ubuntu 24.04", 1),
    ],
)
def test_explicit_settings_are_baked(tmp_path, version, base, name, warnings):
    warned = []
    config = configure(tmp_path, "/srv/packages", version=version, base=base)
    assert (check_base(config, warned.append).name, len(warned)) == (name, warnings)


@pytest.mark.parametrize("full", [False, True])
@pytest.mark.parametrize("platform", ["podman", "aws"])
@pytest.mark.parametrize(
    ("version", "repository", "name"),
    [
        ("6.10.0", None, "Debian 12"),
        ("7.4.0", None, "Debian 13"),
        ("7.5.80", "/srv/Debian/12", "Debian 12"),
        ("7.8.0", None, "Debian 13"),
        ("7.0.1", "/srv/packages", "Debian 12"),
        ("7.0.2", "/srv/packages", "Debian 13"),
        ("7.0.0", "/srv/Debian/12", "Debian 12"),
    ],
)
def test_init_chooses_the_newest_system(tmp_path, *, full, platform, version, repository, name):
    file = tmp_path / "cluster.yaml"
    file.write_text(render_config(Choices(platform, "lab", version, repository, full)))
    assert check_base(load(file, files=False, examples=True), pytest.fail).name == name


def test_no_system_is_chosen_for_an_old_release():
    assert choose_for_release("6.8.3") is None


def files_of(platform: str, base: str) -> dict[str, bytes]:
    image = ImageConfig(version="7.4.0", repository=RepositoryConfig(url="/srv"), base=base)
    return ingredients(image, platform, "7.4.0-1")


def test_debian_12_adds_nothing_to_the_recipe():
    files = files_of("kvm", baseline().base)
    directories = part("packer"), part("packer", "platforms", "vm")
    lists = b"".join((directory / "packages.list").read_bytes() for directory in directories)
    assert files.pop("packages.list") == lists
    added = {name for name in files if not any((at / name).exists() for at in directories)}
    supervisor = {name for name in added if "/supervisor/" in name}
    assert added - supervisor == {"apt/onebaton.sources", "apt/onebaton.pref"}
    assert "files/usr/local/lib/onebaton/supervisor/__main__.py" in supervisor


def test_packages_follow_the_system_and_the_platform():
    assert "systemd-repart" in debian_packages("kvm", TRIXIE)
    assert "systemd-repart" not in debian_packages("podman", TRIXIE)
    on_ubuntu = debian_packages("module", named_by_base("noble"))
    assert [name for name in on_ubuntu if name.startswith("linux-")] == ["linux-image-virtual"]


@pytest.mark.parametrize("platform", ["podman", "kvm", "aws"])
@pytest.mark.parametrize("system", distributions(), ids=lambda system: system.suite)
def test_a_system_replaces_no_file_and_its_scripts_parse(platform, system):
    shared, files = files_of(platform, baseline().base), files_of(platform, system.base)
    assert {name for name in shared if files[name] != shared[name]} <= {"packages.list"}
    for name in set(script_order(files)) - shared.keys():
        subprocess.run(["sh", "-n"], input=files[name], check=True, timeout=10)
