"""Real podman pushes to Debian's docker-registry, and pulls from it."""

from dataclasses import replace

import pytest
from tests.e2e.running import Arguments
from tests.integration.podman_lab import podman_lab
from tests.integration.registry import serving

from onebaton.core.config.registry import RegistryConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import ConfigError, RefusedError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.machines.platform.podman.registry import Registry

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("registry")) as registry:
        yield registry


@pytest.fixture
def lab(tmp_path):
    with podman_lab(tmp_path, 14) as lab:
        lab.digest = f"sha256:{lab.ask('image', 'inspect', '--format={{.Id}}', lab.image_name)}"
        yield lab


def connect(lab, server, path="cloud/one", *, password=None, has_ca=True):
    login = Secret(password or f"robot:{server.password}")
    settings = RegistryConfig(
        url=f"{server.host}/{path}", login=SecretSource(env="X"), ca=server.ca if has_ca else None
    )
    platform = lab.new_platform()
    platform.registry = Registry(settings, lab.podman, lab.reporter, lambda *_: login)
    return platform


def is_stored(lab):
    return lab.digest in lab.ask("images", "--all", "--quiet", "--no-trunc")


def test_a_pushed_image_comes_back_with_its_id_and_name(lab, server, tmp_path, monkeypatch):
    (scratch := tmp_path / "scratch").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(scratch))
    platform = connect(lab, server)
    with Arguments() as arguments:
        image = platform.publish_image(lab.image())
        assert image.registry.startswith(f"{server.host}/cloud/one@sha256:")
        assert replace(image, registry="") == lab.image()
        platform.remove_image(image)
        assert not is_stored(lab)
        assert not platform.image_present(lab.image())
        assert not lab.platform.image_present(image)
        assert platform.image_present(image)
    assert lab.platform.image_present(image)
    platform.remove_image(image)
    assert not is_stored(lab)
    assert platform.publish_image(image) == image
    assert not is_stored(lab)
    with platform.boot_trial(image) as node:
        assert node.run("echo up", timeout_s=60) == (0, "up\n")
    assert arguments.holding(server.password) == [*scratch.iterdir()] == []


def test_only_the_configured_registry_is_asked(lab, server):
    platform = connect(lab, server)
    image = platform.publish_image(lab.image())
    foreign = replace(image, registry=image.registry.replace("cloud/one", "of/staging"))
    platform.remove_image(image)
    assert platform.image_present(foreign)
    assert platform.publish_image(foreign) == foreign
    copied = connect(lab, server, "copy").publish_image(image)
    assert copied.registry.startswith(f"{server.host}/copy@sha256:")


def test_another_image_than_the_named_one_is_refused(lab, server):
    platform = connect(lab, server)
    image = platform.publish_image(lab.image())
    platform.remove_image(image)
    with pytest.raises(RefusedError, match="is not the image"):
        platform.image_present(replace(image, digest=f"sha256:{'0' * 64}"))
    assert not is_stored(lab)


def test_a_failure_is_an_error_with_the_reason(lab, tmp_path):
    def explain(platform) -> str:
        with pytest.raises(UnavailableError) as raised:
            platform.image_present(image)
        return " ".join(raised.value.details)

    with serving(tmp_path / "registry") as server:
        with pytest.raises(UnavailableError, match="cannot be pushed"):
            connect(lab, server, password="robot:wrong").publish_image(lab.image())
        with pytest.raises(ConfigError, match="USER:PASSWORD"):
            connect(lab, server, password="token").publish_image(lab.image())
        image = connect(lab, server).publish_image(lab.image())
        lab.platform.remove_image(image)
        assert "auth" in explain(connect(lab, server, password="robot:wrong"))
        assert "x509" in explain(connect(lab, server, has_ca=False))
        assert "manifest unknown" in explain(connect(lab, server, "empty"))
        server.stop()
        assert "connection refused" in explain(connect(lab, server))
