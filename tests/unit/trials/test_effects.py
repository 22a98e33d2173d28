"""Which differences between two releases are reported, and how."""

from xml.etree.ElementTree import fromstring

import pytest

from onebaton.core.views import WorkloadsView
from onebaton.upgrade.trials.actions import ACTIONS, INSTANTIATE_VM, Outcome
from onebaton.upgrade.trials.differences import Difference, list_differences
from onebaton.upgrade.trials.effects import Effects, is_harmless, list_harmless
from onebaton.upgrade.trials.findings import list_refusals, list_warnings
from onebaton.upgrade.trials.model import VM, VM_TEMPLATE, Sample
from onebaton.upgrade.trials.placement import PLACE, describe_placement

HARMLESS = list_harmless("6.10.0")
BOOT, INSTANTIATE = ACTIONS[0], INSTANTIATE_VM
LEDGER = Sample(VM, 7, "ann", 210, ("ledger", "web-1", "web-2"), "a")
MAIL = Sample(VM, 9, "ann", 2, ("mail", "relay"), "b")
TEMPLATE = Sample(VM_TEMPLATE, 0, "ann", 1, ("web",), "c")


def outcome(xml: str = "", error: str = "") -> Outcome:
    return Outcome(fromstring(f"<results>{xml}</results>"), error)


def domain(xml: str) -> Outcome:
    return outcome(f"<definition><domain>{xml}</domain></definition>")


def record(xml: str) -> Outcome:
    return outcome(f"<VM><TEMPLATE>{xml}</TEMPLATE></VM>")


def compare(old: Outcome, new: Outcome, action=BOOT, samples=(LEDGER,)):
    effects = Effects(HARMLESS)
    for sample in samples:
        effects.add(action, sample, old, new)
    return effects.list_rows()


def differences(old: str, new: str) -> list[Difference]:
    return [*list_differences(fromstring(f"<r>{old}</r>"), fromstring(f"<r>{new}</r>"))]


def test_layout_and_the_order_of_other_names_are_no_difference():
    assert differences("<a x='1' y='2'>t</a><b/>", "\n<b></b> <a y='2' x='1'> t </a>") == []


def test_two_devices_that_change_places_differ():
    one, other = "<nic mac='1'/>", "<nic mac='2'/>"
    assert {found.path for found in differences(one + other, other + one)} == {"nic/@mac"}


def test_an_added_element_is_one_difference_also_beside_equal_ones():
    port = "<port bus='usb'><alias>a</alias></port>"
    assert differences(port * 2, port * 3) == [Difference("port", None, "bus=usb alias=a")]


def test_another_chipset_is_one_cause_with_its_consequences():
    disk = "<disk><target dev='hda' bus='{}'/></disk>"
    old = domain(f"<os><type/></os><devices>{disk.format('ide')}</devices>")
    new = domain(
        f"<os><type machine='q35'/></os><devices>{disk.format('sata')}<pci-controller/></devices>"
    )
    (row,) = compare(old, new, samples=(LEDGER, MAIL))
    assert (row.id, row.count, row.is_failure) == ("workload:chipset", 212, False)
    assert row.what == "212 VMs would boot with another chipset"
    assert row.evidence == "ledger, mail, web-1 and 209 more (not set → q35)"


def test_vms_are_named_before_the_templates_that_were_tried_first():
    old, new = domain("<os><type/></os>"), domain("<os><type machine='q35'/></os>")
    (row,) = compare(old, new, samples=(TEMPLATE, MAIL))
    assert row.what == "2 VMs and 1 VM template would boot with another chipset"
    assert row.evidence == "mail, web, relay (not set → q35)"


def test_an_attribute_that_an_update_changes_is_named():
    changed = "<update><LIMIT>is changed</LIMIT><TM_MAD_SYSTEM>is changed</TM_MAD_SYSTEM></update>"
    (row,) = compare(outcome("<update/>"), outcome(changed))
    assert row.what == "210 VMs would get another LIMIT at the next update"


def test_a_difference_that_no_list_knows_is_reported():
    (row,) = compare(domain("<features/>"), domain("<features><pmu state='off'/></features>"))
    assert (row.id, row.count) == ("workload:domain/features/pmu", 210)


