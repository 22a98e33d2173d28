"""Each entry of the table is what its case in ``tests/real`` interrupts."""

from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest
from tests.real.in_use.interruptions import KINDS, SCALE_DOWN

from onebaton.upgrade.operations.model import BOOTED, ImageOperation, ServiceOperation, StrayVm
from onebaton.upgrade.operations.objects import parse_vm
from onebaton.upgrade.operations.proven import PROVEN, classify, is_proven
from onebaton.upgrade.operations.vm_rules import RULES

RECORD = """<HISTORY><SEQ>{}</SEQ><HOSTNAME>kvm1</HOSTNAME><DS_ID>101</DS_ID>
    <TM_MAD>ceph</TM_MAD><VM_MAD>qemu</VM_MAD></HISTORY>"""
#: As the template ``WORKER`` of the real tests creates it.
WORKER = f"""<VM><ID>7</ID><STATE>3</STATE><LCM_STATE>3</LCM_STATE>
    <TEMPLATE><DISK><DISK_ID>0</DISK_ID><SOURCE>one/one-0</SOURCE><DISK_TYPE>RBD</DISK_TYPE>
    <TM_MAD>ceph</TM_MAD><DATASTORE_ID>100</DATASTORE_ID><CLONE>YES</CLONE><ATTACH>YES</ATTACH>
    </DISK></TEMPLATE><BACKUPS><BACKUP_CONFIG><MODE>FULL</MODE></BACKUP_CONFIG></BACKUPS>
    <HISTORY_RECORDS>{RECORD.format(0)}{RECORD.format(1)}</HISTORY_RECORDS></VM>"""


def worker(state: str, xml: str = WORKER, **fields):
    vm = parse_vm(ET.fromstring(xml), {101: "/ds/101"})
    return replace(vm, state=state, backup_driver="rsync", **fields)


IMAGE = ImageOperation(id=1, name="blank", state="LOCKED", is_new=True, driver="ceph")
SERVICE = ServiceOperation(id=1, name="shop", state="RUNNING")
INTERRUPTED = {
    "prolog": [worker("PROLOG")],
    "boot": [worker("BOOT"), worker(BOOTED)],
    "resume": [worker("BOOT_POWEROFF")],
    "terminate": [worker("SHUTDOWN", action="terminate-hard")],
    "power-off": [worker("SHUTDOWN_POWEROFF", action="poweroff-hard")],
    "epilog": [worker("EPILOG")],
    "migrate": [worker("MIGRATE")],
    "attach": [worker("HOTPLUG", previous_action="disk-attach")],
    "detach": [worker("HOTPLUG", previous_action="disk-detach")],
    "snapshot": [worker("DISK_SNAPSHOT")],
    "backup": [worker("BACKUP")],
    "create-image": [IMAGE],
    "clone-image": [replace(IMAGE, cloned_from=0, has_path=True)],
    "scale": [replace(SERVICE, strays=(StrayVm(7, "web"),))],
    SCALE_DOWN: [SERVICE],
}


def test_the_table_has_exactly_the_real_cases():
    cases = (*KINDS, "scale", SCALE_DOWN)
    assert {classify(op): case for case in cases for op in INTERRUPTED[case]} == PROVEN


def test_only_proven_states_have_a_rule():
    assert {*RULES} == {op.state for ops in INTERRUPTED.values() for op in ops if op.kind == "VM"}


@pytest.mark.parametrize(
    ("state", "old", "new"),
    [
        ("BACKUP", "FULL", "INCREMENT"),
        ("MIGRATE", "</DISK>", "</DISK><SNAPSHOT><HYPERVISOR_ID>snap-0</HYPERVISOR_ID></SNAPSHOT>"),
        ("MIGRATE", "ceph</TM_MAD><VM_MAD>", "ssh</TM_MAD><VM_MAD>"),
        ("MIGRATE", "ceph</TM_MAD><DATASTORE_ID>", "qcow2</TM_MAD><DATASTORE_ID>"),
        ("MIGRATE", "RBD", "FILE"),
        ("EPILOG", "<CLONE>YES", "<CLONE>NO"),
        ("PROLOG", "one/one-0", ""),
        ("BOOT", "qemu", "lxc"),
    ],
)
def test_another_driver_or_mode_is_not_proven(state, old, new):
    assert not is_proven(worker(state, WORKER.replace(old, new)))
