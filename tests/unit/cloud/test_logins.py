"""The script that logs in to hypervisors, with programs that imitate ssh and runuser."""

import os
import subprocess

from onebaton.core import shell

PROGRAMS = {
    "runuser": 'shift 3; exec "$@"',
    "ssh": '[ "$1" != -G ] || exit 0; { late=$(sh 2>&1 >&3); } 3>&1; echo "$late" >&2',
}


def test_the_last_line_is_the_script_s_own_even_if_ssh_delivers_earlier_errors_later(tmp_path):
    for name, text in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    remote = "# a name\necho no such package >&2\necho answer"
    script = shell.script(
        "checks/cloud/logins.sh", remote=remote, forward="no", at_once=1, deadline_s=30
    )
    output = subprocess.check_output(
        ["bash", "-euo", "pipefail", "-c", script],
        input="kvm1\n",
        text=True,
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        timeout=60,
    )
    assert output == "kvm1\t0\tanswer\n"
