"""The canary's calls."""

import math
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.reporter import ListReporter

from onebaton.checks.cloud.canary import DONE, RUNNING, UNDEPLOYED, Canary
from onebaton.core.concurrency.waiting import wait_for
from onebaton.core.errors import StepFailedError

VM = (
    "<VM><STATE>{}</STATE><LCM_STATE>{}</LCM_STATE><HISTORY_RECORDS><HISTORY><HID>4</HID>"
    "<DS_ID>101</DS_ID></HISTORY></HISTORY_RECORDS>"
    "<USER_TEMPLATE><SCHED_MESSAGE>{reason}</SCHED_MESSAGE></USER_TEMPLATE></VM>"
)
POOLS = {"templatepool.info": "<P><T><ID>2</ID><NAME>small</NAME></T></P>", "vmpool.info": "<P/>"}


def test_the_scheduler_places_it_and_it_is_resumed_in_that_place():
    calls, reached = [], []

    def request(_endpoint, *call):
        calls.append(call)
        return 7

    def read_xml(_endpoint, method, *_values):
        states = (RUNNING, UNDEPLOYED, RUNNING, DONE)
        return ET.fromstring(POOLS.get(method) or VM.format(*states[len(calls) - 1], reason=""))

    ctx = SimpleNamespace(
        clock=VirtualClock(), wait_for=lambda _what, poll, **_: reached.append(poll())
    )
    Canary(ctx, SimpleNamespace(request=request, read_xml=read_xml), "", "small", 1.0).run()
    assert reached == [True] * 5
    assert calls == [
        ("template.instantiate", 2, Canary.name, False, "", False),
        ("vm.action", "undeploy-hard", 7),
        ("vm.deploy", 7, 4, False, 101, ""),
        ("vm.action", "terminate-hard", 7),
    ]


class BusyCloud:
    """The canary is pending until ``placed_s``. Another VM's disk is copied until ``copied_s``."""

    def __init__(self, placed_s: float, copied_s: float, reason: str = "") -> None:
        self.placed_s, self.copied_s, self.reason = placed_s, copied_s, reason
        self.clock, self.actions = VirtualClock(), 0
        self.began = self.clock.monotonic()

    def request(self, _endpoint, method, *_values):
        self.actions += method != "template.instantiate"
        return 7

    def read_xml(self, _endpoint, method, *values):
        seconds = self.clock.monotonic() - self.began
        if method == "vmpool.info" and values[-1] == RUNNING[0]:
            state = 1 if seconds < self.copied_s else 3
            return ET.fromstring(f"<P><VM><ID>4</ID><LCM_STATE>{state}</LCM_STATE></VM></P>")
        first = RUNNING if seconds >= self.placed_s else (1, 0)
        states = (first, UNDEPLOYED, RUNNING, DONE)[self.actions]
        return ET.fromstring(POOLS.get(method) or VM.format(*states, reason=self.reason))

    def run_canary(self) -> None:
        def wait(what, poll, **limits):
            return wait_for(what, poll, self.clock, ListReporter(), **limits)

        Canary(SimpleNamespace(clock=self.clock, wait_for=wait), self, "", "small", 300.0).run()


@pytest.mark.parametrize(("placed_s", "copied_s"), [(312, 420), (430, 420), (1000, 990)])
def test_the_time_behind_another_vm_does_not_count(placed_s, copied_s):
    cloud = BusyCloud(placed_s, copied_s)
    cloud.run_canary()
    assert cloud.actions == 3


@pytest.mark.parametrize(
    ("copied_s", "message"),
    [(0, "timed out after 300 s: PENDING"), (math.inf, r"waiting for VM 4 \(PROLOG\)")],
)
def test_a_canary_that_is_never_placed_fails_with_the_cause(copied_s, message):
    with pytest.raises(StepFailedError, match=message):
        BusyCloud(math.inf, copied_s).run_canary()


@pytest.mark.parametrize(
    ("copied_s", "reason"),
    [
        (0, "[HOST] Dispatch limit reached on hosts: 0,1"),
        (420, "[HOST] Dispatch limit reached on hosts: 0,1"),
        (420, "Not enough capacity in Host or System DS, dispatch limit reached, or limit of"),
    ],
)
def test_the_time_behind_other_pending_vms_does_not_count(copied_s, reason):
    cloud = BusyCloud(600, copied_s, reason)
    cloud.run_canary()
    assert cloud.actions == 3


def test_a_canary_that_fits_nowhere_does_not_wait_for_others():
    with pytest.raises(StepFailedError, match=r"timed out after 300 s: PENDING .* MEMORY"):
        BusyCloud(math.inf, math.inf, "[HOST] Not enough MEMORY on hosts: 0,1").run_canary()
