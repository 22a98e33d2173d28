"""The generated jobs are cancelled and killed around the failover of a roll.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.administrator import Administrator
from tests.real.hand_built import SHARED
from tests.real.packages import FIRST
from tests.real.pipelines.pipeline import Pipeline

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def version() -> str:
    return FIRST


def add_volume(administrator: Administrator, name: str) -> None:
    """A change that needs new nodes, but no new image."""
    (administrator.estate.folder / "storage" / name).mkdir()
    with administrator.edit() as settings:
        settings["platform"]["volumes"].append(f"{SHARED}/{name}:/mnt/{name}")


def test_gitlab_cancels_it(pipeline: Pipeline):
    with pipeline.merged("gitlab"):
        pipeline.cancel_before_the_failover()
        pipeline.cancel_during_and_after_it("a")
    pipeline.require_complete("a")


def test_github_cancels_it(pipeline: Pipeline):
    add_volume(pipeline.administrator, "first")
    with pipeline.merged("github"):
        pipeline.cancel_before_the_failover()
        pipeline.cancel_during_and_after_it("b")
    pipeline.require_complete("b")


def test_it_is_killed_in_terraform_and_in_its_failover(pipeline: Pipeline):
    add_volume(pipeline.administrator, "second")
    with pipeline.merged("gitlab"):
        pipeline.interrupt("while nodes are created", kills=True)
        pipeline.interrupt("during the failover", kills=True)
    pipeline.require_complete("a")
    pipeline.zone.cloud.deploy_vm()
