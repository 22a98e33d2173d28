"""Which nodes exist when podman hosts fail or return, and which machine keeps an address."""

import json
import os
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.fakes.cluster_config import cluster_config
from tests.fakes.reporter import ListReporter
from tests.unit.platform.test_podman import container, spec

from onebaton.core import process
from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.node import NodeState
from onebaton.core.templates import part
from onebaton.machines.platform.placement import derive_mac
from onebaton.machines.platform.podman.hosts.adapter import HostedPodmanPlatform
from onebaton.machines.platform.terraform import Resource

NODE = spec("lab-a1")
NOW = 1_800_000_000


def listing(instance: str, created_at: int) -> list[dict]:
    labels = container(NODE, instance).labels
    return [
        {
            "Id": instance,
            "Names": [NODE.name],
            "State": "running",
            "Labels": labels,
            "Created": created_at,
        }
    ]


def make_platform(hosts: list[str], answers: dict, recorded_on: str | None) -> HostedPodmanPlatform:
    def run(host, _script, **_options):
        if isinstance(answer := answers.get(host.name, []), Exception):
            raise answer
        return SimpleNamespace(stdout=json.dumps(answer))

    config = cluster_config(platform={"hosts": hosts})
    platform = HostedPodmanPlatform(
        **dict.fromkeys(("authorized_key", "state", "clock", "podman", "api_port")),
        cluster="lab",
        reporter=ListReporter(),
        network=config.network,
        settings=config.platform,
        ssh=SimpleNamespace(run=run),
    )
    given = {key: getattr(NODE, key) for key in ("address", "image", "image_digest", "generation")}
    values = {"id": "new", "input": {"value": given | {"host": recorded_on}}}
    resources = [Resource('terraform_data.node["lab-a1"]', values)] * (recorded_on is not None)
    state = SimpleNamespace(resources=resources)
    vars(platform)["_terraform"] = SimpleNamespace(read_state=lambda: state)
    return platform


@pytest.mark.parametrize(
    ("hosts", "answers", "recorded_on", "state"),
    [
        (["one"], {"one": UnavailableError("no route")}, "one", NodeState.RUNNING),
        (["two"], {"one": UnavailableError("no route")}, "one", NodeState.VANISHED),
        (["two"], {"one": StepFailedError("podman is missing")}, "one", NodeState.RUNNING),
        (["two"], {"one": DeadlineError("podman is slow")}, "one", NodeState.RUNNING),
        (["two"], {"one": listing("new", 2)}, "one", NodeState.RUNNING),
        (["one"], {}, "one", NodeState.VANISHED),
        (
            ["two"],
            {"one": UnavailableError("renamed"), "two": listing("new", 2)},
            "one",
            NodeState.RUNNING,
        ),
        (
            ["one", "two"],
            {"one": listing("old", 1), "two": UnavailableError("no route")},
            "two",
            NodeState.RUNNING,
        ),
        (
            ["one", "two"],
            {"one": listing("old", 3), "two": listing("new", 2)},
            "two",
            NodeState.RUNNING,
        ),
        (
            ["one", "two"],
            {"one": listing("old", 1), "two": listing("new", 2)},
            None,
            NodeState.RUNNING,
        ),
    ],
)
def test_a_node_is_neither_lost_nor_confused_by_accident(hosts, answers, recorded_on, state):
    (node,) = make_platform(hosts, answers, recorded_on).nodes()
    assert (node.spec, node.instance, node.state) == (NODE, "new", state)


@pytest.mark.parametrize(("hosts", "recorded_on"), [(["one"], ""), ([], "one")])
def test_nodes_do_not_vanish_when_hosts_are_added_or_removed(hosts, recorded_on):
    with pytest.raises(RefusedError, match="cannot be added or removed"):
        make_platform(hosts, {}, recorded_on).nodes()


def test_the_node_of_a_renamed_host_is_not_its_own_predecessor():
    platform = make_platform(["alias"], dict.fromkeys(("one", "alias"), listing("new", 2)), "one")
    assert platform.place([NODE]).host_of == {NODE.name: "alias"}
    assert platform._former == ()


def test_a_running_node_counts_although_the_state_is_older():
    stopped = [listing("new", 1)[0] | {"State": "exited"}]
    platform = make_platform(["one", "two"], {"one": stopped, "two": listing("newer", 2)}, "one")
    assert [node.instance for node in platform.nodes()] == ["newer"]


def test_a_host_that_does_not_answer_blocks_new_nodes():
    (problem,) = (
        make_platform(["one"], {"one": UnavailableError("no route")}, None).place([NODE]).problems
    )
    assert (problem.id, problem.evidence, problem.blocks) == ("unreachable", "no route", True)


@pytest.mark.parametrize(
    ("holder", "is_replaced"),
    [
        (derive_mac(NODE.address, 0, NOW + 4), True),
        (derive_mac(NODE.address, 0, NOW + 20 * 365 * 86400), True),
        (derive_mac(NODE.address, 0, NOW), False),
        (derive_mac(NODE.address, 0, NOW - 4), False),
        (derive_mac(NODE.address, 0, 0), False),
        (derive_mac("10.0.0.12", 0, NOW + 4), False),
        ("fe:ff:ff:ff:ff:ff", False),
        ("", False),
    ],
)
def test_a_node_yields_only_to_its_own_successor(tmp_path, holder, is_replaced):
    reply = f"Unicast reply from {NODE.address} [{holder.upper()}]  0.5ms" * bool(holder)
    (tmp_path / "arping").write_text(f"#!/bin/sh\necho '{reply}'\n")
    (tmp_path / "arping").chmod(0o755)
    script = part("packer", "platforms/vm/files/usr/local/lib/onebaton/is-replaced")
    argv = ["sh", str(script), "eth0", NODE.address, derive_mac(NODE.address, 0, NOW)]
    env = {"PATH": f"{tmp_path}:{os.defpath}"}
    assert process.run(argv, env=env, timeout_s=30, check=False).status == int(not is_replaced)


def test_a_silent_host_is_reported_although_no_node_is_recorded_there():
    platform = make_platform(["one"], {"one": UnavailableError("no route")}, None)
    assert not platform.nodes()
    assert platform._warnings == {"the nodes on one were not checked: no route"}


def test_timeout_factor_scales_the_creation_of_a_node():
    ssh = SimpleNamespace(standalone_command=lambda timeout_s: ("ssh", f"timeout {timeout_s:g}"))
    platform = replace(make_platform(["one"], {}, None), ssh=ssh, deadline_factor=3)
    assert platform._environment()["PODMAN_SHELL"] == "timeout 2700"
