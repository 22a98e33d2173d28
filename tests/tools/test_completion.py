"""Completion in real shells: a press of the tab key, on a terminal."""

import os
import pty
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from tests.e2e.running import wait_until

pytestmark = pytest.mark.integration

#: How a shell is started without anybody's own settings, and how completion is switched on.
SHELLS = {
    "bash": (["bash", "--norc", "--noprofile", "-i"], 'eval "$(onebaton completion bash)"'),
    "zsh": (
        ["zsh", "-f", "-i"],
        'autoload compinit; compinit -u; eval "$(onebaton completion zsh)"',
    ),
    "fish": (["fish", "--no-config", "-i"], "onebaton completion fish | source"),
}
#: Takes the place of the installed program: notes what it would do, unless it is asked to complete.
PROGRAM = """\
#!/bin/sh
case $1 in
__complete | completion) exec {python} -c 'from onebaton.main import run; run()' "$@" ;;
esac
echo "$@" > ran.new && mv ran.new ran
"""


@contextmanager
def terminal(shell: str, folder: Path) -> Iterator[int]:
    """A shell on a terminal; what is written to it is typed."""
    ours, its = pty.openpty()
    environment = {
        "HOME": str(folder),
        "PATH": f"{folder}:{os.environ['PATH']}",
        "PYTHONPATH": os.pathsep.join(sys.path),
        "TERM": "xterm",
    }
    process = subprocess.Popen(
        ["setsid", "--ctty", *SHELLS[shell][0]],
        stdin=its,
        stdout=its,
        stderr=its,
        cwd=folder,
        env=environment,
    )
    os.close(its)

    def read() -> None:
        # Otherwise the shell waits at some point for somebody to read.
        with suppress(OSError):
            while os.read(ours, 65536):
                pass

    threading.Thread(target=read, daemon=True).start()
    try:
        yield ours
    finally:
        process.kill()
        process.wait(10)
        os.close(ours)


@pytest.mark.parametrize(
    "shell",
    [
        pytest.param(
            name, marks=pytest.mark.skipif(shutil.which(name) is None, reason="it is not here")
        )
        for name in SHELLS
    ],
)
@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        ("onebaton sta\t--js\t", "status --json"),
        ("onebaton init --platform=mod\t", "init --platform=module"),
        ("onebaton config check --config clu\t", "config check --config cluster.yaml"),
    ],
)
def test_a_press_of_the_tab_key(shell: str, typed: str, completed: str, tmp_path: Path) -> None:
    program = tmp_path / "onebaton"
    program.write_text(PROGRAM.format(python=sys.executable))
    program.chmod(0o755)
    (tmp_path / "cluster.yaml").touch()
    ran, ready = tmp_path / "ran", tmp_path / "ready"
    with terminal(shell, tmp_path) as keys:
        os.write(keys, f"{SHELLS[shell][1]}; touch ready\n".encode())
        wait_until("the shell", ready.exists)
        os.write(keys, f"{typed}\n".encode())
        wait_until("the command", ran.exists)
    assert ran.read_text().strip() == completed
