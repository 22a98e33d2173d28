"""The files in ``examples/`` are valid."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from onebaton import main
from onebaton.core.config.load import load

pytestmark = pytest.mark.integration

EXAMPLES = Path(__file__).parents[2] / "examples"
UNITS = sorted((EXAMPLES / "systemd").iterdir())
INSTALLED = "/usr/local/bin/onebaton"


@pytest.mark.parametrize("platform", ["podman", "podman-hosts", "kvm", "aws", "module"])
def test_the_configuration_is_valid(platform, capsys):
    file = EXAMPLES / platform / "cluster.yaml"
    assert load(file, environ={}, files=False).platform.kind == platform.partition("-")[0]
    assert main.main(["config", "check", "--without-files", "--config", str(file)]) == 0
    assert "warning" not in capsys.readouterr().err


def test_the_module_fulfils_the_contract(tmp_path, capsys):
    """With the files that the example's first comment creates."""
    directory = shutil.copytree(EXAMPLES / "module", tmp_path / "example")
    file = directory / "cluster.yaml"
    text = re.sub(r"(?m)^state: .*", "state: state", file.read_text())
    file.write_text(text)
    commands = re.findall(r"(?m)^#   (?!curl)(.*)", text)
    subprocess.run(["bash", "-ec", "\n".join(commands)], cwd=directory, check=True, timeout=60)
    (directory / "opennebula.asc").write_text("-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
    assert main.main(["config", "check", "--config", str(file)]) == 0, capsys.readouterr().err
    assert "contract" in capsys.readouterr().out


def test_the_services_run_existing_commands():
    text = "".join(unit.read_text() for unit in UNITS)
    commands = re.findall(rf"(?m)^ExecStart={INSTALLED} (.*)", text)
    assert len(commands) == text.count("ExecStart=") > 0
    for command in commands:
        assert main.main([*command.split(), "--help"]) == 0, command


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd_accepts_the_units(tmp_path):
    onebaton = str(Path(sys.executable).parent / "onebaton")
    for unit in UNITS:
        (tmp_path / unit.name).write_text(unit.read_text().replace(INSTALLED, onebaton))
    done = subprocess.run(
        ["systemd-analyze", "verify", *sorted(tmp_path.iterdir())],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    # An unknown key is only a warning.
    assert (done.returncode, "onebaton-" in done.stderr) == (0, False), done.stderr
