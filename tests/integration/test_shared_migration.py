"""Nodes with the same seed share one run of ``onedb upgrade``, and end up alike."""

import pytest
from tests.integration.cutover_ports import CutoverPorts
from tests.integration.frontend_lab import found_and_seed, front_ends

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.model.facts import PremigrationStage
from onebaton.machines.node.migration.new_nodes import NewNodes

pytestmark = pytest.mark.integration


def test_every_node_has_the_migrators_files_although_the_zone_has_no_writes(tmp_path):
    with front_ends(tmp_path, 3, versions=["6.10.5", "7.4.0", "7.4.0"], subnet="10.201.34") as lab:
        old, *nodes = lab.hosts
        found_and_seed(lab, old, nodes)
        for node in nodes:
            lab.frontends.configuration.configure(node, server_id=1, election_timeout_ms=1000)
        copies = CutoverPorts(
            NewNodes(lab.ssh, DatabaseConfig(), lab.vip.address, 2633, 22),
            session=lambda: pytest.fail("no oned is asked"),
            accepted=(),
        )
        copies.begin(*nodes, timeout_s=120)

        before, first, second = map(lab.frontends.facts, lab.hosts)
        assert before.secret_digest != first.secret_digest == second.secret_digest
        assert before.schema != first.schema == second.schema
        assert second.premigrated.stage is PremigrationStage.MIGRATED
