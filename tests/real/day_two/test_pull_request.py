"""A setting goes through a pull request in ``act``."""

import pytest
from tests.e2e.forge import open_forge
from tests.real.across.adoption import move_to_nodes
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ONED, Repository


@pytest.mark.timeout(3600)
def test_it_is_shown_and_applied(repository: Repository, administrator: Administrator, tmp_path):
    move_to_nodes(administrator)
    with open_forge("github", administrator.estate, tmp_path) as forge:
        repository.append(ONED, "MANAGER_TIMER = 14\n")
        (forge.checkout / "opennebula" / ONED).write_text(repository.locate(ONED).read_text())
        assert forge.push(), forge.log
        assert "MANAGER_TIMER = 14" in forge.comment().replace("\\", "")
        with repository.in_use("a pull request", failovers=1):
            assert forge.merge(), forge.log
    assert repository.read_setting("MANAGER_TIMER") == "14"
