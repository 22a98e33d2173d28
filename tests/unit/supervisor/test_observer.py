"""When the supervisor asks systemd, which is the most expensive part of an observation."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from onebaton.supervisor import observer, units
from onebaton.supervisor.model import Mode, Process

SHOWN = "ActiveState={}\nJob=\nLoadState=loaded\nMainPID={}\nUnitFileState=enabled"
NO_PROCESS = 1 << 23


class Node:
    """A retired node, because its observation needs no database."""

    def __init__(self, invocations: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.invocations, self.states, self.pid, self.calls, self.now = invocations, {}, 0, 0, 0.0
        monkeypatch.setattr(units, "_INVOCATIONS", invocations)
        monkeypatch.setattr(units.programs, "run", self._show)
        monkeypatch.setattr(observer, "read_mode", lambda: Mode.RETIRED)
        machine = SimpleNamespace(
            settings=SimpleNamespace(
                vips=(), address="", server_id=0, election_timeout_ms=0, broadcast_timeout_ms=0
            ),
            firewall=SimpleNamespace(has_led=False, filter=None, error=""),
            election_lock=SimpleNamespace(check=lambda: False),
            is_hiding=False,
        )
        self._observer = observer.Observer(machine, self.now)

    def _show(self, *argv: str) -> str:
        self.calls += 1
        return "\n\n".join(SHOWN.format(self.states.get(n, "inactive"), self.pid) for n in argv[3:])

    def start(self, unit: str, state: str) -> None:
        self.states[unit] = state
        (self.invocations / f"invocation:{unit}").symlink_to("first-run")

    def observe(self, rounds: int = 1):
        for _ in range(rounds):
            self.now += 0.25
            seen = self._observer.observe(self.now)
        return seen.node


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    return Node(tmp_path, monkeypatch)


def test_a_service_is_seen_at_once_and_then_seldom(node: Node):
    node.observe(200)
    node.start(units.HOOK_MANAGER, "active")
    assert node.observe().running_services == (units.HOOK_MANAGER,)
    node.calls = 0
    node.observe(40)
    assert node.calls == 2


def test_a_start_is_followed_until_its_process_is_known(node: Node):
    node.start(units.ONED, "activating")
    assert node.observe(3).process is Process.NONE
    node.pid = 1
    assert node.observe().process is Process.RUNNING


def test_an_end_that_systemd_notices_late_is_seen_at_once(node: Node):
    node.pid = NO_PROCESS
    node.start(units.ONED, "active")
    assert node.observe(3).process is Process.NONE
    node.states[units.ONED] = "deactivating"
    assert node.observe().process is Process.ENDED


def test_a_start_that_hangs_is_not_followed_for_ever(node: Node):
    node.start(units.ONED, "activating")
    node.observe(200)
    node.calls = 0
    node.observe(40)
    assert node.calls == 2
