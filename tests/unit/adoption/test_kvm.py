"""``onebaton adopt`` drafts nodes on the zone's own hypervisors, and these settings are checked."""

from dataclasses import replace

import pytest
from tests.unit.adoption.test_draft import found, printed, written

from onebaton.core.errors import ConfigError
from onebaton.machines.oned.answer_xml import parse_answer
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.hypervisors import list_kvm_hosts, parse_candidate
from onebaton.upgrade.adoption.inventory import Inventory, fate_of
from onebaton.upgrade.adoption.item import Item

STORAGE = {slot: [f"10.2.{n}.{i}/16" for i in (1, 2, 3)] for n, slot in enumerate("ab")}


def drafted(tmp_path, hosts, *, items=(), changes=None, **machine):
    answers = {name: parse_candidate(line) for name, line in hosts.items()}
    zone = found(tmp_path, printed(**machine))
    draft = describe(
        replace(zone, hypervisors=answers, inventory=Inventory(items, {})), "kvm", tmp_path
    )
    draft.settings["platform"] |= changes or {}
    return draft, written(tmp_path, draft)[1]


def line(memory=8000, link="br0|linux|", *, kvm="yes", pool="no"):
    return f"hypervisor|10.0.0.31|{kvm}|{memory}|{link}|{pool}"


def test_alike_hosts_with_the_most_memory_are_chosen(tmp_path):
    hosts = {f"kvm{number}": line(number * 1000) for number in range(1, 5)}
    hosts |= {"big": line(99000, "eth0|other|"), "soft": line(99000, kvm="no"), "down": "no route"}
    known = Item("host:kvm3", "10.0.0.31 in /etc/hosts", "dropped")
    _, config = drafted(tmp_path, hosts, items=(known,))
    platform = config.platform
    assert platform.hosts == tuple(
        f"qemu+ssh://root@{host}/system" for host in ("kvm2", "10.0.0.31", "kvm4")
    )
    assert (platform.bridge, platform.pool) == ("br0", "/var/lib/libvirt/images")
    assert (platform.vcpus, platform.memory_mib, platform.disk_gib) == (4, 8192, 60)
    assert (platform.emulated, platform.mtu, platform.openvswitch) == (False, None, None)


def test_open_vswitch_a_pool_and_the_mtu_are_taken_over(tmp_path):
    hosts = {"kvm1": line(link="ovs0|openvswitch|30", pool="yes")}
    platform = drafted(tmp_path, hosts, mtus="ens18,9000", size="96 512000 4000 50")[1].platform
    assert (platform.bridge, platform.openvswitch, platform.vlan) == ("ovs0", True, 30)
    assert (platform.pool, platform.mtu) == ("default", 9000)
    assert (platform.vcpus, platform.memory_mib, platform.disk_gib) == (16, 32768, 150)


@pytest.mark.parametrize(
    ("hosts", "guess", "reason"),
    [
        ({"kvm1": "Connection refused"}, "platform.hosts", "kvm1: Connection refused"),
        ({"kvm1": line(link="bond0|other|")}, "platform.bridge", "bond0"),
        ({"kvm1": line(kvm="no")}, "platform.emulated", "no KVM"),
    ],
)
def test_what_was_not_found_is_a_guess_with_its_reason(tmp_path, hosts, guess, reason):
    assert reason in drafted(tmp_path, hosts)[0].remarks[guess]


def test_only_kvm_hosts_that_are_on_are_asked():
    hosts = [
        ("full", "kvm", 2, 1),
        ("off", "kvm", 8, 9),
        ("lxc", "lxc", 2, 9),
        ("free", "qemu", 2, 5),
    ]
    pool = "".join(
        f"<HOST><NAME>{name}</NAME><VM_MAD>{driver}</VM_MAD><STATE>{state}</STATE>"
        f"<HOST_SHARE><MAX_MEM>{free}</MAX_MEM></HOST_SHARE></HOST>"
        for name, driver, state, free in hosts
    )
    answer = parse_answer(f"<HOST_POOL>{pool}</HOST_POOL>", "hostpool.info")
    assert list_kvm_hosts(answer) == ["free", "full"]


def test_interfaces_and_shares_decide_items_of_the_inventory(tmp_path):
    changes = {
        "interfaces": [{"bridge": "br1", "addresses": STORAGE}],
        "shares": [{"source": "/srv/one", "path": "/mnt/one"}],
    }
    _, config = drafted(tmp_path, {}, changes=changes)
    items = [
        Item("interface:ens19", "", "declared", value="10.2.0.0/16"),
        Item("mount:/mnt/one", "", "dropped"),
        Item("interface:ens20", "", "declared", value="10.3.0.0/16"),
    ]
    assert [fate_of(item, config) for item in items] == ["declared", "declared", None]


@pytest.mark.parametrize(
    ("changes", "key"),
    [
        ({"bridge": None, "vlan": 5}, "platform.vlan"),
        ({"vlan": 4095}, "platform.vlan"),
        ({"interfaces": [{"bridge": "b", "addresses": STORAGE | {"b": []}}]}, "[0].addresses.b"),
        ({"interfaces": [{"bridge": "b", "addresses": STORAGE}] * 2}, "[1].addresses.a[0]"),
        (
            {"interfaces": [{"bridge": "b", "addresses": STORAGE | {"a": ["10.0.0.9/24"] * 3}}]},
            "overlaps network.subnet",
        ),
        ({"interfaces": [{"bridge": "b", "addresses": {"a": 5}}]}, "[0].addresses.a"),
        ({"shares": [{"source": "/a", "path": "/c"}] * 2}, "platform.shares[1].path"),
        ({"shares": [{"source": "a", "path": "/c"}]}, "platform.shares[0].source"),
    ],
)
def test_a_bad_setting_is_named(tmp_path, changes, key):
    with pytest.raises(ConfigError) as refusal:
        drafted(tmp_path, {}, changes=changes)
    assert key in " ".join([refusal.value.message, *refusal.value.details])
