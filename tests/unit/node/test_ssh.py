"""Leftovers of killed runs, and the messages of scripts that fail or time out."""

import contextlib
import os
import socket
import subprocess
import time

import pytest

from onebaton.core import shell
from onebaton.core.config.schema import SshConfig
from onebaton.core.errors import DeadlineError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import ProgramError
from onebaton.machines.node.access import ssh

#: In place of the client: the connection stands, and what is run on the machine does not end.
SLOW = """\
#!/bin/sh
case " $* " in *" -N "*) exit 0;; esac
echo a-secret; echo 'waiting for the disk' >&2; exec sleep 30
"""
#: Replaces the client: runs the remote command here.
LOCAL = """\
#!/bin/bash
case " $* " in *" -N "*) exit 0;; esac
exec sh -c "${@: -1}"
"""
HOST = SshTarget("n1", "192.0.2.1")


@pytest.fixture
def local(tmp_path, monkeypatch):
    (tmp_path / "ssh").write_text(LOCAL)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    config = SshConfig(key=tmp_path / "key", user="root")
    with ssh.Ssh(config, known_hosts=tmp_path / "known", host_key=str) as client:
        yield client


@pytest.mark.parametrize(("status", "seen"), [(0, 0), (97, 97), (255, 254)])
def test_no_status_of_a_script_is_taken_for_a_failed_connection(local, status, seen):
    assert local.run(HOST, f"exit {status}", timeout_s=30, what="x", check=False).status == seen


def test_the_factor_reaches_runs_and_scripts_but_no_limit(local):
    local.deadline_factor = 20.5
    script = 'sleep 0.3; echo "$DEADLINE_FACTOR"'
    assert local.run(HOST, script, timeout_s=0.2, what="waiting").stdout == "21\n"
    with pytest.raises(DeadlineError):
        local.run(HOST, script, timeout_s=0.2, what="waiting", scale=False)


@pytest.mark.parametrize(("given", "connect_s"), [({}, 25), ({"connect_timeout_s": 5.0}, 5)])
def test_the_factor_raises_the_deadlines_of_connections(tmp_path, given, connect_s):
    config = SshConfig(key=tmp_path / "key", **given)
    with ssh.Ssh(config, known_hosts=tmp_path / "known", host_key=str, deadline_factor=5) as client:
        assert {f"ConnectTimeout={connect_s}", "ServerAliveInterval=25"} <= {*client._options(HOST)}


def test_socket_directories_of_killed_runs_are_swept_and_nothing_else(tmp_path):
    long_ago = time.time() - ssh.LEFTOVER_S - 1
    own = ssh.SOCKETS_PREFIX
    for name in (f"{own}left", f"{own}living", f"{own}fresh", "ob-of-another-job", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "a.log").touch()
    (tmp_path / f"{own}file").touch()
    (tmp_path / f"{own}link").symlink_to(tmp_path / "other")
    with socket.socket(socket.AF_UNIX) as control, contextlib.chdir(tmp_path):
        control.bind(f"{own}living/a")
        for path in tmp_path.iterdir():
            if path.name != f"{own}fresh":
                os.utime(path, (long_ago, long_ago), follow_symlinks=False)
        ssh._sweep(tmp_path)
    left = {path.name.removeprefix(own) for path in tmp_path.iterdir()}
    assert left == {"file", "fresh", "link", "living", "ob-of-another-job", "other"}
    assert (tmp_path / "other" / "a.log").exists()


def test_a_timeout_shows_the_error_output_and_never_standard_output(tmp_path, monkeypatch):
    (tmp_path / "ssh").write_text(SLOW)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    config = SshConfig(key=tmp_path / "key")
    with (
        ssh.Ssh(config, known_hosts=tmp_path / "known", host_key=str) as client,
        pytest.raises(DeadlineError, match="copying on n1 timed out after 1 s") as caught,
    ):
        client.run(SshTarget("n1", "192.0.2.1"), "copy", timeout_s=1, what="copying")
    assert caught.value.details == ("waiting for the disk", "script: copy")


