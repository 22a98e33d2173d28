"""Which resources of a state or a plan belong to the zone ``shop``."""

import pytest

from onebaton.core.templates import part
from onebaton.machines.platform.ownership import foreign_in_plan, foreign_in_state

MODULE = {
    "resources": [{"address": "x_vm.machine"}, {"address": "x_image.upload"}],
    "module_calls": {"disk": {"module": {"resources": [{"address": "x_disk.main"}]}}},
}


@pytest.mark.parametrize(
    ("address", "is_foreign"),
    [
        ('terraform_data.node["shop-a1"]', False),
        ("terraform_data.network[0]", False),
        ('terraform_data.node["shop-test-a1"]', True),
        ('terraform_data.other["shop-a1"]', True),
        ("terraform_data.network", True),
        ('module.other.terraform_data.node["shop-a1"]', True),
    ],
)
def test_the_state_of_a_bundled_module(address: str, is_foreign: bool):
    found = foreign_in_state([address], part("terraform", "podman"), "shop")
    assert found == [address] * is_foreign


@pytest.mark.parametrize(
    ("address", "action", "is_foreign"),
    [
        ('x_vm.machine["shop-a1"]', "delete", False),
        ('x_image.upload["/disks/[old].qcow2"]', "delete", False),
        ('module.disk["shop-a1"].x_disk.main', "delete", False),
        ("x_vpc.main", "forget", False),
        ("x_vpc.main", "delete", True),
        ('x_vm.machine["database"]', "delete", True),
        ("x_vm.machine", "delete", True),
        ('x_record.name["shop-a1"]', "delete", True),
        ("module.network.x_disk.main", "delete", True),
    ],
)
def test_the_plan_of_any_module(address: str, action: str, is_foreign: bool):
    actions = {'x_vm.machine["shop-b1"]': "create", address: action}
    changes = [{"address": at, "change": {"actions": [verb]}} for at, verb in actions.items()]
    shown = {"configuration": {"root_module": MODULE}, "resource_changes": changes}
    assert foreign_in_plan(shown, "shop") == [address] * is_foreign
