"""The scripts of the zone's lock, on a scratch file."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from onebaton.core import process
from onebaton.core.errors import StepFailedError, UnreadableError
from onebaton.core.model.node import SshTarget
from onebaton.core.state.zone_lock import read_owners
from onebaton.machines.node.lock_files import SshLockFiles

HOST = SshTarget("here", "127.0.0.1")


class LocalSsh:
    def run(self, _host, script, *, stdin=b"", timeout_s, what):
        argv = ["bash", "-euo", "pipefail", "-c", script]
        return process.run(argv, stdin=stdin, timeout_s=timeout_s, what=what)


@pytest.fixture
def files(tmp_path) -> SshLockFiles:
    return SshLockFiles(LocalSsh(), str(tmp_path / "lock"))


def test_of_simultaneous_writers_one_wins_and_all_learn_which(files):
    assert files.read(HOST) == ""
    lines = [f'{{"run": "\\u00e4 * $HOME {number}"}}' for number in range(8)]
    with ThreadPoolExecutor(8) as pool:
        (winner,) = set(pool.map(lambda line: files.replace(HOST, "", line), lines))
    assert winner in lines
    assert files.read(HOST) == winner
    assert files.replace(HOST, winner, "{}") == "{}"


def test_only_the_run_that_wrote_the_file_renews_its_time(files, tmp_path):
    files.replace(HOST, "", "{}")
    os.utime(tmp_path / "lock", (0, 0))
    SshLockFiles(files.ssh, files.file).read(HOST)
    assert (tmp_path / "lock").stat().st_mtime == 0
    assert files.read(HOST) == "{}"
    assert (tmp_path / "lock").stat().st_mtime > 0


def test_a_damaged_file_does_not_count_as_free(files, tmp_path):
    (tmp_path / "lock").write_text("{")
    with pytest.raises(UnreadableError):
        read_owners(files, [HOST])


def test_a_file_of_several_lines_is_not_tried_forever(files, tmp_path):
    (tmp_path / "lock").write_text("{\n}")
    with pytest.raises(StepFailedError):
        files.replace(HOST, files.read(HOST), "{}")