@pytest.mark.parametrize(
    ("script", "line"),
    [
        ('true\nls "/no/$(cat)" >/dev/null\necho unreached', 'ls "/no/$(cat)" >/dev/null'),
        ('read -r key\nf() {\n  test "$key" = 1\n}\nf\ntrue', 'test "$key" = 1'),
        ("a='two\nlines'\nfalse \\\n  one |\n  cat\ntrue", "false one | cat"),
        ("false || true\nx=$(false)\ntrue", "x=$(false)"),
        ("trap 'echo cleaned; false' EXIT\ntest -e /no", "test -e /no"),
    ],
)
def test_a_failure_shows_the_failing_line_unexpanded(local, script, line):
    with pytest.raises(ProgramError) as caught:
        local.run(HOST, script, stdin="a-secret\n", timeout_s=10, what="testing")
    assert caught.value.details[-1] == f"failing line: {line}"


def test_a_failure_names_its_file_and_shows_the_error_output(local):
    functions = shell.script("machines/node/database/sql.sh")
    script = f"mariadb() {{ echo broken >&2; return 7; }}\n{functions}sql"
    with pytest.raises(ProgramError) as caught:
        local.run(HOST, script, timeout_s=10, what="testing")
    output, location = caught.value.details
    assert (output, caught.value.completed.status) == ("broken", 7)
    assert location.startswith(
        'failing line in machines/node/database/sql.sh: HOME=/root "$client" --batch'
    )


def test_an_explicit_exit_only_names_the_script(local):
    with pytest.raises(ProgramError) as caught:
        local.run(
            HOST,
            f"{shell.script('machines/node/database/sql.sh')}exit 3",
            timeout_s=10,
            what="testing",
        )
    assert caught.value.details == ("script: machines/node/database/sql.sh",)


@pytest.mark.parametrize(
    "script",
    [
        "printf out; printf err >&2; sh -c 'exit 7'",
        "trap 'echo \"status $?\"' EXIT; f() { sh -c 'exit 7'; }; f",
        "f() { false; echo in; }; x=$(f 2>&1); echo $x; f | cat || echo $?; f & wait $! || echo $?",
        "set +e; false | true; echo ${PIPESTATUS[*]} $?; false; echo $?",
        "exec 2>&1; echo out; false",
        "f() { false; }; f 2>&1",
        "trap 'echo own' ERR; false",
        "trap 'echo cleaned' EXIT; exec 2>&-; false",
    ],
)
def test_tracing_changes_neither_status_nor_output(local, script):
    argv = ["bash", "--norc", "-euo", "pipefail", "-c", script]
    plain = subprocess.run(argv, capture_output=True, text=True, check=False)
    done = local.run(HOST, script, timeout_s=10, what="testing", check=False)
    assert (done.status, done.stdout, done.stderr) == (plain.returncode, plain.stdout, plain.stderr)


def test_a_failed_pipe_shows_the_failing_line(local):
    with local.pipe(HOST, "echo data; echo why >&2\nfalse", stdin=False, timeout_s=10) as pipe:
        assert pipe.stdout.read() == b"data\n"
        with pytest.raises(ProgramError) as caught:
            pipe.finish(timeout_s=10, what="testing")
    assert caught.value.details == ("why", "failing line: false")
    assert caught.value.completed.stderr == "why\n"


def test_a_timeout_during_the_cleanup_shows_the_failing_line(local):
    with pytest.raises(DeadlineError) as caught:
        local.run(HOST, "trap 'sleep 1.5' EXIT\nfalse", timeout_s=1, what="testing")
    assert caught.value.details == ("failing line: false",)


def test_a_timeout_while_ssh_reconnects_is_a_lost_connection(local):
    lost = "mux_client_request_session: read from master failed: Broken pipe"
    with pytest.raises(UnavailableError, match="does not answer over ssh"):
        local.run(HOST, f"echo '{lost}' >&2; sleep 1.5", timeout_s=1, what="testing")
