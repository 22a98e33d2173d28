"""The generated jobs are cancelled and killed around the failover, with the state in S3.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.e2e.conftest import wait_whole
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import SHARED, build_zone
from tests.real.lab import CATALOGUE, LOGS, built_estate
from tests.real.packages import LATEST, Packages
from tests.real.pipelines.object_store import ObjectStore, serving_objects
from tests.real.pipelines.pipeline import HEAD, TOKEN, Pipeline
from tests.real.zone import TIMEOUT_S, Zone
from tests.tools.pipelines.runner import create_repository, git
from tests.tools.pipelines.service import Service, serving

pytestmark = pytest.mark.timeout(3600)


class HostingEstate(Estate):
    has_fireedge = False
    hosts_nodes = True
    write_rates_hz = (5.0, 0.5)


@pytest.fixture(scope="module")
def store(tmp_path_factory) -> Iterator[ObjectStore]:
    with serving_objects(tmp_path_factory.mktemp("s3")) as served:
        yield served


@pytest.fixture(scope="module")
def estate(packages: Packages, store: ObjectStore) -> Iterator[Estate]:
    """The catalogue returns to the lab's directory, which keeps the images for the next run."""
    with built_estate(build_zone, packages, LOGS / "test_cancelled", HostingEstate) as made:
        store.upload(made.folder / "state", CATALOGUE)
        yield made
        store.download(made.folder / "state", CATALOGUE)


@pytest.fixture(scope="module")
def pipeline(
    zone: Zone, administrator: Administrator, store: ObjectStore, tmp_path_factory
) -> Iterator[Pipeline]:
    local = tmp_path_factory.mktemp("runner") / "local"
    administrator.adopt("--version", LATEST)
    administrator.install_podman(*zone.estate.addresses(HAND_BUILT))
    administrator.accept_proposals()
    administrator.sync_drivers(sync=False)
    with administrator.edit() as settings:
        assert settings["platform"]["hosts"] == zone.estate.addresses(HAND_BUILT)
        settings.update(store.settings, local=str(local))
        del settings["verify"], settings["backup"]
    checkout = create_repository(tmp_path_factory.mktemp("repository"), "cluster.yaml")
    tokens = {("PRIVATE-TOKEN", TOKEN): "bot", ("JOB-TOKEN", TOKEN): "bot"}
    with serving(Service(checkout, tokens)) as service:
        merge = {"iid": 7, "sha": HEAD, "target_branch": "main", "state": "merged"}
        service.pulls.append(merge | {"merge_commit_sha": git(checkout, "rev-parse", "HEAD")})
        yield Pipeline(zone, administrator, service, local)


def cancel_before_the_failover(pipeline: Pipeline) -> None:
    former = pipeline.zone.estate.leader()
    pipeline.interrupt("before the failover")
    assert pipeline.zone.estate.leader() == former


def cancel_during_and_after_it(pipeline: Pipeline, generation: str) -> None:
    estate = pipeline.zone.estate
    pipeline.interrupt("during the failover")
    assert estate.leader() in estate.addresses(generation)
    pipeline.interrupt("after the failover")


def require_complete(pipeline: Pipeline, generation: str) -> None:
    estate = pipeline.zone.estate
    wait_whole(estate, generation, timeout_s=TIMEOUT_S)
    for address in estate.addresses(generation):
        pipeline.require_writes(address)
    pipeline.administrator.onebaton("plan")


def add_volume(administrator: Administrator, name: str) -> None:
    """A change that needs new nodes, but no new image."""
    (administrator.estate.folder / "storage" / name).mkdir()
    with administrator.edit() as settings:
        settings["platform"]["volumes"].append(f"{SHARED}/{name}:/mnt/{name}")


def test_github_cancels_and_kills_a_cut_over(pipeline: Pipeline):
    estate = pipeline.zone.estate
    with pipeline.merged("github"):
        pipeline.interrupt("while nodes are created", kills=True)
        cancel_before_the_failover(pipeline)
        pipeline.interrupt("during the failover", kills=True)
        assert estate.leader() in estate.addresses(HAND_BUILT)
        cancel_during_and_after_it(pipeline, "a")
    require_complete(pipeline, "a")


def test_gitlab_cancels_a_cut_over(pipeline: Pipeline):
    pipeline.complete("rollback")
    with pipeline.merged("gitlab"):
        cancel_before_the_failover(pipeline)
        cancel_during_and_after_it(pipeline, "a")
    require_complete(pipeline, "a")
    pipeline.complete("finalize")


@pytest.mark.parametrize(("system", "generation"), [("github", "b"), ("gitlab", "a")])
def test_a_roll_is_cancelled(pipeline: Pipeline, system: str, generation: str):
    add_volume(pipeline.administrator, system)
    with pipeline.merged(system):
        cancel_before_the_failover(pipeline)
        cancel_during_and_after_it(pipeline, generation)
    require_complete(pipeline, generation)


def test_a_roll_is_killed_during_its_failover(pipeline: Pipeline):
    add_volume(pipeline.administrator, "killed")
    with pipeline.merged("gitlab"):
        pipeline.interrupt("during the failover", kills=True)
    require_complete(pipeline, "b")
    pipeline.zone.cloud.deploy_vm()
