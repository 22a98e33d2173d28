"""What an older patch release lacks is found in a serving zone's MariaDB, and in its files."""

import pytest
from tests.fakes.reporter import ListReporter
from tests.integration.frontend_lab import found_zone, front_ends

from onebaton.core.config.schema import DatabaseConfig
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.databases.adapter import SshReversal
from onebaton.upgrade.rollback.databases.machines import Machines

pytestmark = pytest.mark.integration

NETWORK = "/var/lib/one/remotes/etc/vnm/OpenNebulaNetwork.conf"


def test_objects_and_settings_of_the_newer_patch_are_named(tmp_path):
    with front_ends(tmp_path, 1) as lab:
        (host,) = lab.hosts
        lab.frontends.wait_ready(host, timeout_s=60)
        found_zone(lab, host)
        nodes = NewNodes(lab.ssh, DatabaseConfig(), lab.vip.address, 2633, 22)
        reversal = SshReversal(Machines(nodes, ListReporter()))

        def find(older: str, newer: str) -> list[tuple[str, str]]:
            chain = Chain(older, newer, older, newer)
            found = reversal.find_unsupported(host, chain, {"tm/none"}, chain.settings)
            return [(one.id, one.loss) for one in found]

        assert find("6.10.0", "6.10.5") == find("7.0.0", "7.0.2") == []
        lab.put(host, NETWORK, ":tproxy:\n- :service_port: 5030\n", "644")
        number = lab.call(host, "one.template.allocate", "NAME = a\nTPM = [ MODEL = tpm-crb ]")[1]
        assert find("6.10.0", "6.10.5") == [("transparent-proxy", "")]
        assert find("7.0.0", "7.0.2") == [("vtpm", f"row:template_pool:{number}")]
        assert find("7.0.1", "7.0.2") == []
