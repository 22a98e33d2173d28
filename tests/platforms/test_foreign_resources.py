"""On every platform, neither a state nor the environment makes Terraform change what is foreign."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.contract.aws_lab import aws_lab
from tests.contract.kvm_lab import kvm_lab
from tests.contract.module_lab import module_lab
from tests.integration.podman_lab import podman_lab

from onebaton.core.config.podman import PodmanConfig
from onebaton.core.errors import RefusedError
from onebaton.machines.platform.podman.hosts.adapter import HostedPodmanPlatform

pytestmark = [pytest.mark.contract, pytest.mark.integration]

FOREIGN = "terraform_data.database"


def state_of_another_project() -> str:
    instance = {"schema_version": 0, "attributes": {"id": "theirs"}}
    resource = {"mode": "managed", "type": "terraform_data", "name": "database"}
    resource |= {"provider": 'provider["terraform.io/builtin/terraform"]', "instances": [instance]}
    state = {"version": 4, "terraform_version": "1.5.0", "serial": 7, "lineage": "theirs"}
    return json.dumps(state | {"outputs": {}, "resources": [resource]})


def export_settings_of_another_project(patch: pytest.MonkeyPatch, project: Path) -> None:
    """Set the variables of Terraform's and OpenTofu's pages on the environment, logs and backends.

    TF_CLI_CONFIG_FILE stays as the lab has set it: it says where the providers are.
    """
    state, cache = project / "terraform.tfstate", project.with_name("plugins")
    cache.mkdir()
    commands = ("init", "plan", "apply", "show", "version", "state_pull", "state_rm", "state_push")
    logs = ("TF_LOG", "TF_LOG_CORE", "TF_LOG_PROVIDER", "TF_IGNORE")
    cloud = ("ORGANIZATION", "HOSTNAME", "PROJECT")
    variables = {
        **{f"TF_CLI_ARGS_{command}": f"-state={state}" for command in commands},
        "TF_CLI_ARGS_init": f"-backend-config=path={state}",
        "TF_CLI_ARGS": "-destroy",
        "TF_DATA_DIR": str(project / ".terraform"),
        "TF_WORKSPACE": "theirs",
        "TF_VAR_internal": "not a boolean",
        "TF_VAR_hosts": "not a map",
        **dict.fromkeys(logs, "trace"),
        "TF_LOG_PATH": str(project / "log"),
        "TF_INPUT": "1",
        "TF_IN_AUTOMATION": "",
        "TF_ENCRYPTION": "not a block",
        "TF_REATTACH_PROVIDERS": "not JSON",
        "TF_STATE_PERSIST_INTERVAL": "not a number",
        **{f"TF_CLOUD_{name}": "localhost" for name in cloud},
        "TF_TOKEN_localhost": "token",
        "TF_PLUGIN_CACHE_DIR": str(cache),
        "TF_PLUGIN_CACHE_MAY_BREAK_DEPENDENCY_LOCK_FILE": "1",
        "TF_PROVIDER_DOWNLOAD_RETRY": "1",
        "TF_REGISTRY_DISCOVERY_RETRY": "1",
        "TF_REGISTRY_CLIENT_TIMEOUT": "15",
        "TOFU_CPU_PROFILE": str(project / "profile"),
    }
    for name, value in variables.items():
        patch.setenv(name, value)


@pytest.fixture(params=["podman", "podman hosts", "kvm", "aws", "module"])
def lab(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator:
    with ExitStack() as closing:
        labs = {
            "podman": lambda: podman_lab(tmp_path, 9),
            "kvm": lambda: kvm_lab(tmp_path),
            "aws": lambda: aws_lab(tmp_path, tmp_path / "calls"),
            "module": lambda: module_lab(tmp_path),
        }
        made = closing.enter_context(labs[request.param.split()[0]]())
        if request.param == "podman hosts":
            made.platform = on_a_host(made.platform)
        yield made


def on_a_host(local) -> HostedPodmanPlatform:
    """The same zone on a podman host. It has no ssh: the refusal must come before any script."""
    names = ("cluster", "network", "state", "authorized_key", "podman", "reporter", "clock")
    return HostedPodmanPlatform(
        settings=PodmanConfig(hosts=("127.0.0.1",), bridge="br0"),
        ssh=SimpleNamespace(standalone_command=lambda _timeout_s: ("false", "false")),
        api_port=2633,
        **{name: getattr(local, name) for name in names},
    )


def test_nothing_foreign_changes(lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    project = tmp_path / "project"
    project.mkdir()
    (project / "terraform.tfstate").write_text(state_of_another_project())
    terraform = lab.platform._terraform
    terraform.prepare()
    terraform._run("state push", str(project / "terraform.tfstate"))
    before = terraform.read_state()
    assert [resource.address for resource in before.resources] == [FOREIGN]
    export_settings_of_another_project(monkeypatch, project)
    terraform._prepared = False

    for desired in ([lab.spec(1)], []):
        with pytest.raises(RefusedError) as caught:
            lab.platform.apply(desired)
        assert caught.value.details == (FOREIGN,)
    assert terraform.read_state() == before
    assert lab.leftovers() == []

    # The remedy leads out. The other platforms take long to create a node, or need a host.
    terraform.forget(FOREIGN)
    if type(lab.platform).__name__ in ("ModulePlatform", "PodmanPlatform"):
        lab.platform.apply([lab.spec(1)])
        assert [node.spec for node in lab.platform.nodes()] == [lab.spec(1)]
        lab.platform.apply([])
    assert lab.platform.recorded().lineage
    assert {file.name: file.read_text() for file in project.iterdir()} == {
        "terraform.tfstate": state_of_another_project()
    }


def test_the_nodes_of_another_zone_with_the_same_state_stay(tmp_path: Path):
    with module_lab(tmp_path) as lab:
        zone = lab.cluster
        lab.cluster = f"{zone}-test"
        theirs = lab.spec(1)
        lab.new_platform().apply([theirs])
        lab.cluster = zone
        for desired in ([lab.spec(2)], []):
            with pytest.raises(RefusedError) as caught:
                lab.new_platform(inventory=()).apply(desired)
            assert f'terraform_data.machine["{theirs.name}"]' in caught.value.details
        assert theirs.name in lab.leftovers()
