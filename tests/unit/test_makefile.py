"""The Makefile's variables reach the commands."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def make(words: str, **variables: str) -> subprocess.CompletedProcess:
    argv, env = ["make", "--dry-run", *shlex.split(words)], {"PATH": os.environ["PATH"]}
    return subprocess.run(
        argv, cwd=ROOT, env=env | variables, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    ("words", "options"),
    [
        ("continue", []),
        ("continue 'AS=Ann Lee' PLAN=p", ["--plan", "p", "--as", "Ann Lee"]),
        ("rollout YES=1 UNTIL=held", ["--until", "held", "--yes"]),
        ("rollback YES=0 CHECK=0", []),
        ("rollback CHECK=1 ACCEPT=row:vm_pool:12", ["--accept-loss", "row:vm_pool:12", "--check"]),
        ("finalize YES=no ACCEPT=x", ["--accept-loss", "x"]),
        ("doctor ACCEPT=x", ["--accept-loss", "x"]),
        ("bake rollout PLAN=p", ["--plan", "p"]),
    ],
)
def test_variables_become_options(words, options):
    command = make(words, ONEBATON_CONFIG="other.yaml").stdout.splitlines()[-1]
    assert shlex.split(command)[2:] == ["--config", "other.yaml", *options]


@pytest.mark.parametrize(
    "words", ["rollout CHECK=1", "finalize CHECK=1", "rollback UNTIL=held", "rollback PLAN=p"]
)
def test_a_variable_that_would_hold_a_command_back_is_not_ignored(words):
    done = make(words)
    assert (done.returncode, done.stdout, "is only for" in done.stderr) == (2, "", True)
