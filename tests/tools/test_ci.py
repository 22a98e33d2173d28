"""``.ci/run``, with a fake ``make``."""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[2]


def run_ci(directory: Path, failing: str) -> tuple[int, dict[str, str]]:
    """Returns the exit status, and the result in each row of the summary."""
    make = directory / "make"
    make.write_text(f'#!/bin/sh\n[ "$1" != "{failing}" ]\n')
    make.chmod(0o755)
    done = subprocess.run(
        [ROOT / ".ci/run"],
        env={"PATH": f"{directory}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    rows = map(str.split, done.stdout.partition("=== summary\n")[2].splitlines())
    return done.returncode, {row[0]: row[-1] for row in rows}


def test_ci_passes_if_every_target_passes(tmp_path):
    status, results = run_ci(tmp_path, failing="")
    assert (status, {*results.values()}) == (0, {"passed"})


def test_a_failed_target_fails_ci_and_does_not_hide_the_later_ones(tmp_path):
    status, results = run_ci(tmp_path, failing="test")
    assert (status, results.pop("test"), results.pop("total")) == (1, "FAILED", "FAILED")
    assert {*results.values()} == {"passed"}
