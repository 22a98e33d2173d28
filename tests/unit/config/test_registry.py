"""``image.registry``: the login can only go to a host that the operator has named."""

import pytest
from tests.unit.config.test_load import GOOD

from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError


def read(tmp_path, url, platform="podman"):
    text = GOOD.replace("  scripts:", f"  registry: {{url: '{url}'}}\n  scripts:")
    (path := tmp_path / "cluster.yaml").write_text(text.replace("podman", platform))
    return load(path, files=False)


@pytest.mark.parametrize("url", ["registry.example.org/a/b-c", "registry:5000/one", "10.0.0.1/x"])
def test_a_repository_with_its_host_is_accepted(tmp_path, url):
    assert read(tmp_path, url).image.registry.url == url


@pytest.mark.parametrize(
    "url",
    [
        "cloud/opennebula",
        "example.org",
        "https://example.org/one",
        "example.org/one:latest",
        "me:hunter2@example.org/one",
    ],
)
def test_anything_else_is_refused(tmp_path, url):
    with pytest.raises(ConfigError) as raised:
        read(tmp_path, url)
    (detail,) = raised.value.details
    assert "image.registry.url" in detail
    assert "hunter2" not in detail


def test_another_platform_does_not_ignore_it(tmp_path):
    with pytest.raises(ConfigError) as raised:
        read(tmp_path, "example.org/one", "module\n  module: module")
    (detail,) = raised.value.details
    assert "image.registry: needs the platform podman" in detail
