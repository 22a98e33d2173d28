"""The entries that are drafted from a packet filter. ``filters/`` was recorded on Debian 12."""

from base64 import b64encode
from pathlib import Path

import pytest
from tests.unit.adoption.test_inventory import Machine
from tests.unit.adoption.test_services import list_proposals, with_fates

from onebaton.core.config.firewall import FIREWALL_ITEM, Allowance
from onebaton.upgrade.adoption.inventory import compare, review
from onebaton.upgrade.adoption.proposal import render

FILTERS = Path(__file__).with_name("filters")
OWN = "all from 192.0.2.5"
SSH = "-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT"


def with_filter(tool: str, text: str) -> Machine:
    machine = Machine()
    machine.add("filter", tool, b64encode(text.encode()).decode())
    machine.add("address", "bond0", "192.0.2.5/24")
    machine.add("port", "2633", "*", "opennebula.service")
    return machine


def with_rules(*rules: str, policy: str = "DROP") -> Machine:
    return with_filter("iptables-legacy", "\n".join(["*filter", f":INPUT {policy} [0:0]", *rules]))


def list_entries(machine: Machine) -> list[str]:
    return [p.value for p in list_proposals(machine) if p.key == "declared.firewall"]


def test_ufw_is_replaced_without_a_decision():
    machine = with_filter("iptables-nft", (FILTERS / "ufw.txt").read_text())
    machine.package("ufw", "/etc/ufw")
    machine.file("/etc/ufw/user.rules")
    assert not any(proposal.question for proposal in list_proposals(machine))
    assert machine.fates["package:ufw"] == machine.fates["/etc/ufw/user.rules"] == "dropped"
    machine.add("address", "storage", "10.1.0.5/24")
    assert list_entries(machine) == [
        *("all from 10.1.0.0/24", "22/tcp", "2633/tcp from 198.51.100.0/25"),
        *("4124/tcp from 192.0.2.0/24", "5030/tcp from 198.51.100.0/25"),
        *("4124/udp from 192.0.2.0/24", OWN),
    ]


def test_the_zones_and_rich_rules_of_firewalld_are_followed():
    assert list_entries(with_filter("nft", (FILTERS / "firewalld.json").read_text())) == [
        *("all from 192.0.2.0/24", "22/tcp", "443/tcp", "2633/tcp from 198.51.100.0/24"),
        *("5900-5910/tcp", OWN),
    ]


def test_a_single_denied_port_stays_denied():
    machine = with_rules("-A INPUT ! -s 10.0.0.0/8 -p tcp --dport 2633 -j REJECT", policy="ACCEPT")
    opened = ["all from 10.0.0.0/8", "1-2632/tcp", "2634-65535/tcp", "1-65535/udp", OWN]
    assert list_entries(machine) == opened


def test_temporary_bans_are_no_firewall():
    bans = (":f2b-sshd - [0:0]", "-A INPUT -j f2b-sshd", "-A f2b-sshd -s 203.0.113.9/32 -j REJECT")
    assert FIREWALL_ITEM not in with_rules(SSH, *bans, policy="ACCEPT").fates


@pytest.mark.parametrize(
    ("machine", "text"),
    [
        (with_rules(SSH, "-A INPUT -m set --match-set office src -j ACCEPT"), "--match-set"),
        (with_rules(SSH, ":OUTPUT DROP [0:0]"), "outgoing"),
        (with_filter("nft", "{"), "translated"),
    ],
)
def test_what_cannot_be_translated_is_one_decision_with_the_ports(machine, text):
    section = render(list_proposals(machine))
    assert (section.count("DECIDE:"), text in section, "2633" in section) == (1, True, True)
    assert {*list_entries(machine)} <= {"22/tcp", OWN}


def test_servers_with_different_filters_are_a_decision():
    machines = {"fe1": with_rules(SSH), "fe2": with_rules(SSH.replace("22", "443"))}
    item = compare({name: machine.inventory.items for name, machine in machines.items()})[0]
    assert ({*item.entry[1]}, bool(item.doubt)) == ({"22/tcp", "443/tcp", OWN}, True)


@pytest.mark.parametrize(
    ("fates", "is_decided"),
    [
        ({"dropped": ["package:ufw", "/etc/ufw"]}, False),
        ({"dropped": [FIREWALL_ITEM]}, True),
        ({"baked": ["package:ufw"]}, True),
        ({"declared": {"firewall": ["22/TCP  from 192.0.2.1"]}}, True),
    ],
)
def test_a_filter_needs_a_fate(fates, is_decided):
    assert (review(with_rules(SSH).inventory, with_fates(**fates)) == ()) == is_decided


@pytest.mark.parametrize(
    "entry",
    ["443", "0/tcp", "9-1/udp", "all from office", "all from 10.0.0.1/8", "all from ::1%;x"],
)
def test_a_malformed_entry_is_refused(entry):
    with pytest.raises(ValueError, match=r"must|network|host bits"):
        Allowance.parse(entry)
