"""What a login prints around a script, and why a login fails."""

import io
import os
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cases import read_case

from onebaton.core.config.schema import SshConfig
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import ProgramError
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.access.ssh import Ssh

HOST = SshTarget("n1", "127.0.0.1")
#: Replaces the client: a login shell on this machine reads a startup file, and runs the command.
LOGIN = """\
#!/bin/bash
case " $* " in *" -N "*) exit 0;; esac
exec bash -c ". $(dirname "$0")/bashrc; ${@: -1}"
"""
#: Replaces the client. As in OpenSSH, ControlPersist discards the errors of a jump host.
FAILING = """\
#!/bin/bash
case " $* " in *ControlPersist*) ;; *) cat "$(dirname "$0")/jump" >&2;; esac
cat "$(dirname "$0")/reason" >&2
exit 255
"""
GREETINGS = {
    "the case": read_case("chatty-login-shell/bashrc"),
    "no newline": "printf 'Hello\\001'; printf Warning >&2",
    "logout": "trap 'echo Goodbye; echo Recorded >&2' EXIT",
    "long": "seq 50000",
}
# The words of OpenSSH 9.2.
DENIED = "root@127.0.0.1: Permission denied (publickey)."
CLOSED = "kex_exchange_identification: Connection closed by remote host"


@pytest.fixture
def ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ssh]:
    (tmp_path / "ssh").write_text(LOGIN)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    config = SshConfig(key=tmp_path / "key", user="root")
    with Ssh(config, known_hosts=tmp_path / "known", host_key=str) as client:
        yield client


@pytest.fixture(params=GREETINGS)
def chatty(request, ssh: Ssh, tmp_path: Path) -> Ssh:
    (tmp_path / "bashrc").write_text(GREETINGS[request.param])
    return ssh


def test_a_greeting_is_no_part_of_a_result(chatty):
    done = chatty.run(HOST, "printf out; printf err >&2; exit 3", what="testing", check=False)
    assert (done.status, done.stdout, done.stderr) == (3, "out", "err")


def test_a_greeting_is_no_part_of_an_archive(chatty, tmp_path):
    content = os.urandom(300_000)
    (tmp_path / "file").write_bytes(content)
    archive = read_archive(chatty, HOST, f"tar -C {tmp_path} -c file", "packing")
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        assert files.extractfile("file").read() == content
    assert len(archive) % tarfile.BLOCKSIZE == 0


def test_a_dialogue_is_answered_at_once_and_fails_without_the_greeting(chatty):
    script = 'read -r word; echo "$word"; read -r word; echo why >&2\nfalse'
    with chatty.pipe(HOST, script, stdin=True, timeout_s=30) as pipe:
        pipe.stdin.write(b"first\n")
        pipe.stdin.flush()
        assert pipe.stdout.readline() == b"first\n"
        pipe.stdin.write(b"second\n")
        with pytest.raises(ProgramError) as caught:
            pipe.finish(timeout_s=30, what="testing")
        assert pipe.stdout.read() == b""
    assert caught.value.details == ("why", "failing line: false")


def test_a_login_that_runs_nothing_is_no_success(ssh, tmp_path):
    (tmp_path / "bashrc").write_text("echo Please login as debian; exit 0")
    with pytest.raises(UnavailableError) as by_run:
        ssh.run(HOST, "true", what="testing", check=False)
    with pytest.raises(UnavailableError) as by_pipe:
        read_archive(ssh, HOST, "true", "testing")
    assert by_run.value.details == by_pipe.value.details == ("Please login as debian",)


def refusal(ssh: Ssh, directory: Path, reason: str, jump: str = "") -> OnebatonError:
    for name, text in {"ssh": FAILING, "reason": reason, "jump": jump}.items():
        (directory / name).write_text(f"{text}\n")
    with pytest.raises(UnavailableError) as caught:
        ssh.run(HOST, "true", what="testing")
    assert reason.splitlines()[-1] in caught.value.details
    return caught.value


def make_key(directory: Path, passphrase: str) -> None:
    argv = ["ssh-keygen", "-q", "-t", "ed25519", "-a", "1", "-N", passphrase]
    subprocess.run([*argv, "-f", directory / "key"], check=True)


@pytest.mark.parametrize(("passphrase", "remedy"), [("a phrase", "ssh-add"), ("", "authorized_")])
def test_a_key_with_a_passphrase_and_no_agent_is_named(ssh, tmp_path, passphrase, remedy):
    make_key(tmp_path, passphrase)
    assert remedy in refusal(ssh, tmp_path, DENIED).resolution


def test_the_passphrase_is_not_blamed_if_an_agent_has_the_key(ssh, tmp_path):
    make_key(tmp_path, "a phrase")
    (tmp_path / "ssh-add").write_text(f"#!/bin/sh\nssh-keygen -l -f {tmp_path}/key.pub\n")
    (tmp_path / "ssh-add").chmod(0o755)
    assert "authorized_keys" in refusal(ssh, tmp_path, DENIED).resolution


@pytest.mark.parametrize(
    ("reason", "jump", "remedy"),
    [
        (f'Load key "key": bad permissions\n{DENIED}', "", "chmod 600"),
        (f'Load key "key": error in libcrypto\n{DENIED}', "", "final newline"),
        (CLOSED, "Host key verification failed.", "ProxyJump"),
        (CLOSED, DENIED, "ProxyJump"),
        (CLOSED, "", "is running"),
        ("ssh: connect to host 127.0.0.1 port 22: Permission denied", "", "is running"),
        ("Bad owner or permissions on /root/.ssh/config", "", "Fix the reported error"),
    ],
)
def test_a_remedy_fits_the_reason_of_ssh(ssh, tmp_path, reason, jump, remedy):
    assert remedy in refusal(ssh, tmp_path, reason, jump).resolution
