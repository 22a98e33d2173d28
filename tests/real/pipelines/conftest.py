"""A zone whose front-ends host its nodes, with the state in S3, for each file of tests."""

from collections.abc import Iterator

import pytest
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import build_zone
from tests.real.lab import CATALOGUE, LOGS, built_estate
from tests.real.packages import Packages
from tests.real.pipelines.object_store import ObjectStore, serving_objects
from tests.real.pipelines.pipeline import HEAD, TOKEN, Pipeline
from tests.real.zone import Zone
from tests.tools.pipelines.runner import create_repository, git
from tests.tools.pipelines.service import Service, serving


class HostingEstate(Estate):
    has_fireedge = False
    hosts_nodes = True
    write_rates_hz = (5.0, 0.5)


@pytest.fixture(scope="module")
def store(tmp_path_factory) -> Iterator[ObjectStore]:
    with serving_objects(tmp_path_factory.mktemp("s3")) as served:
        yield served


@pytest.fixture(scope="module")
def estate(packages: Packages, store: ObjectStore, request) -> Iterator[Estate]:
    """The catalogue returns to the lab's directory, which keeps the images for the next run."""
    with built_estate(build_zone, packages, LOGS / request.path.stem, HostingEstate) as made:
        store.upload(made.folder / "state", CATALOGUE)
        yield made
        store.download(made.folder / "state", CATALOGUE)


@pytest.fixture(scope="module")
def pipeline(
    zone: Zone, administrator: Administrator, store: ObjectStore, version: str, tmp_path_factory
) -> Iterator[Pipeline]:
    """Each file names the ``version`` of its nodes."""
    local = tmp_path_factory.mktemp("runner") / "local"
    administrator.adopt("--version", version)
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
