"""What only hosts with libvirt do; test_platform.py has what all platforms do alike."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from uuid import uuid4
from xml.etree import ElementTree as ET

import pytest
from tests.contract.kvm_lab import IMAGES, ONEADMIN, KvmLab, host, kvm_lab
from tests.contract.module_lab import programs

from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.node import NodeState
from onebaton.machines.platform.kvm.adapter import render_domain

pytestmark = [pytest.mark.contract, pytest.mark.integration]

RELEASED_STATE = Path(__file__).parents[1] / "simulation/releases/e0c5be96/kvm.tfstate"
ADDRESSES = {"a": ["10.1.0.11/24", "10.1.0.12/24"], "b": ["10.1.0.21/24", "10.1.0.22/24"]}
#: Defined on the first host, and not started.
POOLS = (
    "<pool type='dir'><name>stopped</name><target><path>/mnt</path></target></pool>",
    "<pool type='logical'><name>lvm</name><target><path>/dev/lvm</path></target></pool>",
)
NETWORKS = (
    "<network><name>nat</name><forward/><ip address='192.168.122.1' prefix='24'/></network>",
    "<network><name>lan</name><forward mode='bridge'/><bridge name='br0'/></network>",
)


@pytest.fixture(scope="module")
def made_lab(tmp_path_factory):
    with kvm_lab(tmp_path_factory.mktemp("kvm")) as lab:
        yield lab


@pytest.fixture
def lab(made_lab: KvmLab):
    yield made_lab
    made_lab.clear()
    assert made_lab.leftovers() == []


def bare_domain(name: str, uuid: str, metadata: str = "") -> str:
    return (
        f"<domain type='qemu'><name>{name}</name><uuid>{uuid}</uuid><memory>65536</memory>"
        f"<metadata>{metadata}</metadata><os><type>hvm</type></os></domain>"
    )


def labels(cluster: str, name: str, uuid: str) -> str:
    return (
        f"<o:node xmlns:o='urn:onebaton:node' cluster='{cluster}' name='{name}' instance='{uuid}'/>"
    )


def test_nodes_start_on_different_hosts_and_go_with_snapshots_and_a_saved_state(lab: KvmLab):
    first, second = specs = [lab.spec(1), lab.spec(2)]
    planned = lab.platform.place(specs)
    assert (planned.problems, lab.leftovers()) == ((), [])
    lab.platform.apply(specs)
    assert [lab.host_of(spec.name) for spec in specs] == lab.hosts == [*planned.host_of.values()]
    disk = lab.ask(lab.hosts[0], "domblklist", first.name).split()[1]
    volume = ET.fromstring(lab.ask(lab.hosts[0], "vol-dumpxml", disk))
    assert volume.findtext("target/permissions/owner") == str(ONEADMIN)
    assert volume.findtext("target/permissions/mode") == "0600"
    assert volume.findtext("capacity") == str(8 << 30)

    lab.ask(lab.hosts[0], "snapshot-create-as", first.name, "internal")
    lab.ask(lab.hosts[0], "managedsave", first.name)
    lab.stop(second.name)
    lab.ask(lab.hosts[1], "snapshot-create-as", second.name, "an overlay", "--disk-only")
    assert [node.state for node in lab.platform.nodes()] == [NodeState.STOPPED] * 2
    # The fixture removes them, and finds nothing left.


def test_a_booting_node_is_reported_by_name_with_the_reason(lab: KvmLab, tmp_path):
    spec, reason = lab.spec(1), "error: Guest agent is not responding"
    lab.platform.apply([spec])
    (node,) = lab.platform.nodes()
    with (
        programs(tmp_path / "bin", {"virsh": f"#!/bin/sh\necho '{reason}' >&2\nexit 1\n"}),
        pytest.raises(UnavailableError, match=f"guest agent of {spec.name} ") as caught,
    ):
        lab.platform.host_key(node.instance)
    # The wait for a boot shows the last detail, for minutes.
    assert caught.value.details[-1] == reason


def test_a_machine_of_somebody_else_is_left_alone(lab: KvmLab):
    spec, (first, _), uuid = lab.spec(1), lab.hosts, str(uuid4())
    lab.define(first, "define", bare_domain(spec.name, uuid))
    try:
        with pytest.raises(StepFailedError) as caught:
            lab.platform.apply([spec])
        assert any("is not this zone's" in line for line in caught.value.details)
        assert lab.platform.nodes() == ()
        lab.clear()
        assert lab.ask(first, "domuuid", spec.name).strip() == uuid
    finally:
        lab.ask(first, "undefine", spec.name)


def test_nodes_of_a_silent_host_are_gone_only_when_it_is_abandoned(lab: KvmLab, tmp_path):
    specs, (first, second) = [lab.spec(1), lab.spec(2)], lab.hosts
    with host(tmp_path / "third") as third:
        platform = lab.new_platform(hosts=[first, third])
        platform.apply(specs)
        begun = platform.nodes()
    assert platform.nodes() == begun
    # Its place in the list would put it beside the other voter.
    given_up = lab.new_platform(hosts=[second, first])
    assert [node.state for node in given_up.nodes()] == [NodeState.RUNNING, NodeState.VANISHED]
    given_up.apply(specs)
    replaced = given_up.nodes()
    assert [node.state for node in replaced] == [NodeState.RUNNING] * 2
    assert replaced[0] == begun[0]
    assert lab.host_of(specs[1].name) == second

    # A host returns with the former machine.
    name, uuid = specs[1].name, begun[1].instance
    lab.define(first, "define", bare_domain(name, uuid, labels(lab.cluster, name, uuid)))
    assert given_up.nodes() == replaced
    assert f"undefine {uuid}" in lab.reporter.warnings[-1]
    lab.ask(first, "undefine", uuid)


def test_a_node_of_an_earlier_release_is_kept_and_then_removed(tmp_path, made_lab: KvmLab):
    lab, (first, _) = KvmLab(tmp_path, made_lab.hosts), made_lab.hosts
    lab.cluster = "cloud"
    state = RELEASED_STATE.read_text().replace("HOST", first).replace("FOLDER", str(tmp_path))
    (lab.state / "terraform/kvm").mkdir(parents=True)
    (lab.state / "terraform/kvm/terraform.tfstate").write_text(state)
    uuid = json.loads(state)["outputs"]["nodes"]["value"]["cloud-a1"]["instance"]
    lab.define(first, "define", bare_domain("cloud-a1", uuid, labels("cloud", "cloud-a1", uuid)))
    lab.ask(first, "pool-create-as", "default-pool", "dir", "--target", IMAGES)
    lab.ask(first, "vol-create-as", "default-pool", f"cloud-a1-{uuid}.seed", "1M")
    platform = lab.new_platform(pool="default-pool", hosts=[first])
    (old,) = platform.nodes()
    platform.apply([old.spec, lab.spec(1, "b")])
    assert platform.nodes()[0] == old
    platform.apply([])
    assert "cloud-" not in lab.ask(first, "vol-list default-pool; pool-destroy default-pool")
    assert lab.leftovers() == []


class TestPreflight:
    @pytest.fixture(scope="class")
    @classmethod
    def lab(cls, made_lab: KvmLab) -> Iterator[KvmLab]:
        first = made_lab.hosts[0]
        for xml in POOLS:
            made_lab.define(first, "pool-define", xml)
        for xml in NETWORKS:
            made_lab.define(first, "net-define", xml)
        closed = f"<path>{IMAGES}/closed</path><permissions><mode>0700</mode></permissions>"
        xml = f"<pool type='dir'><name>closed</name><target>{closed}</target></pool>"
        made_lab.define(first, "pool-create", xml, "--build")
        yield made_lab
        made_lab.ask(first, "pool-undefine stopped; pool-undefine lvm; pool-destroy closed")
        made_lab.ask(first, "net-undefine nat; net-undefine lan")
        assert made_lab.leftovers() == []

    @pytest.mark.parametrize(
        ("problem", "settings"),
        [
            ("unreachable", {"hosts": ["qemu+unix:///system?socket=/nonexistent"]}),
            ("no-kvm", {"emulated": False}),
            ("pool-missing", {"pool": "it's; missing"}),
            ("pool-missing", {"pool": "/nonexistent"}),
            ("pool-inactive", {"pool": "stopped"}),
            ("pool-type", {"pool": "lvm"}),
            ("pool-permissions", {"pool": "closed"}),
            ("pool-space", {"pool": "/sys/class"}),
            ("network-missing", {"bridge": None}),
            ("network-private", {"bridge": None, "network": "nat"}),
            ("network-inactive", {"bridge": None, "network": "lan"}),
            ("bridge-missing", {"bridge": "br1"}),
            ("bridge-missing", {"interfaces": [{"bridge": "br1", "addresses": ADDRESSES}]}),
            ("bridge-type", {"bridge": "eth0"}),
            ("bridge-type", {"openvswitch": True}),
            ("bridge-vlan", {"vlan": 10}),
            ("bridge-mtu", {"mtu": 9000}),
            ("memory", {"memory_mib": 1 << 30}),
        ],
        ids=lambda value: value if isinstance(value, str) else "",
    )
    def test_a_refusal_comes_before_anything_is_created(self, lab: KvmLab, problem, settings):
        platform, specs = lab.new_platform(**settings), [lab.spec(1)]
        (found,) = platform.place(specs).problems
        assert (found.id, found.blocks) == (problem, True)
        with pytest.raises(RefusedError) as refusal:
            platform.apply(specs)
        assert refusal.value.resolution == found.remedy
        assert platform.nodes() == ()
        assert lab.ask(lab.hosts[0], "list", "--all", "--name").split() == []

    def test_a_virtual_ip_needs_its_interface(self, lab: KvmLab, monkeypatch):
        common = lab.common() | {"interface": "eth1"}
        monkeypatch.setattr(lab, "common", common.copy)
        (found,) = lab.new_platform().place([lab.spec(1)]).problems
        assert (found.id, found.blocks) == ("vip-interface", True)
        second = {"bridge": "br0", "addresses": ADDRESSES}
        assert lab.new_platform(interfaces=[second]).place([lab.spec(1)]).problems == ()

    def test_a_disk_that_could_outgrow_its_pool_is_only_a_warning(self, lab: KvmLab):
        (found,) = lab.new_platform(disk_gib=500).place([lab.spec(1)]).problems
        assert (found.id, found.blocks) == ("pool-space", False)


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, ["devices/interface[@type='bridge']/source[@bridge='br0']"]),
        ({"bridge": None, "network": 'a "b" & c'}, ["devices/interface[@type='network']/source"]),
        (
            {"openvswitch": True, "vlan": 100, "mtu": 9000},
            ["devices/interface/virtualport[@type='openvswitch']", ".//vlan/tag[@id='100']"],
        ),
        ({"vlan": 4094}, ["devices/interface/vlan/tag[@id='4094']"]),
        (
            {
                "interfaces": [
                    {"bridge": "ovs", "openvswitch": True, "vlan": 7, "addresses": ADDRESSES}
                ]
            },
            [
                "devices/interface[2]/source[@bridge='ovs']",
                "devices/interface[2]/vlan/tag[@id='7']",
            ],
        ),
        (
            {"shares": [{"source": "/srv/a&b", "path": "/a"}, {"source": "/srv/c", "path": "/c"}]},
            [
                "memoryBacking/access[@mode='shared']",
                "devices/filesystem[1]/source[@dir='/srv/a&b']",
                "devices/filesystem[2]/driver[@type='virtiofs']",
            ],
        ),
        ({"emulated": False}, [".[@type='kvm']", "cpu[@mode='host-model']"]),
    ],
    ids=["bridge", "network", "openvswitch", "vlan", "interfaces", "shares", "kvm"],
)
def test_libvirt_accepts_the_domain(made_lab: KvmLab, tmp_path, settings, expected):
    config, spec = made_lab.settings(**settings), replace(made_lab.spec(1), name="accepted")
    xml = render_domain(config, "cloud", spec, "/srv/a <pool>").replace("@INSTANCE@", str(uuid4()))
    (tmp_path / "domain").write_text(xml)
    # The lab has no KVM, and libvirt's test driver takes any type.
    uri = made_lab.hosts[0] if config.emulated else "test:///default"
    commands = f"define --validate {tmp_path}/domain; dumpxml accepted; undefine accepted"
    stored = ET.fromstring(made_lab.ask(uri, commands))
    assert stored.find("devices/disk/source").get("file").startswith("/srv/a <pool>/accepted-")
    macs = [mac.get("address") for mac in stored.iter("mac")]
    assert len({*macs}) == len(config.interface_names)
    assert all(mac in render_domain(config, "cloud", spec, "/again") for mac in macs)
    assert [path for path in expected if stored.find(path) is None] == []
