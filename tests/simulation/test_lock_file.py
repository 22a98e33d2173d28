"""The commit names the image: the lock file, and what a revert of it does."""

import json
import random
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.bakery import Bakery
from tests.fakes.simulated.cluster import TRAFFIC
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import running_zone

from onebaton.upgrade.rollout.steps.hand_over import OtherLeaderError
from onebaton.usecases import rollout

Tree = dict[Path, bytes]
PATCHES = ("6.10.5", "6.10.6")
PACKAGE = "inventory: {baked: [package:jq]}\nssh:"


@dataclass
class Team:
    """A zone, and the repository that describes it."""

    zone: Commands
    bakery: Bakery

    @property
    def lock(self) -> Path:
        return self.zone.folder / "cluster.lock"

    def run(self, *words: str, status: int = 0) -> None:
        assert self.zone.run(*words) == status, self.zone.err

    def commit(self) -> Tree:
        files = (self.zone.config, self.lock, *self.zone.folder.glob("opennebula/**/*.conf"))
        return {path: path.read_bytes() for path in files if path.exists()}

    def check_out(self, tree: Tree) -> None:
        self.lock.unlink(missing_ok=True)
        shutil.rmtree(self.zone.folder / "opennebula", ignore_errors=True)
        for path, content in tree.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)

    def toggle(self, one: str, other: str) -> None:
        has_other = other in self.zone.config.read_text()
        self.zone.edit(*((other, one) if has_other else (one, other)))

    def change_setting(self, value: int) -> None:
        file = self.zone.folder / "opennebula/etc/one/oned.conf"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"SESSION_EXPIRATION_TIME = {value}\n")

    def rebake_newer(self) -> None:
        self.bakery.openssl += 1
        self.run("rebake", status=3)

    def deploy(self) -> None:
        self.run("bake")
        self.run("rollout")
        self.run("plan")

    @property
    def images(self) -> set[str]:
        return {node.spec.image_digest for node in self.zone.cluster.platform.nodes()}

    @property
    def instances(self) -> set[str]:
        return {node.instance for node in self.zone.cluster.platform.nodes()}

    @property
    def definitions(self) -> set[str]:
        """What the nodes were created with, besides their image."""
        records = json.loads(self.zone.store.read("definitions.json"))["note"]
        own = (record for record in records if record["instance"] in self.instances)
        return {json.dumps([record["settings"], record["overlay"]]) for record in own}


@pytest.fixture
def team(tmp_path, monkeypatch, capsys) -> Team:
    cluster = running_zone(desired(3))
    made = Team(commands(tmp_path, cluster, monkeypatch, capsys), Bakery(cluster))
    made.bakery.install(monkeypatch)
    made.deploy()
    return made


@pytest.mark.parametrize("seed", range(4))
def test_a_commit_always_gives_the_same_nodes(team: Team, seed: int):
    chance, history, results = random.Random(seed), [team.commit()], {}
    changes = (
        lambda: team.toggle(*(f"version: {version}" for version in PATCHES)),
        lambda: team.toggle("ssh:", PACKAGE),
        lambda: team.change_setting(chance.randrange(3)),
        lambda: team.run("bake", "--force"),
        team.rebake_newer,
        lambda: team.zone.run("rebake"),
    )
    for _ in range(10):
        kind = chance.choice(("merge", "merge", "abandon", "revert", "revert"))
        if kind == "revert":
            history.append(chance.choice(history))
        else:
            chance.choice(changes)()
            team.run("bake")
            history += [team.commit()] if kind == "merge" else []
        team.check_out(history[-1])
        if chance.random() < 0.2:  # the job of this commit does not run
            continue
        team.deploy()
        result, instances = (team.images, team.definitions), team.instances
        assert team.commit() == history[-1]
        assert results.setdefault(frozenset(history[-1].items()), result) == result
        assert [len(part) for part in result] == [1, 1]
        assert f'digest = "{min(team.images)}"' in team.lock.read_text()
        team.run("rollout")
        assert team.instances == instances
    cluster = team.zone.cluster
    assert set(cluster.acknowledged) <= cluster.leader.database.tables[TRAFFIC].keys()


def test_a_pull_request_shows_the_packages(team: Team):
    before = set(team.lock.read_text().splitlines())
    team.rebake_newer()
    assert 'openssl = "3.0.2"' in set(team.lock.read_text().splitlines()) - before
    team.run("images show", "6.10.5")
    assert "3.0.2" in team.zone.out


def test_a_rebake_without_news_leaves_nothing_after_a_revert(team: Team):
    first = team.commit()
    team.toggle("ssh:", PACKAGE)
    team.deploy()
    team.check_out(first)
    team.deploy()
    known = team.zone.catalogue.list()
    team.run("rebake")
    assert (team.commit(), team.zone.catalogue.list()) == (first, known)
    team.run("plan")


@pytest.mark.parametrize("is_locked", [True, False])
def test_a_closed_rebake_is_no_target(team: Team, is_locked: bool):
    if not is_locked:
        team.lock.unlink()
    first = team.commit()
    team.rebake_newer()
    proposed = team.commit()
    team.check_out(first)
    team.run("plan")
    team.run("bake")
    team.run("plan")
    team.run("rebake", status=3)
    assert team.commit() == proposed


def test_a_rebake_that_ran_stays_without_the_file(team: Team):
    team.rebake_newer()
    team.deploy()
    team.lock.unlink()
    team.run("plan")
    team.run("images lock")
    assert min(team.images) in team.lock.read_text()


