"""What the comment of a pull request says before its first fold, for each kind of change."""

import re

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.bakery import Bakery
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.migrations import FakeMigrations, FakeMigrator
from tests.fakes.simulated.tool import running_zone

from onebaton.core.views import EffectRow, WorkloadsView

SECTIONS = ["What changes", "Effect on users", "Evidence", "Does a revert undo it?"]
UNSAVED = "cluster.lock in this commit does not name the image"
CHIPSET = EffectRow("workload:chipset", "2 VMs get another chipset", "wiki", "Keep it.", 2, False)
TRIALS = WorkloadsView((("VM", 40), ("template", 9)), 116, (CHIPSET,), ("hooks",), ("digest",))


def make_zone(tmp_path, monkeypatch, capsys, *, size: int = 3, own: bool = True) -> Commands:
    cluster = running_zone(desired(size), own=own)
    made = commands(tmp_path, cluster, monkeypatch, capsys, size=size)
    monkeypatch.undo()
    migrations = FakeMigrations(cluster, FakeMigrator(NEXT.schema, empties=("document_pool",)))
    ports = {"store": made.store, "migrations": migrations, "try_workloads": lambda *_: TRIALS}
    simulate(monkeypatch, cluster, ports)
    return made


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    return make_zone(tmp_path, monkeypatch, capsys)


@pytest.fixture
def bakery(zone: Commands, monkeypatch) -> Bakery:
    """The zone runs an image that its lock file names."""
    made = Bakery(zone.cluster)
    made.install(monkeypatch)
    assert (zone.run("bake"), zone.run("rollout")) == (0, 0), zone.err
    return made


def review(zone: Commands, *options: str, status: int = 3) -> dict[str, str]:
    """The unfolded text of the comment, by heading."""
    file = zone.folder / "comment.md"
    assert zone.run("plan", "--markdown", str(file), *options) == status, zone.err
    text = re.sub(r"(?s)<details>.*?</details>|\\", "", file.read_text())
    assert not re.search(rf"\.rb\b|\.json|stand-by|(?<!--config ){zone.folder}", text)
    _, *parts = re.split(r"(?m)^#+ (.*)\n", text)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def revert_of(comment: dict[str, str]) -> str:
    return comment[SECTIONS[-1]].strip()


def test_a_setting(zone: Commands, bakery):
    zone.edit("kind: podman", "kind: podman\n  memory_mib: 8192")
    comment = review(zone, "--bake")
    assert [*comment][:5] == ["Update zone z, which stays on 6.10.5", *SECTIONS]
    changes = comment["What changes"]
    assert "```diff\n+ platform.memory_mib: 8192\n```" in changes
    assert "Destroyed with their disks: z-b1, z-b2, z-b3." in changes
    assert (changes.count("unchanged"), "package" in changes, UNSAVED in changes) == (3, 0, 0)
    assert "**Rehearsal:** none" in comment["Evidence"]
    assert revert_of(comment).startswith("**Yes.**")


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_patch_release(zone: Commands, bakery: Bakery, is_committed):
    bakery.openssl += 1
    zone.edit("version: 6.10.5", "version: 6.10.6")
    if is_committed:
        assert zone.run("bake") == 0, zone.err
    comment = review(zone, "--bake", "--rehearse")
    assert [*comment][:5] == ["Upgrade zone z from 6.10.5 to 6.10.6", *SECTIONS]
    assert "| openssl | 3.0.1 | 3.0.2 |" in comment["What changes"]
    assert (UNSAVED in comment["What changes"]) is not is_committed
    assert "116 trials" in comment["Evidence"]
    assert revert_of(comment).startswith("**Yes.**")
    assert "a feature that 6.10.5 lacks" in revert_of(comment)


def test_a_rebake(zone: Commands, bakery: Bakery):
    bakery.openssl += 1
    assert zone.run("rebake") == 3, zone.err
    comment = review(zone, "--bake")
    assert "| openssl | 3.0.1 | 3.0.2 |" in comment["What changes"]
    assert UNSAVED not in comment["What changes"]
    assert revert_of(comment).startswith("**Yes.**")


@pytest.mark.parametrize("options", [(), ("--bake",)])
def test_a_new_image_that_no_commit_names(zone: Commands, bakery: Bakery, options):
    bakery.openssl += 1
    assert zone.run("bake", "--force") == 0, zone.err
    (zone.folder / "cluster.lock").unlink()
    assert revert_of(review(zone, *options)).startswith("**No.** No commit names the new image")


def test_nothing_to_do(zone: Commands, bakery):
    assert [*review(zone, status=0)] == ["Nothing to do in zone z"]


def test_adopted_machines(tmp_path, monkeypatch, capsys):
    comment = review(make_zone(tmp_path, monkeypatch, capsys, own=False))
    assert "never destroyed, because they are adopted" in comment["What changes"]
    assert revert_of(comment).startswith("**No.** The adopted machines")


def test_an_upgrade_from_its_refusal_to_its_rollback(zone: Commands):
    zone.add_image(NEXT)
    for machine in zone.cluster.machines.values():
        machine.database.tables["document_pool"] = {"1": "a service"}
    zone.edit("version: 6.10.5", "version: 7.4.0")
    refusal = review(zone, "--rehearse", status=4)
    assert "**This blocks the rollout:**" in refusal["There is no plan for zone z"]
    zone.edit("ssh:", re.search(r"(?s)```yaml\n(.*?)```", refusal["What to do"])[1] + "ssh:")

    comment = review(zone, "--rehearse")
    assert [*comment][:5] == ["Upgrade zone z from 6.10.0 to 7.4.0", *SECTIONS]
    assert "`onebaton finalize` destroys them: z-a1, z-a2, z-a3." in comment["What changes"]
    for effect in ("rows of document_pool are lost", CHIPSET.what):
        assert [name for name, text in comment.items() if effect in text] == ["Effect on users"]
    assert "116 trials" in comment["Evidence"]
    assert revert_of(comment).startswith("**Yes, until `onebaton finalize`.**")
    assert "not block the rollout. By merging, you accept" in [*comment.values()][5]

    assert zone.run("rollout") == 0, zone.err
    zone.edit("version: 7.4.0", "version: 6.10.0")
    assert [*review(zone)][:5] == ["Roll back zone z from 7.4.0 to 6.10.0", *SECTIONS]
