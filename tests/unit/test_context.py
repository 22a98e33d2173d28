"""From a configuration and the options to the ports, and to the desired state."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.fakes.cluster_config import write_first
from tests.fakes.desired import desired, image
from tests.fakes.planned.zone import zone
from tests.fakes.platform import FakePlatform
from tests.fakes.reporter import ListReporter

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.image import Image, Schema
from onebaton.core.model.node import NodeSpec
from onebaton.core.model.zone import Server, Zone
from onebaton.core.options import Options
from onebaton.core.state.s3 import S3Store
from onebaton.core.state.store import DirectoryStore
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.machines.node.seeding.seed_s3 import SeedInParts
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.progress import RolloutRecord, goal_of
from onebaton.usecases import abort
from onebaton.usecases.shared.observation import list_endpoints
from onebaton.usecases.shared.target.target import Target

SCHEMA = Schema("7.0.0", "7.0.0")
OLDER = Image(
    "i:older", "sha256:older", "7.0.2", SCHEMA, "podman", "b", "r1", "2026-01-01T00:00:00Z", "1.6"
)
NEWER = replace(
    OLDER,
    name="i:newer",
    digest="sha256:newer",
    recipe_digest="r2",
    built_at="2026-01-02T00:00:00Z",
)
PRIOR = CutoverRecord(
    zone=Zone(0, "z", enabled=True, servers=(Server(0, "z-a1", "http://10.77.10.11:2633/RPC2"),)),
    leader_id=0,
    node="z-b1",
    schema=Schema("6.10.0", "6.10.0"),
    version="6.10.5",
    image_digest=OLDER.digest,
    way="offline",
    phase=CutoverPhase.CUTTING,
    began_at=1.0,
)


@pytest.fixture(autouse=True)
def fake_ssh(tmp_path_factory, monkeypatch):
    """The adapters require ssh on PATH, but these tests never run it."""
    tools = tmp_path_factory.mktemp("bin")
    (tools / "ssh").touch(0o755)
    monkeypatch.setenv("PATH", str(tools), prepend=":")


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "secrets").mkdir()
    (tmp_path / "packages").mkdir()
    for name in ("id_ed25519", "id_ed25519.pub", "oneadmin"):
        (tmp_path / "secrets" / name).write_text("secret\n")
    write_first(tmp_path / "cluster.yaml", "7.0.2", tmp_path / "packages")
    return tmp_path


@contextlib.contextmanager
def cluster(directory: Path, *changes: tuple[str, str], **said: object) -> Iterator[Context]:
    """The cluster, with texts of its file replaced, and options."""
    file = directory / "cluster.yaml"
    text = file.read_text()
    for old, new in changes:
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)
    with Context(Options(file, **said), ListReporter(), print) as context:
        yield context


def test_what_the_file_says_of_a_cut_over_reaches_the_planner(directory):
    changes = (
        ("cut: auto", "cut: stand-by"),
        ("max_outage_s: 900.0", "max_outage_s: 4"),
        ("rehearsal_max_age_days: 7.0", "rehearsal_max_age_days: 0.5"),
    )
    with cluster(directory, *changes) as context:
        cut = Target(context).desired_or_unbaked.cut
    assert (cut.method, cut.max_outage_s, cut.rehearsal_max_age_s) == ("stand-by", 4.0, 43200.0)
    assert (cut.rehearsal, cut.accepted.tables) == (None, frozenset())


def test_the_platform_knows_when_it_may_break_terraforms_lock(directory):
    with cluster(directory, break_lock=True) as context:
        lock = context.platform.lock
        with context.hold_lock("rollout"):
            assert (lock.is_held, lock.may_break) == (True, True)
        assert not lock.is_held


def test_the_state_in_s3_and_what_stays_here(directory):
    changes = (
        ('state: ".onebaton"', "state: s3://zones/lab"),
        ("endpoint_url: null", "endpoint_url: http://10.0.0.9:9000"),
    )
    with cluster(directory, *changes) as context:
        # Made without a word to the service.
        assert isinstance(context.store, S3Store)
        assert context.config.local_directory == directory / ".onebaton"
    with cluster(directory, state=str(directory / "mine")) as context:
        assert isinstance(context.store, DirectoryStore)
        assert context.config.local_directory == directory / "mine"


def test_seeds_take_the_way_that_the_file_says(directory):
    with cluster(directory) as context:
        assert isinstance(context.frontends.seeding, SeedByPipes)
    changes = (
        ("via: ssh", "via: s3"),
        ("bucket: null", "bucket: s3://seeds/lab/"),
    )
    with cluster(directory, *changes) as context:
        # Made without a word to the service.
        assert isinstance(context.frontends.seeding, SeedInParts)
        assert context.config.seed_place == "s3://seeds/lab"
    changes = (
        ("bucket: s3://seeds/lab/", "bucket: null"),
        ('state: ".onebaton"', "state: s3://zones/lab"),
    )
    with cluster(directory, *changes) as context:
        assert context.config.seed_place == "s3://zones/lab"


def test_the_command_line_counts_before_the_file(directory):
    said = {"cut": "offline", "accepted": ("document_pool", "vm_import")}
    with cluster(directory, ("cut: auto", "cut: stand-by"), **said) as context:
        cut = Target(context).desired_or_unbaked.cut
    assert (cut.method, cut.accepted.tables) == ("offline", {"document_pool", "vm_import"})


@pytest.mark.parametrize(
    ("last_cutover", "first"),
    [
        (None, NEWER),
        (PRIOR, OLDER),
        # Servers may still have to join it, and the old generation has the other addresses.
        (replace(PRIOR, phase=CutoverPhase.SERVED), OLDER),
        (replace(PRIOR, phase=CutoverPhase.FINAL), NEWER),
        (replace(PRIOR, image_digest="sha256:gone"), NEWER),
    ],
)
def test_until_it_is_final_a_cut_over_goes_on_with_its_own_image(directory, last_cutover, first):
    with cluster(directory) as context:
        context.catalogue.add(OLDER)
        context.catalogue.add(NEWER)
        if last_cutover is not None:
            context.notes.cutover.save(last_cutover)
        found = Target(context).list_candidates()
        said = [note for note in context.reporter.notes if "not final" in note]
    assert found[0] == first
    assert bool(said) == (first != NEWER)
    assert set(found) == {OLDER, NEWER}


def test_a_revoked_image_is_the_last_choice_and_the_plan_is_told(directory):
    with cluster(directory) as context:
        context.catalogue.add(OLDER)
        context.catalogue.add(NEWER)
        context.catalogue.revoke(NEWER, "it has a hole", 1.0)
        assert Target(context).list_candidates() == (OLDER, NEWER)
        (said,) = context.reporter.notes
        assert said == "using i:older, not i:newer: that one was revoked: it has a hole"
        assert Target(context).desire(NEWER).revoked == "it has a hole"
        assert Target(context).desire(OLDER).revoked == ""


def test_the_image_of_a_channel(directory):
    with cluster(directory, ("channel: null", "channel: production")) as context:
        older, newer = (replace(one, platform="fake") for one in (OLDER, NEWER))
        context.__dict__["platform"] = FakePlatform({newer.name: newer.digest})
        context.catalogue.add(older)
        context.catalogue.add(newer)
        with pytest.raises(RefusedError, match="production holds no image"):
            Target(context).list_candidates()
        context.catalogue.promote(older, "production", 1.0)
        assert Target(context).list_candidates() == (older,)
        with pytest.raises(RefusedError, match="not on this platform"):
            _ = Target(context).image
        context.catalogue.promote(newer, "production", 2.0)
        assert Target(context).image == newer
        context.catalogue.promote(replace(older, version="6.10.5"), "production", 3.0)
        with pytest.raises(RefusedError, match=r"holds i:older, of 6\.10\.5"):
            Target(context).list_candidates()


@pytest.mark.parametrize("exists", [True, False])
def test_a_swap_goes_back_to_the_image_that_it_began_with_if_that_exists(directory, exists):
    lab = zone(desired(3, "swap"))
    for _ in range(4):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    former = image("6.10.0")
    with cluster(directory) as context:
        images = {former.name: former.digest} if exists else {}
        context.__dict__["platform"] = FakePlatform(images)
        context.catalogue.add(former)
        context.notes.rollout.save(goal_of(lab.desired, 1.0))
        assert abort.find_begun(context, lab.observe()).strategy == "swap"
        if exists:
            plan = abort.plan_abort(context, lab.desired, lab.observe())
            assert plan.steps[0].id == "swap:2:z-a3"
            assert plan.steps[0].node.image == former.name
        else:
            with pytest.raises(RefusedError, match="no longer exists"):
                abort.plan_abort(context, lab.desired, lab.observe())


@pytest.mark.parametrize(("made", "first"), [(True, OLDER), (False, NEWER)])
def test_a_rollout_that_was_begun_goes_on_with_its_own_image(directory, made, first):
    """Its nodes show that it was; a note without any of them is of no use."""
    with cluster(directory) as context:
        platform = FakePlatform({OLDER.name: OLDER.digest})
        if made:
            platform.apply([NodeSpec("lab-b1", "10.0.0.21", OLDER.name, OLDER.digest, "b")])
        context.__dict__["platform"] = platform
        context.catalogue.add(OLDER)
        context.catalogue.add(NEWER)
        context.notes.rollout.save(RolloutRecord(OLDER.name, OLDER.digest, OLDER.version, 1.0))
        found = Target(context).list_candidates()
        said = [note for note in context.reporter.notes if "unfinished" in note]
    assert found[0] == first
    assert bool(said) == made


def test_the_zone_is_asked_for_where_its_servers_were_when_the_rollout_began(directory):
    foreign = "http://192.0.2.7:2633/RPC2"
    with cluster(directory) as context:
        known = list_endpoints(context)
        context.notes.rollout.save(RolloutRecord("i", "sha256:1", "7.0.2", 1.0, (foreign,)))
        assert list_endpoints(context) == (*known, foreign)
        assert known[0] == context.vip_endpoint
        assert foreign not in known
