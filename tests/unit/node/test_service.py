"""The deadline of a start, and what is reported of one that failed."""

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.cluster_config import cluster_config
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import DeadlineError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed
from onebaton.machines.node.service.service import OnedService
from onebaton.machines.node.service.start_failure import DriverTimeoutError, explain_exit

LOG = """\
Sun Nov 22 14:56:34 2026 [Z0][ONE][I]: Starting OpenNebula 6.10.0
DB=BACKEND=mysql,DB_NAME=opennebula,PASSWD=hunter2,SERVER=localhost
Sun Nov 22 14:56:34 2026 [Z0][ONE][E]: SQL command was: UPDATE user_pool SET body='hunter2'
Sun Nov 22 14:56:35 2026 [Z0][ONE][E]: Giving up connecting, PASSWD = hunter2
Sun Nov 22 14:56:36 2026 [Z0][ONE][I]: All modules finalized, exiting.
"""


def test_errors_are_shown_first_and_secrets_never():
    told = explain_exit(LOG)
    assert len(told) == 2
    assert "Giving up" in told[1]
    assert "hunter2" not in "".join(told)


def test_without_errors_the_last_lines_are_shown_without_secrets():
    told = explain_exit("\n".join(line for line in LOG.splitlines() if "[E]" not in line))
    assert told[-1].endswith("exiting.")
    assert "DB_NAME=opennebula" in told[1]
    assert "SERVER=localhost" in told[1]
    assert "hunter2" not in "".join(told)


def test_a_password_with_the_signs_of_the_dump_is_hidden_too():
    told = explain_exit("DB=BACKEND=mysql,PASSWD=hun,ter]2,SERVER=localhost")
    assert told == ["DB=BACKEND=mysql,PASSWD=***,SERVER=localhost"]


class SlowSystemd:
    """A node on which the script that starts the unit takes 45 s."""

    has_started = False

    def run(self, _host: SshTarget, script: str, *, timeout_s: float = 30, what: str, **_: object):
        if script.startswith("# machines/node/service/start.sh"):
            if timeout_s < 45:
                raise DeadlineError(f"{what} did not end within {timeout_s:g} s")
            self.has_started = True
        return Completed((), 0, "ActiveState=active\nlistening=1\n", "")


def test_a_slow_systemd_gets_the_whole_deadline_of_a_start():
    node = SlowSystemd()
    service = OnedService(node, cluster_config(), ListReporter(), VirtualClock())
    service.start(SshTarget("lab-a1", "10.0.0.11"), timeout_s=60)
    assert node.has_started


HOST = SshTarget("lab-a1", "10.0.0.11")
TOO_SLOW = "[Z0][DrM][E]: Unable to start driver 'kvm': Driver initialization time out"


class StartingNode:
    """A node whose waiting server shows these outputs in turn; the last one stays."""

    def __init__(self, *outputs: str | Exception, log: str = "") -> None:
        self.outputs, self.log = [*outputs], log

    def run(self, _host: SshTarget, script: str, **_: object):
        output = (
            self.log
            if script.startswith("# machines/node/service/start_log.sh")
            else "ActiveState=failed\n"
        )
        if script.startswith("# machines/node/service/look_waiting.sh"):
            output = self.outputs.pop(0) if self.outputs[1:] else self.outputs[0]
        if isinstance(output, Exception):
            raise output
        return Completed((), 0, output, "")

    def wait(self) -> None:
        self.reporter, self.clock = ListReporter(), VirtualClock()
        self.began = self.clock.monotonic()
        service = OnedService(self, cluster_config(), self.reporter, self.clock)
        service.wait_admissible(HOST, timeout_s=30)


def test_a_slow_driver_ends_the_wait_with_the_last_attempt():
    node = StartingNode("starting\n", "\n", log=f"{TOO_SLOW}\n" + "[E]: no quorum\n" * 40)
    with pytest.raises(DriverTimeoutError) as raised:
        node.wait()
    assert node.clock.monotonic() - node.began < 1
    assert TOO_SLOW in raised.value.details
    assert "start_s" not in raised.value.resolution


def test_a_slow_driver_of_an_earlier_attempt_explains_the_deadline():
    node = StartingNode(f"starting\n{TOO_SLOW}\n")
    with pytest.raises(DriverTimeoutError):
        node.wait()
    assert len(node.reporter.warnings) == 1


def test_a_start_that_is_only_slow_reaches_its_deadline():
    with pytest.raises(DeadlineError):
        StartingNode("starting\n").wait()


def test_a_later_attempt_may_succeed_and_a_late_answer_is_asked_for_again():
    StartingNode(f"starting\n{TOO_SLOW}\n", DeadlineError("busy"), "ready\n").wait()
