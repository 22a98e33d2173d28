"""Each refusal of the pre-flight of podman hosts. Its probe is in the end-to-end tests."""

from ipaddress import IPv4Network
from xml.etree import ElementTree as ET

import pytest

from onebaton.core.config.podman import PodmanConfig
from onebaton.machines.oned.datastores import find_container_obstacles
from onebaton.machines.platform.podman.hosts.preflight import Preflight
from onebaton.machines.platform.podman.hosts.survey import parse_facts

SURVEY = """\
hostname=fe1
architecture=x86_64
manager=apt-get
missing=
systemd=yes
namespaces=yes
limits_memory=yes
MemTotal=16000
MemAvailable=9000
podman=4.3.1
storage=/var/lib/containers/storage
storage_mib=50000
temporary_mib=50000
selinux=no
booleans_off=
hypervisor=no
storage_device=/dev/sdb
temporary_device=/dev/sda
owner:0=9869|9869|750|oneadmin
device:eno1=macvlan|1500|0|bond0
device:bond0=macvlan|1500|0|
device:br0=bridge|9000|0|
device:ovs0=openvswitch|1500|1|
address:10.0.0.5/24=bond0
volume:0=shared|nfs4|system_u:object_r:nfs_t:s0|/srv
"""
FURTHER = {"addresses": {"a": ["10.1.0.11/24"], "b": ["10.1.0.21/24"]}}


def find(lines: str, settings: dict, replaced: int = 0) -> list:
    usual = {"hosts": ["fe1", "fe2"], "volumes": ["/srv/one:/var/lib/one/datastores"]}
    site = PodmanConfig.model_validate(usual | settings), IPv4Network("10.0.0.0/24"), "x86_64"
    facts = parse_facts(SURVEY + lines, ["/srv/one"])
    return [*Preflight(*site, "fe1", facts, 1, replaced).find_problems()]


@pytest.mark.parametrize(
    ("lines", "settings"),
    [
        ("", {}),
        ("podman=3.4.4\nstorage_mib=9000\nowner:0=0|0|755|root", {}),
        ("volume:0=local|xfs||/", {"volumes": ["/srv/one:/var/tmp"]}),
        ("volume:0=local|xfs||/", {"volumes": ["/srv/one:/srv/one:ro"]}),
        ("podman=5.10.0-rhel", {"macvlan": "bond0"}),
        ("podman=4.10.1", {"bridge": "ovs0", "vlan": 7}),
        ("address:10.1.0.5/24=br0", {"interfaces": [FURTHER | {"mtu": 9000}]}),
        ("volume:0=local|xfs||/", {"hosts": ["fe1"]}),
        ("selinux=yes\nbooleans_off=virt_use_samba", {}),
        ("booleans_off=virt_use_nfs", {}),
        ("crun=0.17\nrunc=yes", {}),
        ("crun=1.8.1\nrunc=no", {}),
    ],
)
def test_a_suitable_host_passes(lines, settings):
    assert find(lines, settings) == []


