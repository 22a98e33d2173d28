"""What the report says about service templates that clients keep."""

import json
from xml.etree.ElementTree import Element, SubElement

import pytest
from tests.cases import read_case

from onebaton.upgrade.trials.clients import describe_old_formats
from onebaton.upgrade.trials.model import SERVICE_TEMPLATE, Sample

SHOP = Sample(SERVICE_TEMPLATE, 2, "ann", 1, ("shop",), "a")
SOURCE = json.loads(read_case("terraform-undoes-service-repair/shop.json"))


def with_nic(**nic: object) -> dict:
    return {"name": "shop", "roles": [{"name": "web", "template_contents": {"NIC": [nic]}}]}


REPAIRED = with_nic(NETWORK_ID="0", SECURITY_GROUPS="100,101")
DAMAGED = with_nic(NETWORK_ID="0", SECURITY_GROUPS="100", **{"101": None})


class Flow:
    """Stores ``converted`` when it is sent a template."""

    def __init__(self, stored: dict, converted: dict | None = None) -> None:
        self.stored, self.converted, self.sent = stored, converted, None

    def read(self, *_document):
        document = Element("DOCUMENT")
        SubElement(SubElement(document, "TEMPLATE"), "BODY").text = json.dumps(self.stored)
        return document

    def call_flow(self, _request, body, *, user):
        self.sent = user, json.loads(body["action"]["params"]["template_json"])
        self.stored = self.converted


@pytest.mark.parametrize(("converted", "lines"), [(DAMAGED, 2), (REPAIRED, 1)])
def test_a_template_is_named_if_its_old_source_would_undo_the_repair(converted, lines):
    new = Flow(REPAIRED, converted)
    found = [*describe_old_formats(Flow(SOURCE), new, [SHOP])]
    assert new.sent == ("ann", SOURCE)
    assert [": shop." in line for line in found] == [True] * lines
    assert ("Rewrite these sources" in found[-1]) is (converted == DAMAGED)


def test_nothing_is_said_without_a_conversion():
    assert [*describe_old_formats(Flow(REPAIRED), Flow(REPAIRED), [SHOP])] == []
