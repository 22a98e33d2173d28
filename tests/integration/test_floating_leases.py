"""What ``onedb fsck`` reads of virtual routers with ``floating_leases.rb``. Needs Nokogiri."""

import json
import subprocess

import pytest

from onebaton.core import shell

pytestmark = pytest.mark.integration

#: Claims each NIC's MAC address for its row, as an fsck before 7.2 does. A VM has "taken" already.
FSCK = """
require 'json'
require 'nokogiri'
class Backend
  def nokogiri_doc(body, _table) = Nokogiri::XML(body)
end
module OneDBFsck
  def claims = @claims ||= { 'taken' => 'VM' }
  def counters = { vnet: { 0 => { ar_leases: { 0 => claims } } } }
  def check_vrouter
    row = nokogiri_doc(ARGV[0], 'pool').root
    GC.start
    row.xpath('TEMPLATE/NIC').each { |nic| claims[nic.at_xpath('MAC')&.text] = row.name }
    raise 'the row was changed' unless row.to_xml(save_with: 0) == ARGV[0]
  end
end
puts Backend.new.extend(OneDBFsck).tap(&:check_vrouter).claims.except(nil).to_json
"""


@pytest.mark.parametrize(
    ("kind", "nic", "claimed"),
    [
        ("VROUTER", {"VROUTER_MAC": "floating"}, {"floating": "VROUTER"}),
        ("VROUTER", {"VROUTER_MAC": "taken"}, {}),
        ("VM", {"VROUTER_MAC": "floating", "MAC": "own"}, {"own": "VM"}),
        ("VM", {"FLOATING_ONLY": "yes", "MAC": "random"}, {}),
        ("VM", {"FLOATING_ONLY": "no", "MAC": "own"}, {"own": "VM"}),
    ],
)
def test_each_address_is_claimed_by_the_holder_of_its_lease(tmp_path, kind, nic, claimed):
    values = "".join(
        f"<{k}>{v}</{k}>" for k, v in {"AR_ID": 0, "FLOATING_IP": "YES", **nic}.items()
    )
    body = f"<{kind}><TEMPLATE><NIC>{values}</NIC></TEMPLATE></{kind}>"
    script = shell.script("machines/node/migration/floating_leases.sh")
    script += 'write_fsck_correction "$0"; RUBYOPT=-r$0 ruby -e "$1" "$2"'
    argv = ["bash", "-euc", script, tmp_path / "leases.rb", FSCK, body]
    assert json.loads(subprocess.check_output(argv, timeout=60)) == {"taken": "VM", **claimed}
