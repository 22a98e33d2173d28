"""What the wait for a machine's boot says when it times out."""

from unittest.mock import Mock

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.remote_shell import LocalShell
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import DeadlineError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed
from onebaton.machines.frontends import SshFrontEnds
from onebaton.machines.platform.podman.adapter import PodmanPlatform

HOST = SshTarget("z-a1", "192.0.2.11", "")
NO_SESSION = "Cannot make/remove an entry for the specified session"
MACHINE = """
set -euo pipefail
timeout() { shift; "$@"; }
mariadb() { :; }
"""
STARTING = """
systemctl() {
  case $* in
    *--wait) return 124;;
    list-jobs*) printf '1 multi-user.target start waiting\\n87 srv-one.mount start running\\n';;
    *) echo starting; return 1;;
  esac
}
"""
NO_BUS = "systemctl() { echo 'Failed to connect to bus' >&2; return 1; }"
NO_MARIADB = """
systemctl() { [ "$1" = list-jobs ] || { echo degraded; return 1; }; }
mariadb() { echo "ERROR 2002 (HY000): Can't connect to local server" >&2; return 1; }
journalctl() { printf '%s\\n' "Query (0x7f): UPDATE user_pool" '[ERROR] InnoDB: Out of disk'; }
"""


def wait_ready(ssh) -> None:
    frontends = SshFrontEnds(ssh, Mock(), ListReporter(), VirtualClock(), None, Mock())
    frontends.wait_ready(HOST, timeout_s=1)


def wait_for_trial(ssh) -> None:
    def run(script: str, *, timeout_s: float) -> tuple[int, str]:
        done = ssh.run(HOST, script, timeout_s=timeout_s, what="a script", check=False)
        return done.status, done.stdout + done.stderr

    platform = Mock(clock=VirtualClock(), reporter=ListReporter())
    PodmanPlatform._wait_booted(platform, Mock(run=run), "image", timeout_s=1, resolution="Bake.")


def last_seen(wait, ssh) -> str:
    with pytest.raises(DeadlineError) as raised:
        wait(ssh)
    return "\n".join(raised.value.details)


each_wait = pytest.mark.parametrize("wait", [wait_ready, wait_for_trial])


@each_wait
@pytest.mark.parametrize("state", ["echo running", "echo degraded; return 1"])
def test_a_booted_machine_is_ready(wait, state):
    wait(LocalShell(f"{MACHINE}systemctl() {{ [ $1 = list-jobs ] || {{ {state}; }}; }}"))


@each_wait
@pytest.mark.parametrize(("stdout", "stderr"), [("", NO_SESSION), (NO_SESSION, ""), ("", "")])
def test_a_refused_session_is_reported_in_the_words_of_ssh(wait, stdout, stderr):
    seen = last_seen(wait, Mock(**{"run.return_value": Completed(("ssh",), 254, stdout, stderr)}))
    assert "254" in seen
    assert stdout + stderr in seen
    assert "booting" not in seen


@each_wait
def test_a_failed_connection_is_reported_with_all_its_reasons(wait):
    reasons = ["Load key: invalid format", "Permission denied (publickey)."]
    ssh = Mock(**{"run.side_effect": UnavailableError("z-a1 rejects the login", details=reasons)})
    seen = last_seen(wait, ssh)
    assert all(reason in seen for reason in reasons)


@each_wait
def test_a_slow_boot_names_the_jobs_that_hold_it_up(wait):
    seen = last_seen(wait, LocalShell(MACHINE + STARTING))
    assert "srv-one.mount" in seen
    assert "multi-user.target" not in seen


@each_wait
def test_an_error_of_systemctl_is_shown(wait):
    assert "Failed to connect to bus" in last_seen(wait, LocalShell(MACHINE + NO_BUS))


def test_a_silent_mariadb_is_reported_with_the_clients_error_and_its_log():
    seen = last_seen(wait_ready, LocalShell(MACHINE + NO_MARIADB))
    assert "ERROR 2002" in seen
    assert "Out of disk" in seen
    assert "user_pool" not in seen