def test_only_a_new_vm_may_get_another_address_and_never_another_prefix():
    old, new, foreign = (
        record(f"<NIC><IP>192.0.2.{last}</IP><MAC>{prefix}:c0:00:02:0{last}</MAC></NIC>")
        for prefix, last in (("02:00", 1), ("02:00", 2), ("02:4e", 2))
    )
    assert compare(old, new, INSTANTIATE, [TEMPLATE]) == ()
    assert len(compare(old, new)) == 2
    assert [row.id for row in compare(old, foreign, INSTANTIATE, [TEMPLATE])] == [
        "workload:VM/TEMPLATE/NIC/MAC"
    ]


def test_an_empty_attribute_may_come_but_a_value_may_not_go():
    assert compare(record("<CONTEXT/>"), record("<CONTEXT><ETH0_ROUTES/></CONTEXT>")) == ()
    assert compare(record("<CONTEXT><A>1</A></CONTEXT>"), record("<CONTEXT><A/></CONTEXT>"))


@pytest.mark.parametrize(
    "xml",
    [
        "<CONTEXT><X>{}</X></CONTEXT>",
        "<GRAPHICS><PASSWD>{}</PASSWD></GRAPHICS>",
        "<RAW><DATA>{}</DATA></RAW>",
    ],
)
def test_values_that_may_be_secret_are_not_shown(xml):
    rows = (
        *compare(record(xml.format("hunter2")), record(xml.format("hunter3"))),
        *compare(record(xml.format("hunter2")), record("")),
    )
    assert len(rows) == 2
    assert "hunter" not in repr(rows)


def test_errors_that_differ_in_numbers_and_names_are_one_cause():
    effects = Effects(HARMLESS)
    effects.add(BOOT, LEDGER, outcome(), outcome(error="[one.vm.action] VM 7 has no image 'a'"))
    effects.add(BOOT, MAIL, outcome(), outcome(error="[one.vm.action] VM 9 has no image 'b'"))
    (row,) = effects.list_rows()
    assert (row.what, row.is_failure) == ("212 VMs would fail to boot", True)


@pytest.mark.parametrize("new", [outcome(error="no quota"), outcome("<VM/>")])
def test_what_failed_before_is_no_finding_but_is_named(new):
    effects = Effects(HARMLESS)
    effects.add(BOOT, MAIL, outcome(error="no quota"), new)
    assert effects.list_rows() == ()
    assert ["mail, relay (no quota)" in line for line in effects.list_not_covered()] == [True]


@pytest.mark.parametrize(("is_upgrade", "refused"), [(True, 2), (False, 1)])
def test_a_failure_always_refuses_and_a_difference_in_an_upgrade(is_upgrade, refused):
    rows = (*compare(outcome(), outcome(error="no")), *compare(domain(""), domain("<pm/>")))
    trials = WorkloadsView(effects=rows, is_upgrade=is_upgrade)
    refusals = list_refusals(trials, ())
    assert (len(refusals), len(list_warnings(trials, ()))) == (refused, 2 - refused)
    accepted = [finding.loss for finding in refusals]
    assert (list_refusals(trials, accepted), len(list_warnings(trials, accepted))) == ([], 2)


def test_no_harmless_entry_covers_a_devices_loss():
    lost = [
        Difference(f"definition/domain/devices/{name}", "type=file", None)
        for name in ("disk", "cdrom", "interface", "hostdev")
    ]
    assert not any(is_harmless(HARMLESS, one, is_new=True) for one in lost)


@pytest.mark.parametrize(
    ("old", "is_hidden"), [("6.10.5", True), ("7.0.0", False), ("7.4.0", False)]
)
@pytest.mark.parametrize("path", ["QUOTAS/IMAGE_QUOTA/IMAGE/RVMS_USED", "HISTORY/CID"])
def test_an_entry_of_a_series_hides_nothing_in_a_later_upgrade(path, old, is_hidden):
    found = Difference(path, "1", "0")
    assert is_harmless(list_harmless(old), found, is_new=True, call="cluster.addhost") is is_hidden


def test_another_host_is_reported_also_if_hosts_are_named_by_their_addresses():
    def place(number: int) -> Outcome:
        history = f"<HISTORY><HID>{number}</HID><HOSTNAME>192.0.2.{number}</HOSTNAME></HISTORY>"
        results = fromstring("<results/>")
        vm = fromstring(f"<VM><HISTORY_RECORDS>{history}</HISTORY_RECORDS></VM>")
        results.append(describe_placement(vm))
        return Outcome(results)

    (row,) = compare(place(1), place(2), PLACE, (TEMPLATE,))
    assert (row.id, row.evidence) == (
        "workload:placement",
        "web (host 1, 192.0.2.1 → host 2, 192.0.2.2)",
    )
