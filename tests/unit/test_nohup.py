"""A closed terminal ends a command, unless it was started with ``nohup``."""

import subprocess
import sys

import pytest

HANGS_UP = """
import signal
from onebaton import main
main._carry_out = lambda argv: signal.raise_signal(signal.SIGHUP)
main.run()
"""


@pytest.mark.parametrize(("start", "is_ended"), [("nohup", False), ("env --default-signal", True)])
def test_a_hangup_that_is_ignored_stays_ignored(start: str, is_ended: bool):
    argv = [*start.split(), sys.executable, "-c", HANGS_UP]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode != 0, "interrupted" in done.stderr) == (is_ended, is_ended)
