"""Reading hosts and VMs from OpenNebula's answers."""

import math
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest
from tests.cases import read_case

from onebaton.maintenance.hypervisors.model import Host
from onebaton.maintenance.hypervisors.pool import OneHostPool, mark_bridges, parse_vm

LEADER = SimpleNamespace(version="7.4.0", server=SimpleNamespace(endpoint=""))


def vm_xml(number=7, template="", history=((1, 0, 0),), state=(3, 3)) -> str:
    """Each record of the history is its host, action and end."""
    records = "".join(
        f"<HISTORY><SEQ>{n}</SEQ><HID>{h}</HID><ACTION>{a}</ACTION><ETIME>{e}</ETIME></HISTORY>"
        for n, (h, a, e) in enumerate(history)
    )
    return (
        f"<VM><ID>{number}</ID><STATE>{state[0]}</STATE><LCM_STATE>{state[1]}</LCM_STATE>"
        f"<TEMPLATE><CPU>0.5</CPU><MEMORY>64</MEMORY>{template}</TEMPLATE>"
        f"<HISTORY_RECORDS>{records}</HISTORY_RECORDS></VM>"
    )


def test_hosts_inherit_their_cluster_s_attributes_and_only_machines_are_listed():
    answers = {
        "datastorepool.info": "",
        "clusterpool.info": "<CLUSTER><ID>5</ID><TEMPLATE><A>c</A><B>c</B></TEMPLATE></CLUSTER>",
        "hostpool.info": "<HOST><ID>2</ID><STATE>7</STATE><CLUSTER_ID>5</CLUSTER_ID><HOST_SHARE>"
        "<MAX_MEM>9</MAX_MEM><MEM_USAGE>2</MEM_USAGE></HOST_SHARE><TEMPLATE><B>h</B><HOST>x</HOST>"
        "</TEMPLATE></HOST><HOST><ID>1</ID><VM_MAD>dummy</VM_MAD></HOST>",
    }
    api = SimpleNamespace(request=lambda _, method: f"<POOL>{answers[method]}</POOL>")
    (host,) = OneHostPool(api, 1).list_hosts(LEADER)
    assert (host.id, host.state, host.free_kib) == (2, "disabled", 7)
    assert (host.attributes["A"], host.attributes["B"]) == ("c", "h")


def test_a_datastore_depends_on_its_bridges_only_if_all_are_hosts():
    store = (
        "<DATASTORE><NAME>{}</NAME><TEMPLATE><BRIDGE_LIST>{}</BRIDGE_LIST></TEMPLATE></DATASTORE>"
    )
    lists = {"ceph": "a  b", "san": "b storage", "files": "", "lvm": "a a"}
    datastores = [ET.fromstring(store.format(*pair)) for pair in lists.items()]
    hosts = mark_bridges([Host(0, "a"), Host(1, "b"), Host(2, "c")], datastores)
    assert [host.bridged for host in hosts] == [("ceph", "lvm"), ("ceph",), ()]


def test_vms_are_read_in_pages():
    def request(_endpoint, _method, _owner, start, size, _state):
        return f"<POOL>{''.join(map(vm_xml, range(1200)[start : start - size]))}</POOL>"

    vms = OneHostPool(SimpleNamespace(request=request), 1).list_vms(LEADER)
    assert [vm.id for vm in vms] == [*range(1200)]
    assert (vms[0].host, vms[0].memory_kib, vms[0].cpu) == (1, 65536, 50)


@pytest.mark.parametrize(
    ("given", "can_move"),
    [
        ({"template": "<TOPOLOGY><PIN_POLICY>NONE</PIN_POLICY></TOPOLOGY>"}, True),
        ({"template": "<TOPOLOGY><PIN_POLICY>core</PIN_POLICY></TOPOLOGY>"}, False),
        ({"template": "<PCI><CLASS>0302</CLASS></PCI>"}, False),
        ({"template": "<VMGROUP><ROLE>db</ROLE></VMGROUP>"}, False),
        ({"template": "<IMPORTED>YES</IMPORTED>"}, False),
        ({"state": (3, 16)}, False),  # UNKNOWN: a migration would start it a second time
        ({"state": (3, 2)}, True),  # BOOT is waited for
    ],
)
def test_obstacles_to_a_live_migration(given, can_move):
    assert (parse_vm(ET.fromstring(vm_xml(**given))).obstacle == "") is can_move


@pytest.mark.parametrize(
    ("given", "operated_at"),
    [
        ({"history": ((1, 20, 50), (1, 0, 0))}, 50),  # powered off and resumed
        ({"history": ((1, 44, 50),), "state": (8, 0)}, 0),  # found dead by the monitoring
        ({"state": (6, 0)}, math.inf),
    ],
)
def test_only_a_user_s_operation_explains_an_ended_process(given, operated_at):
    assert parse_vm(ET.fromstring(vm_xml(**given))).operated_at == operated_at


@pytest.mark.parametrize(("began_at", "is_busy"), [(0, True), (50, False)])
def test_a_migration_that_has_not_begun_is_not_over(began_at, is_busy):
    vm = ET.fromstring(vm_xml(history=((1, 0, 0), (2, 0, 0))))
    ET.SubElement(vm.findall("HISTORY_RECORDS/*")[-1], "STIME").text = str(began_at)
    assert parse_vm(vm).is_busy is is_busy


@pytest.mark.parametrize(
    ("driver", "is_thin", "release", "can_move"),
    [
        ("fs_lvm_ssh", "YES", "7.4.1", False),
        ("fs_lvm_ssh", "YES", "7.4.2", True),
        ("fs_lvm_ssh", "NO", "7.0.0", True),
        ("lvm", "", "7.2.0", False),
    ],
)
def test_thin_lvm_is_not_migrated_by_drivers_that_lose_data(driver, is_thin, release, can_move):
    xml = read_case("drain-on-thin-lvm/vm.xml").replace("fs_lvm_ssh", driver)
    assert (not parse_vm(ET.fromstring(xml.replace("YES", is_thin)), release).obstacle) == can_move