def test_only_a_rebake_takes_a_newer_onebaton(team: Team):
    first, team.bakery.supervisor = team.commit(), "second"
    team.run("bake")
    assert (team.commit(), len(team.bakery.baked)) == (first, 1)
    team.run("rebake", status=3)
    team.run("plan", status=3)


@pytest.mark.parametrize("edit", [("ssh:", PACKAGE), ("6.10.5", "6.10.6")])
def test_a_stale_file_names_the_command_and_blocks_no_repair(team: Team, edit):
    first = team.commit()
    team.zone.edit(*edit)
    team.run("bake")
    team.lock.write_bytes(first[team.lock])
    for command in ("plan", "rollout", "rebake"):
        team.zone.refused(command, naming="onebaton bake")
    team.run("switchover", "--yes")
    team.deploy()
    assert team.images == {team.bakery.baked[1].digest}


def test_another_version_by_option_has_its_own_entry(team: Team):
    team.zone.refused("rollout", "--version", "6.10.6", naming="--version 6.10.6")
    team.run("bake", "--version", "6.10.6")
    team.run("plan")
    team.run("rollout", "--version", "6.10.6")
    team.zone.edit("6.10.5", "6.10.6")
    team.run("plan")
    team.run("bake")
    assert "6.10.5" not in team.lock.read_text()


def test_a_version_by_option_creates_no_file(team: Team):
    team.lock.unlink()
    team.run("bake", "--version", "6.10.6")
    assert not team.lock.exists()
    team.run("plan")


def test_a_pull_request_may_edit_only_the_version(team: Team):
    team.zone.edit("6.10.5", "6.10.6")
    merged = team.commit()
    team.zone.planned("--bake")
    written = team.commit()
    team.check_out(merged)
    team.run("rollout", "--plan", str(team.zone.plan))
    assert (team.images, team.commit()) == ({team.bakery.baked[1].digest}, written)


def test_a_plan_cannot_override_the_file(team: Team):
    team.rebake_newer()
    team.zone.planned()
    team.rebake_newer()
    team.zone.refused("rollout", "--plan", str(team.zone.plan), naming="cluster.lock")


def test_a_reverted_image_that_has_joined_never_leads(team: Team):
    first, instances = team.commit(), team.instances
    team.rebake_newer()
    team.run("rollout", "--until", "joined")
    team.check_out(first)
    team.zone.refused("rollout", naming="onebaton abort")
    team.run("abort", "--yes")
    team.deploy()
    assert team.instances == instances


def test_a_revert_after_the_failover_finishes_and_then_goes_back(team: Team):
    first, images = team.commit(), team.images
    team.rebake_newer()
    team.zone.killed("rollout", at="after destroy z-b1")
    team.check_out(first)
    team.deploy()
    assert team.images == images


def test_a_change_follows_a_rollout_that_was_retried(team: Team, monkeypatch):
    first, images = team.commit(), team.images
    team.rebake_newer()
    team.zone.killed("rollout", at="after destroy z-b1")
    team.check_out(first)
    once, errors = rollout._roll_out_once, [OtherLeaderError("z-a2 leads instead of z-a1")]

    def fail_first(*arguments):
        if errors:
            raise errors.pop()
        return once(*arguments)

    monkeypatch.setattr(rollout, "_roll_out_once", fail_first)
    team.deploy()
    assert team.images == images


def test_another_state_enters_the_image_without_baking(team: Team):
    team.rebake_newer()
    image = team.zone.catalogue.get(team.bakery.baked[-1].name)
    packages = team.zone.catalogue.packages(image)
    team.zone.catalogue.remove(image.name)
    team.run("rollout")
    assert (team.images, len(team.bakery.baked)) == ({image.digest}, 2)
    assert team.zone.catalogue.packages(image) == packages


def test_a_missing_image_is_not_replaced_silently(team: Team):
    team.rebake_newer()
    team.zone.cluster.platform.remove_image(team.bakery.baked[-1])
    for command in ("bake", "rollout"):
        team.zone.refused(command, naming="--force")
    team.run("bake", "--force")
    team.deploy()


def test_pruning_spares_what_a_revert_needs(team: Team):
    first = team.commit()
    team.rebake_newer()
    team.deploy()
    team.run("images prune", "--keep", "0", "--yes")
    team.check_out(first)
    team.deploy()
    assert len(team.bakery.baked) == 2


@pytest.mark.parametrize(
    ("old", "new", "naming"),
    [
        ('"3.0.1"', '"3.0.9"', "onebaton rebake"),
        ("format = 1", "<<<<<<< HEAD\nformat = 1", "line 2"),
        ("format = 1", "format = 2", "format"),
        ('name = "', 'name = "--', "name"),
        ("[images", "[image", "image"),
    ],
)
def test_an_edited_file_is_refused(team: Team, old: str, new: str, naming: str):
    team.lock.write_text(team.lock.read_text().replace(old, new))
    team.zone.refused("plan", naming=naming)
    team.run("switchover", "--yes")


def test_a_file_from_windows_is_the_same(team: Team):
    team.lock.write_bytes(b"\xef\xbb\xbf" + team.lock.read_bytes().replace(b"\n", b"\r\n"))
    saved = team.commit()
    team.deploy()
    assert team.commit() == saved


def test_a_channel_takes_no_lock_file(team: Team):
    team.zone.edit("image:\n", "image:\n  channel: stable\n")
    team.zone.refused("plan", naming="image.channel")
    team.lock.unlink()
    team.run("bake")
    assert not team.lock.exists()
