"""Backups in a real repository of restic: what is stored, refused and given up."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from tests.e2e.running import wait_until
from tests.fakes.reporter import ListReporter

from onebaton.core import process
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.core.process import Pipe
from onebaton.maintenance.backup.backup import (
    DATABASE,
    FILES,
    LOG,
    NAME,
    SCHEMA,
    TERM,
    VERSION,
    choose_outdated,
    read_backups,
)
from onebaton.maintenance.backup.restic import Restic

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[2]
DAY_S, PASSWORD = 86400.0, "only-for-tests"
DUMP = "printf 'INSERT 1;\\n-- Dump completed on 2026-12-22\\n'"


@pytest.fixture
def restic(tmp_path: Path) -> Restic:
    made = repository(tmp_path, "lab")
    made.prepare()
    return made


def repository(folder: Path, zone: str, password: str = PASSWORD) -> Restic:
    return Restic(
        str(folder / "store"),
        Secret(password),
        zone=zone,
        cache=folder / "cache",
        reporter=ListReporter(),
    )


def store(restic: Restic, name: str, at: float, *logs: tuple[int, int], dump: str = DUMP) -> None:
    """A backup of that time, with parts of the log."""
    tags = {NAME: name}
    of_database = tags | {SCHEMA: "6.10.0", VERSION: "6.10.5"}
    restic.save_large(DATABASE, printing(dump), at=at, tags=of_database)
    for number, (first, last) in enumerate(logs, start=1):
        path = LOG.format(first=first, last=last)
        restic.save(path, b"log", at=at + number, tags=tags | {TERM: "7"})
    restic.save(FILES, b"files", at=at, tags=tags)


def printing(script: str) -> Callable[[], AbstractContextManager[Pipe]]:
    """Starts a program that prints a dump."""
    return lambda: process.pipe(["sh", "-c", script], stdin=False)


def test_a_backup_has_all_up_to_its_last_part_of_the_log(restic: Restic):
    restic.prepare()  # the second time it is there already
    at = float(int(time.time()))
    store(restic, "whole", at, (10, 12), (12, 12), (12, 20), (25, 30))
    restic.save(FILES, b"files", at=at, tags={NAME: "broken off"})
    (found,) = read_backups(restic.snapshots())
    assert (found.name, found.log_index, found.log[-1].term) == ("whole", 20, 7)
    assert found.holds_until == at + 3
    assert (found.version, found.schema) == ("6.10.5", "6.10.0")
    assert restic.read_to_memory(found.files) == b"files"
    assert restic.read_to_memory(found.database).startswith(b"INSERT 1;")


@pytest.mark.parametrize("dump", ["printf 'INSERT 1;\\n'", f"{DUMP}; exit 3"])
def test_a_dump_that_breaks_off_is_not_stored(restic: Restic, dump: str):
    with pytest.raises(StepFailedError):
        store(restic, "half", time.time(), (10, 12), dump=dump)
    assert restic.snapshots() == ()


def test_a_run_that_is_killed_stores_no_part_of_a_log(tmp_path: Path, restic: Restic):
    begun = tmp_path / "begun"
    code = (
        "import sys, pathlib; from tests.tools.test_restic import printing, repository; "
        "repository(pathlib.Path(sys.argv[1]), 'lab').save('/log', printing(sys.argv[2]), at=0, "
        "tags={})"
    )
    dump = f"echo INSERT 1; touch {begun}; sleep 60"
    with subprocess.Popen([sys.executable, "-c", code, tmp_path, dump], cwd=ROOT) as killed:
        wait_until("the dump to begin", begun.exists)
        killed.kill()
    time.sleep(2)
    assert restic.snapshots() == ()


def test_another_password_another_zone_and_no_repository(tmp_path: Path, restic: Restic):
    store(restic, "whole", time.time(), (10, 12))
    assert repository(tmp_path, "another").snapshots() == ()
    with pytest.raises(UnavailableError, match=r"`backup.password` does not open"):
        repository(tmp_path, "lab", "wrong").snapshots()
    with pytest.raises(UnavailableError, match=r"`backup.password` does not open"):
        repository(tmp_path, "lab", "wrong").prepare()
    with pytest.raises(UnavailableError, match="there is no backup repository"):
        repository(tmp_path / "elsewhere", "lab").snapshots()


@pytest.mark.parametrize("harm", ["altered", pytest.param("cut off", marks=pytest.mark.long)])
def test_harm_is_found(tmp_path: Path, restic: Restic, harm: str):
    dump = "head -c 300000 /dev/urandom | base64; printf -- '-- Dump completed\\n'"
    store(restic, "whole", time.time(), (10, 12), dump=dump)
    (found,) = read_backups(restic.snapshots())
    restic.check_all()
    largest = max((tmp_path / "store" / "data").rglob("*"), key=lambda path: path.stat().st_size)
    content = bytearray(largest.read_bytes())
    largest.chmod(0o600)
    if harm == "cut off":
        largest.write_bytes(content[: len(content) // 2])
    else:
        content[1000] ^= 1
        largest.write_bytes(content)
    # Of a file that is too short, restic tries to read the rest again and again.
    with pytest.raises(StepFailedError):
        restic.check(found.database)


def test_old_ones_are_abandoned_with_all_that_belongs_to_them(restic: Restic):
    now = time.time()
    for days in (9, 3, 2, 1):
        store(restic, f"{days} days ago", now - days * DAY_S, (10, 12))
    outdated = restic.outdated(FILES, {"daily": 2, "weekly": 0})
    stored = restic.snapshots()
    names = choose_outdated(read_backups(stored), stored, outdated)
    assert names == {"9 days ago", "3 days ago"}
    restic.remove([one.id for one in stored if one.tags[NAME] in names])
    assert [one.name for one in read_backups(restic.snapshots())] == ["1 days ago", "2 days ago"]


def test_runs_that_need_the_repository_wait_for_each_other(tmp_path: Path, restic: Restic):
    """Old backups are removed while a new one is stored, and the other way round."""
    now, go = time.time(), tmp_path / "go"
    store(restic, "old", now - DAY_S, (10, 12))
    stored = restic.snapshots()
    dump = f"until [ -e {go} ]; do sleep 0.1; done; {DUMP}"
    saving = started(lambda: restic.save_large(DATABASE, printing(dump), at=now, tags={"a": "b"}))
    wait_until("the lock of a backup", lambda: locks(restic))
    removing = started(lambda: restic.remove([one.id for one in stored]))
    wait_until("the removal to wait", lambda: f"removing old backups: {WAITING}" in told(restic))
    go.touch()
    for thread in (saving, removing):
        thread.join(60)
    assert [one.path for one in restic.snapshots()] == [DATABASE]

    checking = stopped_with_the_lock(restic)
    saving = started(lambda: store(restic, "new", now, (10, 12)))
    wait_until("the backup to wait", lambda: f"storing a backup: {WAITING}" in told(restic))
    checking.send_signal(signal.SIGCONT)
    assert checking.wait(60) == 0
    saving.join(60)
    assert [one.name for one in read_backups(restic.snapshots())] == ["new"]


def started(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work)
    thread.start()
    return thread


def locks(restic: Restic) -> list[Path]:
    """The locks that count: one that is still being written has another name."""
    there = (Path(restic.place) / "locks").iterdir()
    return [path for path in there if "-tmp" not in path.name]


def told(restic: Restic) -> list[str]:
    assert isinstance(restic.reporter, ListReporter)
    return restic.reporter.waits


def stopped_with_the_lock(restic: Restic) -> subprocess.Popen[bytes]:
    """A check of the whole repository that stands still in the middle."""
    while True:
        checking = subprocess.Popen(
            restic._argv("check", "--read-data"), env={**os.environ, **restic._environment()}
        )
        while not locks(restic) and checking.poll() is None:
            time.sleep(0.01)
        checking.send_signal(signal.SIGSTOP)
        if locks(restic) and checking.poll() is None:
            return checking
        checking.send_signal(signal.SIGCONT)
        checking.wait(60)


WAITING = "waiting for another run to unlock the repository"


def test_the_password_is_in_no_argument(restic: Restic, monkeypatch: pytest.MonkeyPatch):
    seen = []

    def look(_told: str) -> None:
        words = ["ps", "axww", "-o", "args"]
        seen.append(subprocess.run(words, check=True, capture_output=True, text=True).stdout)

    monkeypatch.setattr(restic.reporter, "progress", look)
    restic.save_large(DATABASE, printing(f"{DUMP}; sleep 0.5"), at=time.time(), tags={NAME: "x"})
    assert "restic" in seen[0]
    assert PASSWORD not in seen[0]


def test_restics_own_variables_do_not_override_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    (tmp_path / "other").write_text("another password\n")
    (tmp_path / "place").write_text(f"{tmp_path / 'elsewhere'}\n")
    exported = {
        "RESTIC_PASSWORD": "another password",
        "RESTIC_PASSWORD_FILE": str(tmp_path / "other"),
        "RESTIC_PASSWORD_COMMAND": "echo another password",
        "RESTIC_REPOSITORY": str(tmp_path / "elsewhere"),
        "RESTIC_REPOSITORY_FILE": str(tmp_path / "place"),
        "RESTIC_FROM_REPOSITORY": str(tmp_path / "elsewhere"),
    }
    restic = repository(tmp_path, "lab")
    with monkeypatch.context() as patch:
        for name, value in exported.items():
            patch.setenv(name, value)
        restic.prepare()
        restic.save(FILES, b"files", at=time.time(), tags={})
    assert [one.path for one in restic.snapshots()] == [FILES]
    assert not (tmp_path / "elsewhere").exists()


def test_nothing_is_outdated_without_a_full_backup(restic: Restic):
    assert restic.outdated(FILES, {"daily": 2}) == frozenset()
