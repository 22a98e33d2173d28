"""The operator's own provisioners, with Debian's Packer and Debian's Ansible."""

from dataclasses import replace

import pytest
from tests.platforms.test_bake import baked, bakery, repository  # noqa: F401 - fixtures

from onebaton.core.config.provisioners import ProvisionerConfig
from onebaton.core.errors import StepFailedError

pytestmark = [pytest.mark.integration, pytest.mark.long]

TEXT = '"${var.tag}" $${a} $$${b} %{ if true } %%{c} \\n ü'
PLAY = "- hosts: all\n  tasks:\n    - copy: {src: motd, dest: /etc/by-%s}\n"


@pytest.fixture
def builder_with(bakery, baked):  # noqa: F811 - fixtures
    def make(*entries):
        builder = bakery.builder(base=baked.name)
        own = tuple(ProvisionerConfig(type=t, files=f, settings=s) for t, f, s in entries)
        return replace(builder, image=builder.image.model_copy(update={"provisioners": own}))

    return make


def test_each_kind_changes_the_image(bakery, builder_with, tmp_path):  # noqa: F811 - a fixture
    (play := tmp_path / "play").mkdir()
    (play / "motd").write_text("hello\n")
    for kind in ("ansible", "local"):
        (play / f"{kind}.yml").write_text(PLAY % kind)
    (tool := tmp_path / "tool").write_text("#!/bin/sh\necho tool\n")
    tool.chmod(0o700)
    install = "apt-get install -q -y --no-install-recommends ansible-core"
    builder = builder_with(
        ("file", (tool,), {"source": "tool", "destination": "/usr/local/bin/tool"}),
        ("shell", (), {"inline": [f"printf '%s\\n' '{TEXT}' >/etc/by-shell", install]}),
        ("ansible", (play,), {"playbook_file": "play/ansible.yml"}),
        ("ansible-local", (play,), {"playbook_file": "play/local.yml", "playbook_dir": "play"}),
    )
    image = bakery.bake(builder)
    look = "tool; cat /etc/by-ansible /etc/by-local /etc/by-shell; ls -A /tmp"
    seen = bakery.ask("run", "--rm", "--network=none", image.name, "sh", "-ec", look)
    assert seen.splitlines() == ["tool", "hello", "hello", TEXT]
    (play / "motd").write_text("bye\n")
    assert builder.recipe().digest != image.recipe_digest


def test_a_private_key_fails_the_bake(bakery, builder_with, tmp_path):  # noqa: F811 - a fixture
    (play := tmp_path / "play").mkdir()
    (play / "motd").write_text("-----BEGIN OPENSSH PRIVATE KEY-----\n")
    (play / "site.yml").write_text(PLAY % "ansible")
    builder = builder_with(("ansible", (play,), {"playbook_file": "play/site.yml"}))
    with pytest.raises(StepFailedError, match="forbidden files") as raised:
        bakery.bake(builder)
    assert raised.value.details[0] == "/etc/by-ansible holds a private key"
    assert bakery.left_of(builder) == set()


def test_a_file_that_is_no_input_is_not_found(bakery, builder_with, tmp_path, monkeypatch):  # noqa: F811 - a fixture
    monkeypatch.chdir(tmp_path)
    (tmp_path / "packages.list").touch()
    builder = builder_with(("file", (), {"source": "packages.list", "destination": "/etc/x"}))
    with pytest.raises(StepFailedError, match="validate") as raised:
        bakery.bake(builder)
    assert "packages.list" in " ".join(raised.value.details)
