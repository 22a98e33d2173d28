"""The canary's calls."""

from types import SimpleNamespace
from xml.etree import ElementTree as ET

from onebaton.cloud.canary import DONE, RUNNING, UNDEPLOYED, Canary

VM = (
    "<VM><STATE>{}</STATE><LCM_STATE>{}</LCM_STATE><HISTORY_RECORDS><HISTORY><HID>4</HID>"
    "<DS_ID>101</DS_ID></HISTORY></HISTORY_RECORDS></VM>"
)
POOLS = {"templatepool.info": "<P><T><ID>2</ID><NAME>small</NAME></T></P>", "vmpool.info": "<P/>"}


def test_the_scheduler_places_it_and_it_is_resumed_in_that_place():
    calls, reached = [], []

    def request(_endpoint, *call):
        calls.append(call)
        return 7

    def read_xml(_endpoint, method, *_values):
        states = (RUNNING, UNDEPLOYED, RUNNING, DONE)
        return ET.fromstring(POOLS.get(method) or VM.format(*states[len(calls) - 1]))

    ctx = SimpleNamespace(
        clock=SimpleNamespace(now=float), wait_for=lambda _what, poll, **_: reached.append(poll())
    )
    Canary(ctx, SimpleNamespace(request=request, read_xml=read_xml), "", "small", 1.0).run()
    assert reached == [True] * 4
    assert calls == [
        ("template.instantiate", 2, Canary.name, False, "", False),
        ("vm.action", "undeploy-hard", 7),
        ("vm.deploy", 7, 4, False, 101, ""),
        ("vm.action", "terminate-hard", 7),
    ]
