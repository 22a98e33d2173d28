"""A setting and a baked file go through a pull request in ``act``."""

from itertools import product

import pytest
from tests.e2e.forge import open_forge
from tests.real.across.adoption import move_to_nodes
from tests.real.administrator import Administrator
from tests.real.day_two.repository import ONED, Repository

LINES = ((f"opennebula/{ONED}", "MANAGER_TIMER = 14\n"), ("files/etc/cron.d/one-purge", "# new\n"))


@pytest.mark.timeout(3600)
def test_it_is_shown_and_applied(repository: Repository, administrator: Administrator, tmp_path):
    move_to_nodes(administrator)
    with open_forge("github", administrator.estate, tmp_path) as forge:
        for root, (name, line) in product((forge.checkout, administrator.estate.folder), LINES):
            with (root / name).open("a") as file:
                file.write(line)
        assert forge.push(), forge.log
        assert "MANAGER_TIMER = 14" in forge.comment().replace("\\", "")
        with repository.in_use("a pull request", failovers=1):
            assert forge.merge(), forge.log
    assert repository.read_setting("MANAGER_TIMER") == "14"
    assert repository.sh("onebaton exec -- tail -n 1 /etc/cron.d/one-purge") == "# new\n"