@pytest.mark.parametrize(
    ("lines", "settings", "cause", "text"),
    [
        ("architecture=aarch64", {}, "architecture", "it is aarch64"),
        ("systemd=no", {}, "no-systemd", "use the platform kvm"),
        ("namespaces=no", {}, "no-namespaces", "use the platform kvm"),
        ("limits_memory=no", {}, "no-memory-controller", "cgroup_disable"),
        ("podman=3.3.1", {}, "podman-version", "it has 3.3.1"),
        ("podman=6.0.0", {}, "podman-version", "3.4 to 5.x"),
        ("podman=\noffered=3.0.1", {}, "podman-version", "its repositories have 3.0.1"),
        ("podman=\noffered=4.9.3", {}, "packages-missing", "`apt-get install podman`"),
        (
            "podman=\nmanager=dnf\nmissing=arping",
            {},
            "packages-missing",
            "dnf install podman iputils",
        ),
        ("podman_error=no runtime", {}, "podman-broken", "no runtime"),
        ("MemTotal=8000", {}, "memory-for-both", "8192 MiB"),
        ("MemAvailable=4000", {}, "memory", "4096 MiB are needed"),
        ("storage_mib=8000", {}, "disk-space", "/var/lib/containers/storage on fe1"),
        ("storage_mib=9000\nstorage_device=/dev/sda", {}, "disk-space", "11264 MiB are needed"),
        ("volume:0=denied|||/srv", {}, "volume-denied", "the volume /srv:/srv"),
        ("temporary_mib=100", {}, "disk-space", "tmp on fe1"),
        ("", {"bridge": "br9"}, "interface-missing", "no interface br9"),
        ("", {"interfaces": [FURTHER]}, "interface-missing", "an address in 10.1.0.0/24"),
        ("", {"macvlan": "eno1"}, "interface-enslaved", "a port of bond0"),
        ("", {"macvlan": "br0"}, "bridge-type", "Set `bridge`"),
        ("", {"bridge": "bond0"}, "bridge-type", "Set `macvlan`"),
        ("", {"bridge": "br0", "vlan": 7}, "bridge-vlan", "VLAN 7"),
        ("", {"mtu": 9000}, "bridge-mtu", "its MTU is 1500"),
        ("volume:0=missing|||", {}, "volume-missing", "lacks /srv/one"),
        ("volume:0=unmounted|||/srv", {}, "volume-unmounted", "/srv is not mounted"),
        ("volume:0=local|xfs||/", {}, "volume-local", "the local xfs"),
        ("selinux=yes\nvolume:0=shared|gfs2|u:r:var_t:s0|/srv", {}, "selinux-label", "chcon"),
        (
            "selinux=yes\nbooleans_off=virt_use_nfs container_manage_cgroup",
            {},
            "selinux-boolean",
            "setsebool -P container_manage_cgroup=on virt_use_nfs=on",
        ),
    ],
)
def test_each_problem_is_one_refusal(lines, settings, cause, text):
    (problem,) = find(lines, settings)
    assert (problem.id, problem.blocks) == (cause, True)
    assert text in str(problem)


@pytest.mark.parametrize("owner", ["1001|1001|755|oneadmin", "1001|1001|750|UNKNOWN"])
def test_another_owner_of_a_volume_is_a_warning(owner):
    assert [(p.id, p.blocks) for p in find(f"owner:0={owner}", {})] == [("volume-owner", False)]


def test_a_replacement_gets_the_memory_of_its_predecessor():
    assert find("MemAvailable=100", {}, replaced=1) == []


@pytest.mark.parametrize(
    ("driver", "template", "causes"),
    [
        ("fs_lvm_ssh", "", ["datastore-lvm"]),
        ("lvm", "<BRIDGE_LIST>kvm1 localhost</BRIDGE_LIST>", ["datastore-lvm"]),
        ("fs_lvm", "<BRIDGE_LIST>kvm1</BRIDGE_LIST>", []),
        ("shared", "<NFS_AUTO_ENABLE>YES</NFS_AUTO_ENABLE>", ["datastore-automount"]),
        ("shared", "", []),
    ],
)
def test_a_datastore_that_needs_privileges_is_refused(driver, template, causes):
    datastore = (
        f"<ID>100</ID><NAME>san</NAME><TM_MAD>{driver}</TM_MAD><TEMPLATE>{template}</TEMPLATE>"
    )
    found = [*find_container_obstacles(ET.fromstring(f"<P><DATASTORE>{datastore}</DATASTORE></P>"))]
    assert [problem.id for problem in found] == causes
    assert all("onedatastore update 100" in problem.remedy for problem in found)


def test_an_old_crun_is_a_warning_because_debian_12_runs_in_it():
    (problem,) = find("crun=0.17\nrunc=no", {})
    assert (problem.id, problem.blocks) == ("runtime-too-old", False)
    assert "`apt-get install runc`" in problem.remedy
