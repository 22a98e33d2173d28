"""A zone is upgraded by pull requests alone.

Each test starts from the result of the previous one.
"""

import re
from collections.abc import Iterator

import pytest
from tests.e2e.conftest import LATEST, NEXT_SCHEMA, OLD, lab_of, wait_whole
from tests.e2e.forge import FORGES, Forge, open_forge
from tests.e2e.lab import Lab

pytestmark = pytest.mark.e2e

#: The migration to 7.0 drops documents of this type.
DOCUMENT_TYPE = 200
UNREVIEWED = "plans: {max_age_hours: 23}\n"


@pytest.fixture(scope="module", params=FORGES)
def system(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def lab(system: str) -> Iterator[Lab]:
    net = f"10.201.{96 + [*FORGES].index(system)}"
    with lab_of(system, system, net, version=OLD, bakes=(OLD, LATEST), size=1) as made:
        yield made


@pytest.fixture(scope="module")
def forge(system: str, lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Forge]:
    with open_forge(system, lab, tmp_path_factory.mktemp(system)) as opened:
        lab.onebaton("bootstrap")
        write(lab, "dropped")
        yield opened


def write(lab: Lab, name: str) -> int:
    return lab.call(lab.vip, "one.document.allocate", f"NAME = {name}", DOCUMENT_TYPE)


def read_release(lab: Lab) -> str:
    return lab.call(lab.vip, "one.system.version")


def list_state(lab: Lab, pattern: str) -> dict:
    return {path: path.stat().st_mtime_ns for path in (lab.folder / "state").glob(pattern)}


def test_a_forks_pull_request_reaches_nothing(lab: Lab, forge: Forge):
    before = list_state(lab, "**/*")
    assert forge.push(OLD, NEXT_SCHEMA, is_fork=True), forge.log
    assert f"ok: OpenNebula {NEXT_SCHEMA}" in forge.log
    assert (list_state(lab, "**/*"), forge.service.requests) == (before, [])


def test_a_loss_is_accepted_with_the_lines_of_the_refusal(lab: Lab, forge: Forge):
    assert not forge.push("stages: {", "stages: {approve: [cut], ")
    lines = re.search(r"```yaml\n(.*?)```", forge.comment(), re.DOTALL)
    assert lines, forge.log
    rehearsals = list_state(lab, "rehearsals/*")
    assert forge.push(new=lines[1]), forge.log
    assert list_state(lab, "rehearsals/*") == rehearsals
    for text in (f"{OLD} → {NEXT_SCHEMA}", "once, about", "document\\_pool", "with all writes"):
        assert text in forge.comment()


def test_a_change_after_the_review_is_refused(lab: Lab, forge: Forge):
    assert not forge.merge(adding=UNREVIEWED)
    assert "plans.max_age_hours" in forge.comment("report")
    assert len(lab.containers()) == 1


def test_merge_approve_and_finalize(lab: Lab, forge: Forge):
    assert forge.push(UNREVIEWED), forge.log
    assert forge.merge(), forge.log
    assert (read_release(lab), "waiting for approval" in forge.comment("report")) == (OLD, True)
    assert forge.start("continue"), forge.log
    assert "carrying out the plan" in forge.log
    assert forge.start("finalize"), forge.log
    assert (read_release(lab), lab.containers()) == (NEXT_SCHEMA, [f"{lab.name}-b1"])


def test_a_revert_rolls_back_with_the_writes(lab: Lab, forge: Forge):
    assert forge.push(f"version: {NEXT_SCHEMA}", f"version: {LATEST}"), forge.log
    assert forge.merge(), forge.log
    assert forge.start("continue"), forge.log
    assert read_release(lab) == LATEST
    kept = write(lab, "kept")

    assert forge.revert(), forge.log
    assert f"back: {LATEST} → {NEXT_SCHEMA}" in forge.comment()
    assert forge.merge(), forge.log
    wait_whole(lab, "b")
    assert read_release(lab) == NEXT_SCHEMA
    assert lab.documents(lab.vip, DOCUMENT_TYPE) == {kept: "kept"}
