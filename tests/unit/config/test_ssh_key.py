"""A private key needs no ``.pub`` file."""

from pathlib import Path

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core import process
from onebaton.core.config.load import load
from onebaton.core.config.schema import SshConfig
from onebaton.core.errors import ConfigError, UsageError
from onebaton.machines.platform.factory import _common_arguments
from onebaton.main import main


def generate(key: Path, options: str, passphrase: str = "") -> str:
    """Leaves only the private key; returns the public key without its comment."""
    argv = ["ssh-keygen", "-q", *options.split(), "-N", passphrase, "-f", str(key)]
    process.run(argv, timeout_s=60)
    public = key.with_name(f"{key.name}.pub")
    text = public.read_text()
    public.unlink()
    return " ".join(text.split()[:2])


@pytest.mark.parametrize(
    ("options", "passphrase"),
    [
        ("-t ed25519", ""),
        ("-t ed25519", "held by an agent"),
        ("-t ecdsa", "held by an agent"),
        ("-t rsa -b 2048", ""),
        ("-t rsa -b 2048 -m PEM", ""),
        ("-t ecdsa -m PKCS8", ""),
    ],
)
def test_the_public_key_is_derived_and_nothing_is_written(tmp_path, options, passphrase):
    expected = generate(key := tmp_path / "id", options, passphrase)
    assert SshConfig(key=key).public_key == expected
    assert list(tmp_path.iterdir()) == [key]


def test_an_existing_file_is_used_with_its_comment(tmp_path):
    generate(key := tmp_path / "id.old", "-t ed25519")
    (tmp_path / "id.old.pub").write_text("ssh-ed25519 AAAA ops@example\n")
    assert SshConfig(key=key).public_key == "ssh-ed25519 AAAA ops@example"


def test_a_configuration_with_only_a_private_key_authorizes_it_on_new_nodes(tmp_path):
    path = tmp_path / "cluster.yaml"
    assert main(["init", str(path), "--repository", str(tmp_path)]) == 0
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/oneadmin").write_text("hunter2")
    expected = generate(tmp_path / "secrets/id_ed25519", "-t ed25519")
    arguments = _common_arguments(load(path, examples=True), ListReporter(), None)
    assert arguments["authorized_key"] == expected


@pytest.mark.parametrize("damage", ["encrypted", "truncated", "empty"])
def test_a_key_that_hides_its_public_key_is_refused_with_a_remedy(tmp_path, capsys, damage):
    generate(key := tmp_path / "id", "-t ecdsa" + " -m PEM" * (damage == "encrypted"), "secret")
    if damage != "encrypted":
        key.write_text(key.read_text()[:130] if damage == "truncated" else "")
    remedy = f"ssh-keygen -y -f {key} > {key}.pub"
    with pytest.raises(ConfigError) as raised:
        _ = SshConfig(key=key).public_key
    assert remedy in raised.value.resolution
    options = ["--password-file", str(key), "--ssh-key", str(key)]
    assert main(["assess", "127.0.0.1:1", *options]) == UsageError.status
    assert remedy in " ".join(capsys.readouterr().err.split())
