"""How ``service_roles.rb`` reads the templates of OneFlow's roles. Needs Ruby."""

import json
import subprocess

import pytest
from tests.cases import read_case

from onebaton.core import shell

pytestmark = pytest.mark.integration

MIGRATOR = """
require 'json'
module Migrator
  def upgrade_template_contents(_text) = 'as the vendor reads it'
end
puts Object.new.extend(Migrator).upgrade_template_contents($stdin.read).to_json
"""
ROLES = {
    service["name"]: service["roles"][0]["vm_template_contents"]
    for service in json.loads(read_case("services-broken-by-migrator/services.json"))
}
QUEUE = {
    "NIC": [{"NETWORK_ID": "0", "SECURITY_GROUPS": "100,101"}],
    "SCHED_REQUIREMENTS": 'CLUSTER = "blue"',
}


@pytest.mark.parametrize(
    ("text", "contents"),
    [
        (ROLES["queue"], QUEUE),
        (
            "nic=[\n network_id=$net ] # two\nNIC=[A=1]",
            {"NIC": [{"NETWORK_ID": "$net"}, {"A": "1"}]},
        ),
        (
            'SCRIPT = "a = [\nb # c"\nEMPTY =\nX=1\nX=2',
            {"SCRIPT": "a = [\nb # c", "EMPTY": "", "X": ["1", "2"]},
        ),
        ("", {}),
        ("NIC = [ A = 1", "as the vendor reads it"),
        ("no statement", "as the vendor reads it"),
    ],
)
def test_a_role_is_read_as_oned_reads_it(text, contents):
    program = shell.text_of("machines/node/migration/service_roles.rb") + MIGRATOR
    done = subprocess.run(
        ["ruby", "-e", program], input=text, capture_output=True, text=True, check=True, timeout=60
    )
    assert json.loads(done.stdout) == contents
