"""What the make targets install, with fake package managers as the only ones on PATH."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[2]
REAL_TOOLS = "bash chmod dirname install ln mkdir realpath rm sort touch"
FAKE_TOOLS = ("apt-get", "curl", "dpkg-query", "gpg")
CONDA_FORGE = "--override-channels --channel conda-forge opentofu"


class Machine:
    """A Debian without optional packages, on which the user is root."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        (directory / "bin").mkdir()
        (directory / "apt/sources.list.d").mkdir(parents=True)
        (directory / "log").touch()
        for name in REAL_TOOLS.split():
            (directory / "bin" / name).symlink_to(shutil.which(name))
        for name in FAKE_TOOLS:
            self.add(name)
        self.add("id", "echo 0")

    def add(self, name: str, code: str = "") -> None:
        path = self.directory / "bin" / name
        path.write_text(f'#!/bin/sh\necho "{name} $*" >>{self.directory}/log\n{code}\n')
        path.chmod(0o755)

    def setup(self, *arguments: str, **env: str) -> subprocess.CompletedProcess[str]:
        places = {"PATH": "bin", "TOOLS": "tools", "APT_DIRECTORY": "apt"}
        return subprocess.run(
            [ROOT / "scripts/setup.sh", *arguments],
            env={name: str(self.directory / place) for name, place in places.items()}
            | {"VENV": sys.prefix, **env},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )

    @property
    def log(self) -> str:
        return (self.directory / "log").read_text()

    @property
    def packages(self) -> set[str]:
        calls = [line for line in self.log.splitlines() if line.startswith("apt-get install")]
        return {word for line in calls for word in line.split()[2:] if not word.startswith("-")}


@pytest.fixture
def machine(tmp_path) -> Machine:
    return Machine(tmp_path)


@pytest.mark.parametrize("executable", ["terraform", "tofu"])
def test_an_installed_terraform_or_opentofu_is_used(machine, executable):
    machine.add(executable)
    machine.add("micromamba")
    assert machine.setup("demo").returncode == 0
    assert "opentofu" not in machine.log
    assert not {"chromium", "qemu-system-x86", "tofu"} & machine.packages


@pytest.mark.parametrize("conda", ["micromamba", "mamba", "conda"])
def test_opentofu_comes_from_conda_forge_if_possible(machine, conda):
    machine.add(conda)
    assert machine.setup("demo").returncode == 0
    assert CONDA_FORGE in machine.log
    assert (machine.directory / "tools/bin/tofu").is_symlink()
    assert "tofu" not in machine.packages


@pytest.mark.parametrize("has_failing_conda", [False, True])
def test_opentofu_comes_from_its_signed_repository_otherwise(machine, has_failing_conda):
    if has_failing_conda:
        machine.add("conda", "exit 1")
    assert machine.setup("demo").returncode == 0
    keys = machine.directory / "apt/keyrings"
    source = (machine.directory / "apt/sources.list.d/opentofu.list").read_text()
    assert source.startswith(f"deb [signed-by={keys}/opentofu.gpg,{keys}/opentofu-repo.gpg] https:")
    assert "tofu" in machine.packages


def test_the_repository_is_not_added_without_its_keys(machine):
    machine.add("curl", "exit 6")
    assert machine.setup("demo").returncode == 69
    assert not (machine.directory / "apt/sources.list.d/opentofu.list").exists()


@pytest.mark.parametrize(
    ("platform", "purpose", "expected"),
    [
        ("aws", "", ""),
        ("aws", "bake", "packer"),
        ("kvm", "", "libvirt-clients mtools dosfstools"),
        (
            "podman",
            "bake",
            "packer mmdebstrap debian-archive-keyring podman runc iptables "
            "containernetworking-plugins",
        ),
    ],
)
def test_operator_targets_install_only_for_the_platform(machine, platform, purpose, expected):
    machine.add("tofu")
    assert machine.setup("operator", f"examples/{platform}/cluster.yaml", purpose).returncode == 0
    assert machine.packages == {"openssh-client", "zstd", "restic", *expected.split()}


@pytest.mark.parametrize("content", [None, b"", b"cluster: [", b"\xff\x00\xfe"])
def test_an_invalid_configuration_is_left_to_the_command(machine, tmp_path, content):
    config = tmp_path / "cluster.yaml"
    if content is not None:
        config.write_bytes(content)
    result = machine.setup("operator", str(config))
    assert (result.returncode, result.stderr, machine.log) == (0, "", "")


def test_a_broken_installation_is_reported(machine, tmp_path):
    (tmp_path / "pydantic.py").write_text("raise ImportError('half installed')")
    result = machine.setup("operator", "examples/aws/cluster.yaml", PYTHONPATH=str(tmp_path))
    assert result.returncode == 69
    assert "half installed" in result.stderr


def test_an_ordinary_user_is_shown_what_to_install(machine, tmp_path):
    machine.add("id", "echo 1000")
    machine.add("python3", "exit 1")
    for arguments, env, expected in (
        (["python", "unit"], {"VENV": str(tmp_path / "venv")}, "python3-venv"),
        (["operator", "examples/aws/cluster.yaml"], {}, "neither Terraform nor OpenTofu"),
        (["demo"], {}, "podman"),
    ):
        result = machine.setup(*arguments, **env)
        assert result.returncode == 69
        assert expected in result.stderr
    assert "apt-get" not in machine.log


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ("unit", ["python unit"]),
        ("lint", ["python lint"]),
        ("docs", ["python docs"]),
        ("demo", ["python", "demo"]),
        ("bake", ["python", "operator cluster.yaml bake"]),
        ("rollout", ["python", "operator cluster.yaml"]),
    ],
)
def test_each_target_asks_only_for_its_prerequisites(target, expected):
    output = subprocess.check_output(["make", "--dry-run", target], cwd=ROOT, text=True)
    lines = [line for line in output.splitlines() if line.startswith("scripts/setup.sh ")]
    assert [line.partition(" ")[2] for line in lines] == expected
