"""The generated jobs are cancelled and killed around the cut of a cut-over.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.estate import HAND_BUILT
from tests.real.packages import LATEST
from tests.real.pipelines.pipeline import Pipeline

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def version() -> str:
    return LATEST


def test_github_cancels_and_kills_it(pipeline: Pipeline):
    estate = pipeline.zone.estate
    with pipeline.merged("github"):
        pipeline.cancel_before_the_failover()
        pipeline.interrupt("during the failover", kills=True)
        assert estate.leader() in estate.addresses(HAND_BUILT)
        pipeline.cancel_during_and_after_it("a")
    pipeline.require_complete("a")


def test_gitlab_cancels_it(pipeline: Pipeline):
    pipeline.complete("rollback")
    with pipeline.merged("gitlab"):
        pipeline.cancel_before_the_failover()
        pipeline.cancel_during_and_after_it("a")
    pipeline.require_complete("a")
