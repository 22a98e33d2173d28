"""What ``copy_images.sh`` checks before it copies. Two directories stand for the two machines."""

import os
import subprocess

import pytest

from onebaton import shell
from onebaton.node.access.script_errors import read_error
from onebaton.process import Completed

#: Root reads every file, unless it gives up these capabilities.
AS_USER = "setpriv --bounding-set=-dac_override,-dac_read_search" if os.getuid() == 0 else ""


class Machines:
    def __init__(self, root) -> None:
        self.root = root
        self.source, self.target = root / "old/datastores/1", root / "new/datastores/1"
        for directory in (self.source, self.target.parent, root / "bin"):
            directory.mkdir(parents=True)
        (self.source / "image").write_bytes(os.urandom(3 << 20))
        self.provide("runuser", f'shift 3; exec {AS_USER} "$@"')
        self.provide("ssh", f"sed 's|{root}/old|{root}/new|g' | bash -euo pipefail")
        self.provide("rsync", f'echo "$@" >> {root}/copies')
        self.provide("hostname", "echo fe1")
        self.provide("mariadb", "cat >/dev/null")
        self.provide("ip", "true")
        self.provide("findmnt", "echo ext4 / /")

    def provide(self, program, text):
        path = self.root / "bin" / program
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def leave_free(self, mebibytes):
        self.provide("df", f"echo header; echo disk 0 0 {mebibytes << 10}")

    def copy(self, is_shared="no", is_last="no"):
        script = shell.script(
            "node/cutover/copy_images.sh",
            address="127.0.0.1",
            ssh_port=22,
            new="a1",
            database="opennebula",
            is_shared=is_shared,
            is_last=is_last,
        )
        return self._run(script)

    def copy_back(self, is_last):
        """Returns the arguments of rsync."""
        self.provide(
            "mariadb", 'case "$*" in *"SELECT oid FROM"*) echo 1;; *) cat >/dev/null;; esac'
        )
        there, back = (
            f"sed 's|{self.root}/{a}|{self.root}/{b}|g'"
            for a, b in (("old", "new"), ("new", "old"))
        )
        self.provide("ssh", f"{there} | bash -euo pipefail | {back}")
        known = dict.fromkeys(("database", "converted", "original", "trial", "new"), "x")
        name = "rollback/databases/copy_images_back.sh"
        done = self._run(
            shell.script(name, known, address="127.0.0.1", ssh_port=22, is_last=is_last)
        )
        assert done.returncode == 0, done.stderr
        return (self.root / "copies").read_text().splitlines()[-1].split()

    def _run(self, script):
        for real, local in (
            ("/var/lib/one/", f"{self.root}/old/"),
            ("/run/", f"{self.root}/"),
            ("own=(-false)", "own=(-true)"),  # whichever file system holds the test
        ):
            script = script.replace(real, local)
        return subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            input="ssh-ed25519 AAAA\n",
            env={"PATH": f"{self.root}/bin:{os.environ['PATH']}"},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )

    def refusal(self, **parameters):
        """The problem that the script names; it must not have copied."""
        (self.root / "copies").unlink(missing_ok=True)
        done = self.copy(**parameters)
        assert done.returncode == 80, done.stderr
        assert not (self.root / "copies").exists()
        return read_error(Completed((), done.returncode, "", done.stderr)).problem


@pytest.fixture
def machines(tmp_path):
    return Machines(tmp_path)


def test_a_local_datastore_is_copied_to_the_same_path(machines):
    done = machines.copy()
    assert (done.returncode, done.stdout) == (0, "datastore=1\n"), done.stderr
    *_, source, target = (machines.root / "copies").read_text().split()
    assert (source, target) == (f"{machines.source}/", f"oneadmin@127.0.0.1:{machines.source}/")


def test_a_link_to_shared_storage_is_not_copied(machines):
    machines.provide("findmnt", "echo nfs4 /mnt /")
    machines.source.rename(machines.root / "shared")
    machines.source.symlink_to(machines.root / "shared")
    done = machines.copy()
    assert (done.returncode, done.stdout) == (0, ""), done.stderr
    assert not machines.target.exists()


def test_an_unreadable_image_is_refused(machines):
    (machines.source / "image").chmod(0)
    assert f"cannot read {machines.source}/image" in machines.refusal()
    assert not machines.target.exists()


def test_a_node_that_oneadmin_cannot_log_in_to_is_refused(machines):
    machines.provide("ssh", "exit 255")
    assert "cannot log in to a1" in machines.refusal()


def test_too_little_space_is_refused(machines):
    machines.leave_free(1)
    assert "1 MiB are free" in machines.refusal()


def test_a_resumed_copy_needs_space_only_for_the_rest(machines):
    machines.leave_free(2)
    assert "2 MiB are free" in machines.refusal()
    (machines.target / "image").write_bytes(os.urandom(2 << 20))
    assert machines.copy().returncode == 0


def test_the_own_disk_of_a_node_is_refused_for_several_servers(machines):
    assert "own disk of a1" in machines.refusal(is_shared="yes")
    assert not machines.target.exists()


@pytest.mark.parametrize("is_last", ["no", "yes"])
def test_other_files_in_the_target_are_never_deleted(machines, is_last):
    machines.target.mkdir()
    (machines.target / "other").write_text("data")
    assert "not a copy" in machines.refusal(is_last=is_last)
    assert [path.name for path in machines.target.iterdir()] == ["other"]


def test_the_copy_of_another_front_end_is_never_deleted(machines):
    assert machines.copy().returncode == 0
    (machines.target / "image").write_text("data")
    machines.provide("hostname", "echo fe2")
    assert "not a copy" in machines.refusal()


@pytest.mark.parametrize(
    ("status", "is_last", "is_accepted"), [(24, "no", True), (24, "yes", False), (23, "no", False)]
)
def test_a_file_may_vanish_only_while_the_source_serves(machines, status, is_last, is_accepted):
    machines.provide("rsync", f"exit {status}")
    assert (machines.copy(is_last=is_last).returncode == 0) is is_accepted


def test_a_rollback_deletes_images_only_in_its_last_round_and_from_a_marked_copy(machines):
    assert machines.copy().returncode == 0
    (machines.target / "newer").touch()
    assert "--delete" not in machines.copy_back("no")
    assert "--delete" in machines.copy_back("yes")
    (machines.target / ".onebaton-copy").unlink()
    assert all("--delete" not in machines.copy_back("yes") for _ in range(2))


def test_a_datastore_that_was_filled_after_the_cut_does_not_block_the_next_one(machines):
    machines.target.mkdir()
    (machines.source / "image").rename(machines.target / "image")
    assert machines.copy_back("no")[-1] == f"{machines.source}/"
    (machines.source / "image").touch()
    assert machines.copy().returncode == 0
