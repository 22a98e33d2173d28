"""All machines of a zone are lost under writes, and it is restored from nothing but a backup.

The last tests of the shared zone: it ends here, and stands again.
"""

import json
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest
from tests.e2e.conftest import bake, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import run, running

pytestmark = pytest.mark.e2e

FAILED, REFUSED = 1, 4
SECTIONS = """\
backup:
  repository: {store}
  password: {{file: backup_password}}
  copy_mib_s: 1000
clones:
  subnets: [10.201.28.0/25]
"""
#: Lines that a restore prints; it is killed at each, and goes on when it is run again.
KILLED_AT = (
    "reading the backup",
    "provision",
    "loading the backup",
    "create the zone",
    "seed",
    r"\] join ",
)


@pytest.fixture(scope="module")
def kept(founded: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """The zone as the tests before left it, and a place for its backups."""
    lab, store = founded, tmp_path_factory.mktemp("backups")
    path = lab.folder / "cluster.yaml"
    before = path.read_text()
    password = lab.folder / "backup_password"
    password.touch(0o600)
    password.write_text("only-for-tests\n")
    path.write_text(before + SECTIONS.format(store=store / "store"))
    yield lab
    path.write_text(before)


def backup(lab: Lab, *words: str) -> dict:
    """A new backup, or more of the newest."""
    (made,) = json.loads(lab.onebaton("backup", *words, "--json", capture=True))
    return made


def test_a_backup_is_the_zone_and_a_drill_shows_it(kept: Lab):
    wait_whole(kept)
    traffic = kept.traffic()
    traffic.start()
    try:
        whole = backup(kept)
        drilled = run(kept.command("drill"))
    finally:
        traffic.stop()
    drilled.show("drill")
    assert drilled.status == 0, drilled.err
    assert "all tables are equal" in drilled.out
    assert f"the backup {whole['name']}" in drilled.out
    (note,) = (one for one in kept.status()["notes"] if one.startswith("restorable"))
    assert "passed in" in note
    assert run(kept.command("clone", "list", "--json")).out.count("drill") == 0


def test_a_table_that_differs_fails_the_drill(kept: Lab):
    kept.call(kept.vip, "one.template.allocate", 'NAME="as it was"')
    wait_whole(kept)
    backup(kept, "--log")
    for address in kept.running():
        # Past the log, as a disk or a person would do it.
        kept.sh(address, "mariadb opennebula -e \"UPDATE template_pool SET name = 'another'\"")
    drilled = run(kept.command("drill"))
    drilled.show("drill of a backup that differs")
    assert drilled.status == FAILED
    assert "tables: template_pool" in drilled.err
    assert any("failed" in note for note in kept.status()["notes"])


def test_nothing_is_restored_beside_a_living_zone(kept: Lab):
    outcome = run(kept.command("restore", "--yes"))
    outcome.show("restore beside the zone")
    assert outcome.status == REFUSED
    assert "still answers" in outcome.err


def lose_everything(lab: Lab) -> None:
    """All machines at once, and all that the tool knew."""
    subprocess.run(
        ["podman", "rm", "--force", "--time", "0", *lab.containers()],
        check=True,
        capture_output=True,
        timeout=60,
    )
    shutil.rmtree(lab.folder / "state")


@pytest.mark.long
def test_a_zone_without_a_machine_is_restored_from_its_backup(kept: Lab):
    wait_whole(kept)
    before, after = kept.traffic(), kept.traffic()
    before.start()
    time.sleep(2)
    before.stop()
    whole = backup(kept, "--log")
    after.start()
    time.sleep(2)
    try:
        lose_everything(kept)
    finally:
        after.stop()

    bake(kept, whole["version"])
    again = kept.command("restore", "--yes", "--version", whole["version"])
    for place in KILLED_AT:
        with running([*again, "--verbose"]) as command:
            command.wait_for_line(place)
            command.signal(signal.SIGKILL)
            command.finish()
    began = time.monotonic()
    restored = run(again)
    restored.show(f"the last part of the restore, in {time.monotonic() - began:.0f} s")
    assert restored.status == 0, restored.err
    assert f"log index {whole['log_index']}" in " ".join(restored.out.split())
    wait_whole(kept)
    assert len(kept.servers()) == kept.size
    kept.require_none_lost(kept.running(), before)
    # What came after the last backup is lost, and it alone.
    here = kept.documents(kept.vip, after.document_type)
    assert after.acknowledged
    assert not set(after.acknowledged.items()) & set(here.items())
    assert run(again).status == REFUSED
    assert run(kept.command("plan", "--version", whole["version"])).status == 0
