"""``storage.sh`` on local directories. Those named ``nfs…`` stand for shared storage."""

import os
import subprocess

import pytest

from onebaton.checks.cloud.storage import compare_directories, parse_directories
from onebaton.core import shell

FINDMNT = (
    'for p; do :; done; case $(realpath "$p") in */nfs*) echo nfs4 /x /;; *) echo ext4 / /;; esac'
)


@pytest.fixture
def read(tmp_path):
    for name in ("bin", "nfs/full/7", "nfs/empty", "own/full/7", "own/empty"):
        (tmp_path / name).mkdir(parents=True)
    for name, target in {"link": "nfs/empty", "dangling": "gone", "own-link": "own/full"}.items():
        (tmp_path / name).symlink_to(target)

    def read(name, **programs):
        for program, text in {"runuser": 'shift 3; "$@"', "findmnt": FINDMNT, **programs}.items():
            (tmp_path / "bin" / program).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / "bin" / program).chmod(0o755)
        output = subprocess.check_output(
            ["bash", "-euo", "pipefail", "-c", shell.script("checks/cloud/storage.sh")],
            input=f"1\t{tmp_path / name}\n",
            env={"PATH": f"{tmp_path}/bin:{os.environ['PATH']}"},
            text=True,
            timeout=60,
        )
        return parse_directories(output)["1"]

    return read


def compare(new, old, case="added"):
    flags = {"is_added": "added" in case, "is_single": "single" in case}
    return [*compare_directories("/d", new, old, **flags)]


@pytest.mark.parametrize(
    ("new", "old", "case", "failing"),
    [
        ("own/full", "missing", "added", []),
        ("own-link", "missing", "added", []),
        ("missing", "missing", "added", []),
        ("dangling", "missing", "added", []),
        ("link", "link", "added", []),
        ("link", "missing", "added", [""]),
        ("link", "dangling", "added", [""]),
        ("link", "own/empty", "added", [""]),
        ("link", "own/empty", "", []),
        ("nfs/full", "own/full", "", []),
        ("nfs/full", "nfs/empty", "", ["7"]),
        ("nfs/full", "own/empty", "single", []),
        ("nfs/full", "missing", "single added", []),
        ("link", "missing", "single added", [""]),
    ],
)
def test_only_storage_that_is_not_copied_must_be_there(read, new, old, case, failing):
    assert compare(read(new), read(old), case) == failing


def test_the_old_server_may_have_the_shared_directory_on_its_own_disk(read):
    exporter = read("nfs/full", findmnt="echo ext4 / /")
    assert exporter.is_own
    assert compare(read("nfs/full"), exporter) == []


def test_storage_that_is_read_only_or_hangs_fails(read):
    new = read("link")
    assert compare(new, read("link", runuser='shift 3; [ "$1" != test ] && "$@"')) == ["/"]
    assert compare(new, read("link", runuser="exit 124")) == [""]
