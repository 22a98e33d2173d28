"""The choice of hosts, and the pre-flight results that the lab's libvirt cannot show."""

import subprocess
from dataclasses import replace

import pytest

from onebaton.core import shell
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.model.node import NodeSpec
from onebaton.machines.platform.kvm.libvirt import Bridge, HostFacts, Network, Pool
from onebaton.machines.platform.kvm.preflight import Preflight
from onebaton.machines.platform.placement import choose_hosts

PLACES = {f"{slot}{number}": number - 1 for slot in "ab" for number in range(1, 6)}
POOL = Pool("default", "dir", True, "/images", 1 << 40, (0, 0, 0o711))
HOST = HostFacts("kvm1", (9, 0), True, (9869, 9869), 5000, POOL, None, {"br0": Bridge(True, 1500)})


def spec(name: str, image: str = "old") -> NodeSpec:
    return NodeSpec(name, name, image, image, name[0])


@pytest.mark.parametrize(
    ("hosts", "existing", "new", "expected"),
    [
        ("xyz", {}, "a1 a2 a3", "xyz"),
        ("xyz", {}, "a1 a2 a3 a4 a5", "xyzxy"),
        # The other generation is about to go, so it does not count.
        ("xyz", {"a1": "x", "a2": "x", "a3": "x"}, "b1 b2 b3", "xyz"),
        ("xyz", {"a2": "y", "a3": "z", "b1": "x"}, "b2", "y"),
        # A replacement, after its host has left the list.
        ("xzw", {"a1": "x", "a3": "z"}, "a2", "w"),
        ("xyz", {"a1": "x", "a2": "z", "a3": "x"}, "a3", "y"),
        # A swap does not count the machine that it replaces.
        ("xyz", {"a1": "x", "a2": "y", "a3": "z"}, "a3", "z"),
    ],
)
def test_a_node_goes_to_the_host_with_the_fewest_voters(hosts, existing, new, expected):
    placed = {spec(name): host for name, host in existing.items()}
    chosen = choose_hosts([*hosts], placed, [spec(name, "new") for name in new.split()], PLACES)
    assert chosen == dict(zip(new.split(), expected, strict=True))


@pytest.mark.parametrize(
    ("settings", "facts", "counts", "expected"),
    [
        ({}, {}, (1, 0), []),
        ({}, {}, (2, 0), [("memory", True)]),
        ({}, {}, (2, 1), []),
        ({"vlan": 5}, {"version": (11, 0)}, (1, 0), []),
        ({"openvswitch": True, "vlan": 5}, {"bridges": {"br0": Bridge(False, 1500)}}, (1, 0), []),
        ({}, {"bridges": None}, (1, 0), [("bridge-unknown", False)]),
        (
            {"shares": [{"source": "/a", "path": "/b"}]},
            {"version": (6, 0)},
            (1, 0),
            [("no-virtiofs", True)],
        ),
        (
            {"bridge": None, "hosts": ["qemu:///system"]},
            {"network": Network(True, "nat")},
            (1, 0),
            [],
        ),
        ({"bridge": None}, {"network": Network(True, "nat")}, (1, 0), [("network-private", True)]),
        ({}, {"pool": replace(POOL, access=(9869, 0, 0o700))}, (1, 0), []),
        ({}, {"pool": replace(POOL, access=(0, 36, 0o770))}, (1, 0), [("pool-permissions", False)]),
    ],
)
def test_preflight(settings, facts, counts, expected):
    values = {"kind": "kvm", "hosts": ["qemu+ssh://a/system", "qemu+ssh://b/system"]}
    config = KvmConfig.model_validate(values | {"bridge": "br0"} | settings)
    problems = Preflight(config, config.hosts[0], replace(HOST, **facts), *counts).find_problems()
    assert [(problem.id, problem.blocks) for problem in problems] == expected


@pytest.mark.parametrize(
    ("added", "chosen"),
    [
        ([], "6.1.0-9-cloud-amd64"),
        (["6.1.0-9-amd64"], "6.1.0-9-amd64"),
        (["6.1.0-9-amd64", "6.1.0-10-amd64"], "6.1.0-10-amd64"),
    ],
)
def test_a_disk_boots_the_kernel_that_the_operator_installed(tmp_path, added, chosen):
    (tmp_path / "usr/share/onebaton").mkdir(parents=True)
    (tmp_path / "usr/share/onebaton/default-kernel").write_text("vmlinuz-6.1.0-9-cloud-amd64\n")
    (tmp_path / "boot").mkdir()
    for version in ("6.1.0-9-cloud-amd64", *added):
        (tmp_path / "boot" / f"vmlinuz-{version}").touch()
    script = f'{shell.text_of("machines/platform/vm/choose_kernel.sh")}\nchoose_kernel "$0"'
    argv = ["bash", "-euo", "pipefail", "-c", script, str(tmp_path)]
    assert subprocess.check_output(argv, text=True) == f"{tmp_path}/boot/vmlinuz-{chosen}\n"
