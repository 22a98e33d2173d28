"""No cancellation, single signal or reader of the output ends a cut in its downtime."""

import os
import pty
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from tests.e2e.lab import ROOT
from tests.e2e.running import running, wait_until
from tests.tools.pipelines.cancelling import JOBS, ON_MERGE
from tests.tools.pipelines.runner import TIMEOUT_S, create_repository
from tests.tools.pipelines.simulated_cut import FROZEN

pytestmark = pytest.mark.integration

NEW_LEADER, INTERRUPTED = "z-b1", 130
ONEBATON = [
    *("env", "--default-signal", f"PYTHONPATH={ROOT}{os.pathsep}{ROOT / 'cli'}"),
    *(sys.executable, "-m", "tests.tools.pipelines.simulated_cut"),
]


@pytest.fixture(autouse=True)
def leader(tmp_path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path / "leader"


def read_until_frozen(descriptor: int) -> None:
    seen = b""
    while FROZEN.encode() not in seen:
        seen += (more := os.read(descriptor, 100))
        assert more, seen


@pytest.mark.parametrize("system", JOBS)
def test_a_cancelled_job_completes_the_cut(system: str, tmp_path: Path, leader: Path):
    checkout = create_repository(tmp_path, "cluster.yaml")
    (checkout / ".gitlab/onebaton/reviewed-plan.sh").write_text("echo 7\n")
    (program := tmp_path / "onebaton").write_text(
        f'#!/bin/sh\n[ "$1" = rollout ] && exec {" ".join(ONEBATON)} "$@"\n'
    )
    program.chmod(0o755)
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "ONEBATON_ZONE": "z", "RUN_URL": "none"}
    env["ONEBATON_CONFIG"] = "cluster.yaml"
    job = JOBS[system](checkout, ON_MERGE, env)
    job.running.wait_for_line(FROZEN, timeout_s=TIMEOUT_S)
    job.cancel()
    assert "To resume: onebaton rollout" in job.running.finish().err
    assert leader.read_text() == NEW_LEADER
    assert "was cancelled" in (checkout / "report.md").read_text()


@pytest.mark.parametrize(
    "signals", ["SIGINT", "SIGHUP", "SIGTERM SIGTERM", "SIGINT SIGTERM SIGHUP"]
)
def test_signals_stop_it_after_the_step(signals: str, leader: Path):
    with running([*ONEBATON, "rollout"]) as command:
        command.wait_for_line(FROZEN, timeout_s=TIMEOUT_S)
        for name in signals.split():
            os.killpg(command.process.pid, signal.Signals[name])
            time.sleep(0.3)
        assert (command.finish().status, leader.read_text()) == (INTERRUPTED, NEW_LEADER)


def test_a_second_interrupt_stops_it_at_once(leader: Path):
    with running([*ONEBATON, "rollout"]) as command:
        command.wait_for_line(FROZEN, timeout_s=TIMEOUT_S)
        for _ in range(2):
            command.signal(signal.SIGINT)
            time.sleep(0.4)
        assert (command.finish().status, leader.read_text()) == (INTERRUPTED, "none")


@pytest.mark.parametrize("connect", [os.pipe, pty.openpty])
def test_it_needs_no_reader(connect, leader: Path):
    reading, writing = connect()
    with subprocess.Popen([*ONEBATON, "rollout"], stdout=writing, stderr=writing) as command:
        os.close(writing)
        read_until_frozen(reading)
        os.close(reading)
        assert (command.wait(TIMEOUT_S), leader.read_text()) == (0, NEW_LEADER)


def test_a_stalled_reader_holds_nothing_up_and_misses_nothing(leader: Path):
    with subprocess.Popen([*ONEBATON, "rollout"], stderr=subprocess.PIPE) as command:
        try:
            wait_until("the end of the rollout", leader.exists, timeout_s=TIMEOUT_S)
        finally:
            _, log = command.communicate(timeout=TIMEOUT_S)
    assert (command.returncode, leader.read_text()) == (0, NEW_LEADER)
    assert log.count(b"x" * 10_000) == 20


def test_a_closed_pipe_does_not_turn_a_failure_into_a_success():
    reading, writing = os.pipe()
    os.close(reading)
    argv = [Path(sys.executable).parent / "onebaton", "config", "check", "--config", "absent.yaml"]
    assert subprocess.call(argv, stdout=writing, stderr=writing, timeout=TIMEOUT_S) == 78
