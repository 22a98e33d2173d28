"""What is left of killed runs, and what is told of a machine that takes too long."""

import os
import socket
import time

import pytest

from onebaton.config.schema import SshConfig
from onebaton.errors import DeadlineError
from onebaton.model import SshTarget
from onebaton.node import ssh

#: In place of the client: the connection stands, and what is run on the machine does not end.
SLOW = """\
#!/bin/sh
case " $* " in *" -N "*) exit 0;; esac
echo a-secret; echo 'waiting for the disk' >&2; exec sleep 30
"""


def test_sockets_folders_of_killed_runs_are_swept_and_nothing_else(tmp_path):
    long_ago = time.time() - ssh.LEFTOVER_S - 1
    for name in ("ob-left", "ob-living", "ob-fresh", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "a.log").touch()
    (tmp_path / "ob-file").touch()
    (tmp_path / "ob-link").symlink_to(tmp_path / "other")
    with socket.socket(socket.AF_UNIX) as control:
        control.bind(str(tmp_path / "ob-living" / "a"))
        for path in tmp_path.iterdir():
            if path.name != "ob-fresh":
                os.utime(path, (long_ago, long_ago), follow_symlinks=False)
        ssh._sweep(tmp_path)
    left = sorted(path.name for path in tmp_path.iterdir())
    assert left == ["ob-file", "ob-fresh", "ob-link", "ob-living", "other"]
    assert (tmp_path / "other" / "a.log").exists()


def test_what_a_machine_said_until_the_deadline_is_told_and_nothing_it_printed(
    tmp_path, monkeypatch
):
    (tmp_path / "ssh").write_text(SLOW)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    config = SshConfig(key=tmp_path / "key")
    with (
        ssh.Ssh(config, known_hosts=tmp_path / "known", host_key=str) as client,
        pytest.raises(DeadlineError, match="copying on n1 did not end within 1 s") as caught,
    ):
        client.run(SshTarget("n1", "192.0.2.1"), "copy", timeout_s=1, what="copying")
    said, command = caught.value.details
    assert said == "waiting for the disk"
    assert command.startswith("run: ssh ")
