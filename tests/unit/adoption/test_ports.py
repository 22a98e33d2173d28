"""``adopt`` says what a release changes about the ports."""

from dataclasses import replace

import pytest
from tests.unit.adoption.test_draft import found, printed
from tests.unit.adoption.test_inventory import Machine

from onebaton.upgrade.adoption.ports import list_port_notes


@pytest.mark.parametrize(("version", "count"), [("6.10.5", 0), ("7.4.0", 1)])
def test_users_of_the_ruby_sunstone_are_sent_to_fireedge(tmp_path, version, count):
    notes = [*list_port_notes(found(tmp_path, printed(sunstone_port="80")), version)]
    assert ["port 80 ends" in note and "port 2616" in note for note in notes] == [True] * count


@pytest.mark.parametrize(("version", "count"), [("7.0.2", 0), ("7.4.0", 1)])
def test_a_proxy_on_the_port_of_grpc_is_named(tmp_path, version, count):
    machine = Machine()
    machine.package("nginx", "/etc/nginx")
    machine.unit("nginx.service", "nginx")
    for port in ("443", "2634"):
        machine.add("port", port, "*", "nginx.service")
    notes = [*list_port_notes(replace(found(tmp_path), inventory=machine.inventory), version)]
    assert ["port 2634" in note and "nginx.service" in note for note in notes] == [True] * count
