"""The trial of a running service does not depend on what OneFlow's watchdog has seen."""

import json
from xml.etree.ElementTree import Element, SubElement, fromstring

import pytest

from onebaton.upgrade.trials.model import SERVICE, Sample, TrialError
from onebaton.upgrade.trials.services import scale

SHOP = Sample(SERVICE, 7, "tenant", 1, ("shop",), "digest")
RUNNING, WARNING, FAILED_SCALING = 2, 4, 9


class Flow:
    """Scales only a running service, and needs no VM for it."""

    deadline_factor = 1.0

    def __init__(self, state: int) -> None:
        self.body = {"state": state, "roles": [{"name": "a <b>", "state": state, "cardinality": 1}]}

    def read(self, _kind, _number):
        document = Element("DOCUMENT")
        SubElement(SubElement(document, "TEMPLATE"), "BODY").text = json.dumps(self.body)
        return document

    def call(self, _method, _number, template, _merge):
        self.body = json.loads(fromstring(template).findtext("BODY"))

    def call_flow(self, _request, body, **_):
        if self.body["state"] != RUNNING:
            raise TrialError("it cannot be scaled in this state")
        self.body["roles"][0]["cardinality"] = body["cardinality"]


@pytest.mark.parametrize("state", [RUNNING, WARNING])
def test_a_service_is_scaled_even_if_one_of_its_vms_was_seen_off(state):
    list(scale(flow := Flow(state), SHOP))
    assert flow.body["roles"] == [{"name": "a <b>", "state": RUNNING, "cardinality": 2}]


def test_any_other_refusal_is_the_result():
    with pytest.raises(TrialError, match="in this state"):
        list(scale(Flow(FAILED_SCALING), SHOP))
