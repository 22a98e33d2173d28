"""Which variables a program that onebaton starts inherits."""

from pathlib import Path

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.context.context import Context
from onebaton.core import process
from onebaton.core.environment import PASS_ENV, TERRAFORM_WITH_ANY_PROVIDER
from onebaton.core.options import Options

NEEDED = {
    "ssh": "SSH_AUTH_SOCK KRB5CCNAME AWS_PROFILE",
    "restic": "AWS_SECRET_ACCESS_KEY B2_ACCOUNT_KEY RESTIC_REST_PASSWORD SSH_AUTH_SOCK",
    "podman": "CONTAINERS_CONF REGISTRY_AUTH_FILE",
    "virsh": "LIBVIRT_AUTH_FILE SSH_AUTH_SOCK",
    "packer": "PACKER_PLUGIN_PATH AWS_PROFILE CONTAINERS_CONF",
    "mmdebstrap": "APT_CONFIG",
    "terraform": "TF_CLI_CONFIG_FILE TF_TOKEN_example_org AWS_PROFILE SSH_AUTH_SOCK",
}
OF_OTHERS = (
    "CI_JOB_TOKEN CONTAINER_HOST RESTIC_REPOSITORY RESTIC_PASSWORD_FILE PKR_VAR_base PACKER_LOG "
    "TF_CLI_ARGS_init TF_VAR_subnet"
)


def printing(folder: Path, name: str) -> str:
    """A program that prints the names of its variables."""
    (folder / name).write_text("#!/bin/sh\nenv | cut -d= -f1\n")
    (folder / name).chmod(0o755)
    return str(folder / name)


def export(monkeypatch: pytest.MonkeyPatch, names: str) -> set[str]:
    for name in names.split():
        monkeypatch.setenv(name, "x")
    return set(names.split())


def received(program: str, **options) -> set[str]:
    return set(process.run([program], timeout_s=30, **options).stdout.split())


@pytest.mark.parametrize("tool", NEEDED)
def test_a_tool_gets_what_it_needs_and_nothing_of_other_jobs(tool, tmp_path, monkeypatch):
    needed = export(monkeypatch, f"{NEEDED[tool]} https_proxy SSL_CERT_FILE LC_TIME")
    others = export(monkeypatch, OF_OTHERS)
    assert received(printing(tmp_path, tool)) & (needed | others) == needed


def test_further_variables_can_be_named_but_none_that_moves_a_state(tmp_path, monkeypatch):
    wanted = export(monkeypatch, "JUMP_TOKEN TF_VAR_token TF_ENCRYPTION")
    others = export(monkeypatch, "TF_CLI_ARGS_init TF_DATA_DIR OTHER")
    monkeypatch.setenv(PASS_ENV, "JUMP_TOKEN, TF_*")
    assert received(printing(tmp_path, "terraform")) & (wanted | others) == wanted


def test_the_providers_of_a_module_get_everything_but_terraforms_settings(tmp_path, monkeypatch):
    wanted = export(monkeypatch, "PROXMOX_VE_API_TOKEN")
    others = export(monkeypatch, "TF_CLI_ARGS_init TF_VAR_region TF_UNHEARD_OF")
    found = received(printing(tmp_path, "tf"), needs=TERRAFORM_WITH_ANY_PROVIDER)
    assert found & (wanted | others) == wanted


def test_a_hook_gets_everything_even_if_it_is_one_of_the_tools(tmp_path, monkeypatch):
    monkeypatch.setenv("RESTIC_REPOSITORY", "its-own")
    hook = tmp_path / "restic"
    hook.write_text('#!/bin/sh\n[ "$RESTIC_REPOSITORY" = its-own ]\n')
    hook.chmod(0o755)
    with Context(Options(tmp_path / "cluster.yaml"), ListReporter(), print) as context:
        assert context.run_hook([str(hook)], {}, 30, "the hook") == 0


def test_the_tests_network_guard_reaches_ssh(tmp_path):
    assert "TEST_NETWORK_LOG" in received(printing(tmp_path, "ssh"))
