"""A repository that is missing, refuses the login, or is shared with other jobs; restic is real."""

import os
import subprocess
import threading
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest.mock import Mock

import pytest
from tests.cases import read_case
from tests.fakes.store import MemoryStore
from tests.tools.test_restic import repository, store

from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.process import ProgramError
from onebaton.core.state.store import read_json
from onebaton.maintenance.backup.backup import FILES, LatestBackup, latest, read_backups
from onebaton.maintenance.backup.restic import Restic
from onebaton.usecases import backup as usecase

pytestmark = pytest.mark.integration


class ZoneReadError(Exception):
    """The backup has opened the repository, and turns to the zone."""


@pytest.fixture
def context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Mock:
    """That of a zone whose state records a backup."""
    monkeypatch.setattr(os, "nice", Mock())
    for name in ("observe", "require_no_clone"):
        monkeypatch.setattr(usecase, name, Mock())
    monkeypatch.setattr(usecase, "make_step_context", Mock(side_effect=ZoneReadError))
    restic = repository(tmp_path, "lab")
    made = Mock(backups=restic, reporter=restic.reporter, store=MemoryStore())
    made.backup_settings.disks = False
    record = read_case("restic-mount-missing/backup.json").encode()
    latest(made.store).save(read_json(record, LatestBackup, what="the case", resolution=""))
    return made


def by_hand(restic: Restic, *args: str) -> None:
    env = {**os.environ, **restic._environment()}
    subprocess.run(restic._argv("--quiet", *args), env=env, input=b"x", check=True)


def test_an_empty_mount_point_gets_a_repository_only_on_purpose(context):
    place = Path(context.backups.place)
    place.mkdir()
    with pytest.raises(UnavailableError, match="records the backup 20260101T020000") as caught:
        usecase.create_backup(context, log_only=False)
    assert not any(place.iterdir())

    assert "restic init" in caught.value.resolution
    by_hand(context.backups, "init")
    with pytest.raises(ZoneReadError):
        usecase.create_backup(context, log_only=False)
    assert "lacks the backup 20260101T020000" in context.reporter.warnings[0]


def test_the_first_backup_creates_the_repository(context):
    latest(context.store).forget()
    with pytest.raises(ZoneReadError):
        usecase.create_backup(context, log_only=False)
    assert (context.backups.snapshots(), context.reporter.warnings) == ((), [])


@pytest.mark.parametrize(
    ("status", "words"), [(401, "refuses the credentials"), (500, "cannot be opened")]
)
def test_a_failing_store_is_no_missing_repository(tmp_path, status, words):
    class Failing(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self.send_error(status)

        def do_POST(self) -> None:
            written.append(self.path)
            self.send_error(status)

    written: list[str] = []
    with HTTPServer(("127.0.0.1", 0), Failing) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        place = read_case("restic-denied-is-no-repository/repository.txt").strip()
        place = place.replace("PORT", str(server.server_port))
        with pytest.raises(OnebatonError) as caught:
            replace(repository(tmp_path, "lab"), place=place).prepare()
        server.shutdown()
    assert words in caught.value.message
    assert f"({status})" in caught.value.summary
    assert "made-up-secret" not in caught.value.summary
    assert not written


def test_a_repository_that_cannot_be_created_shows_why(tmp_path):
    (tmp_path / "store").symlink_to(tmp_path / "nowhere" / "store")
    with pytest.raises(ProgramError, match="creating the backup repository") as caught:
        repository(tmp_path, "lab").prepare()
    assert "mkdir" in caught.value.summary


def test_other_jobs_snapshots_are_not_listed_and_displace_none_of_ours(tmp_path):
    restic = repository(tmp_path, "lab")
    restic.prepare()
    store(restic, "20260101T020000", 1000.0, (10, 12))
    # restic lists snapshots of the same time in any order.
    own = {snapshot.id: snapshot for snapshot in restic.snapshots()}
    directories = [tmp_path / "etc", tmp_path / "home"]
    for directory in directories:
        directory.mkdir()
    by_hand(restic, "backup", "--host=lab", *map(str, directories))
    by_hand(restic, "backup", "--host=lab", "--tag=backup=20250101T000000", str(directories[0]))
    by_hand(restic, "backup", "--host=lab", "--tag=backup=1", "--stdin", "--stdin-filename", FILES)
    assert {snapshot.id: snapshot for snapshot in restic.snapshots()} == own
    assert restic.outdated(FILES, {"daily": 1}) == frozenset()


def test_backups_without_the_mark_are_listed_and_pruned(tmp_path):
    restic, name = repository(tmp_path, "lab"), "20250101T020000"
    restic.prepare()
    for path in ("database.sql", "log-000000000010-000000000012.sql", "files.tar"):
        args = ("--host=lab", f"--tag=backup={name}", "--time=2025-01-01 02:00:00")
        by_hand(restic, "backup", *args, "--stdin", "--stdin-filename", path)
    store(restic, "20260101T020000", 1767232800.0, (10, 12))
    old, _ = read_backups(restic.snapshots())
    assert old.name == name
    assert restic.outdated(FILES, {"daily": 1}) == {old.files.id}
