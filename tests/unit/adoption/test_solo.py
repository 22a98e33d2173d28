"""``onebaton adopt`` of a single front-end without Raft."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface

import pytest
from tests.unit.adoption.test_draft import printed

from onebaton.core.errors import RefusedError
from onebaton.core.model.references import read_references
from onebaton.upgrade.adoption.foreign import parse
from onebaton.upgrade.adoption.solo import Solo, choose_addresses

OWN, ADDITIONAL = IPv4Interface("10.0.0.11/24"), IPv4Interface("10.0.0.100/24")
FREE = [IPv4Address("10.0.0.12")]


def test_the_first_free_address_is_proposed_as_the_virtual_ip():
    proposed = Solo(OWN.ip, IPv4Interface("10.0.0.12/24"), has_vip=False)
    assert choose_addresses(parse(printed()), OWN, FREE) == proposed


def test_an_additional_address_that_the_operator_names_is_the_virtual_ip():
    assert choose_addresses(parse(printed()), ADDITIONAL, FREE) == Solo(OWN.ip, ADDITIONAL, True)


def test_a_full_subnet_is_refused():
    with pytest.raises(RefusedError):
        choose_addresses(replace(parse(printed()), addresses=(("eth0", OWN),)), OWN, [])


def test_references_that_the_cut_over_cannot_move_have_a_remedy():
    clients = " ".join(f"10.0.0.{number}" for number in range(25))
    values = {"reference_monitoring": "auto", "reference_clients": clients}
    found = list(read_references(values, "10.0.0.100"))
    assert ["10.0.0.100" in reference.remedy for reference in found] == [False, True]
    assert found[1].what.endswith("10.0.0.9 and 15 more")
