"""Services whose scaling was interrupted."""

import json
from xml.etree import ElementTree as ET

import pytest

from onebaton.upgrade.operations import rules
from onebaton.upgrade.operations.actions import Wait
from onebaton.upgrade.operations.model import ServiceOperation, StrayVm
from onebaton.upgrade.operations.service_rules import START_S, decide, find_shrinking

ROLE = {"name": "web", "cardinality": 1, "last_vmname": 1, "nodes": [{"deploy_id": 1}]}
STRAYS = (StrayVm(5, "web", {"NAME": "a]]><b&"}), StrayVm(6, "web"))


def service(state="RUNNING", role=ROLE, log=(), **fields) -> ServiceOperation:
    entries = [{"timestamp": at, "message": message} for at, message in enumerate(log)]
    body = json.dumps({"roles": [role], "log": entries})
    return ServiceOperation(
        id=3, name="shop", state=state, body=body, **{"strays": STRAYS, **fields}
    )


@pytest.mark.parametrize(("cardinality", "expected"), [(1, 3), (4, 4)])
def test_they_are_added_to_their_role(cardinality, expected):
    (save,) = decide(service(role=ROLE | {"cardinality": cardinality}), 0.0, 0.0).actions
    (role,) = json.loads(ET.fromstring(save.arguments[1]).findtext("BODY"))["roles"]
    assert (role["cardinality"], role["last_vmname"]) == (expected, 3)
    assert [node["deploy_id"] for node in role["nodes"]] == [1, 5, 6]
    assert role["nodes"][1]["vm_info"]["VM"]["NAME"] == "a]]><b&"


@pytest.mark.parametrize("role", [ROLE | {"max_vms": 2}, ROLE | {"name": "database"}])
def test_without_room_they_are_named(role):
    verdict = decide(service(role=role), 0.0, 0.0)
    assert (verdict.outcome, "onevm terminate 5,6" in verdict.command) == ("undecided", True)


@pytest.mark.parametrize("busy", [service("SCALING"), service(is_growing=True)])
def test_a_service_that_oneflow_is_changing_is_not_written(busy):
    assert isinstance(decide(busy, 1000.0, 0.0), Wait)


def test_a_pending_service_is_named_once_oneflow_has_started():
    pending = service("PENDING", strays=())
    assert isinstance(rules.decide(pending, {}, waited_s=0.0, now=0.0), Wait)
    verdict = rules.decide(pending, {}, waited_s=START_S, now=0.0)
    assert (verdict.actions, verdict.command) == ((), "run `oneflow recover 3`")


SHRINKING = ("Role web scaling down from 2 to 1 nodes", "New state: SCALING", "New state: RUNNING")


@pytest.mark.parametrize(
    ("cardinality", "vms", "leaving", "later", "expected"),
    [
        (1, [1, 2], {1}, (), ("completed", [2])),
        # A user has terminated the other one. OneFlow counts that down itself.
        (1, [1, 2], {1, 2}, (), ("completed", [2])),
        (0, [2], set(), ("Role web scaling down from 1 to 0 nodes",), ("completed", [2])),
        (1, [1, 2], set(), (), ("failed", [1, 2])),
    ],
)
def test_a_role_that_shrank_gets_its_true_size(cardinality, vms, leaving, later, expected):
    outcome, kept = expected
    role = ROLE | {"cardinality": cardinality, "nodes": [{"deploy_id": vm} for vm in vms]}
    shrunk = service(role=role, log=SHRINKING + later, strays=(), leaving=frozenset(leaving))
    assert find_shrinking(shrunk) == 1
    verdict = decide(shrunk, 0.0, 0.0)
    body = json.loads(ET.fromstring(verdict.actions[0].arguments[1]).findtext("BODY"))
    (role,) = body["roles"]
    assert [node["deploy_id"] for node in role["nodes"]] == kept
    assert (verdict.outcome, role["cardinality"]) == (outcome, len(kept))
    assert body["log"][-1]["severity"] == ("E" if outcome == "failed" else "I")


@pytest.mark.parametrize(
    ("state", "cardinality"),
    [("RUNNING", 1), ("SCALING", 2), ("FAILED_SCALING", 0), ("RUNNING", "x")],
)
def test_other_services_are_not_shrinking(state, cardinality):
    assert find_shrinking(service(state, ROLE | {"cardinality": cardinality}, SHRINKING)) is None


def test_a_scale_down_that_oneflow_does_not_end_is_ended():
    role = ROLE | {"nodes": [{"deploy_id": 1}, {"deploy_id": 2}], "state": 8, "scale_way": 1}
    running = service("SCALING", role, SHRINKING[:2], strays=())
    gone = service("SCALING", role, SHRINKING[:2], strays=(), leaving=frozenset({1}))
    assert isinstance(decide(running, START_S, 0.0), Wait)
    assert isinstance(decide(gone, 0.0, 0.0), Wait)
    (save,) = decide(gone, START_S, 0.0).actions
    body = json.loads(ET.fromstring(save.arguments[1]).findtext("BODY"))
    assert (body["state"], body["roles"]) == (2, [ROLE | {"nodes": [{"deploy_id": 2}], "state": 2}])
