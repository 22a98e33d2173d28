"""Today's Terraform module on the state that a release has written."""

import shutil
from pathlib import Path

import pytest
from tests.simulation.podman_hosts import run_module

pytestmark = pytest.mark.integration

STATES = sorted(Path(__file__).parents[1].glob("simulation/releases/*/podman-hosts.tfstate"))


@pytest.mark.parametrize("state", STATES, ids=lambda state: state.parent.name)
def test_its_node_on_a_podman_host_is_not_changed(state: Path, tmp_path: Path):
    shutil.copy(state, tmp_path / "terraform.tfstate")
    done = run_module(tmp_path, "plan", "-detailed-exitcode")
    assert done.returncode == 0, done.stdout + done.stderr
