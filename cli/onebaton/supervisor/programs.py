"""Starts the node's programs."""

import subprocess

Child = subprocess.Popen[bytes]
TIMEOUT_S = 10
#: What a program that fails, hangs or is missing raises.
ERRORS = (OSError, subprocess.SubprocessError)
#: Without systemd's socket for notifications, which systemctl would write to.
_ENV = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}


def run(*argv: str, stdin: str = "", check: bool = True) -> str:
    done = subprocess.run(
        argv, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, env=_ENV
    )
    if check and done.returncode != 0:
        raise subprocess.SubprocessError(f"{argv[0]}: {' '.join(done.stderr.split())}")
    return done.stdout


def start(*argv: str) -> Child:
    """Start the program. Its errors go to the journal."""
    return subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, env=_ENV)
