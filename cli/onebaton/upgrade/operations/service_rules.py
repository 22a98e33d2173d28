"""Decides how to end the interrupted operation of a OneFlow service. No I/O.

OneFlow creates a role's VMs first, and saves the service afterwards. When it starts, it resumes the
services that it has saved in a transient state, but miscounts a VM that is being removed already
(docs/opennebula.md, "Interrupted operations").
"""

import contextlib
import json
from typing import Any
from xml.sax.saxutils import escape

from onebaton.upgrade.operations import actions
from onebaton.upgrade.operations.actions import Call, Verdict, Wait
from onebaton.upgrade.operations.model import ServiceOperation

#: The state of a service whose deployment was not saved. OneFlow does not resume it.
PENDING = "PENDING"
SCALING = "SCALING"
#: The number of the state RUNNING, of a service and of a role.
_RUNNING = 2
#: In the other states OneFlow may be about to save the service.
_STABLE = ("RUNNING", "WARNING", "COOLDOWN", "HOLD")
#: For how long OneFlow may take to start on a new leader.
START_S = 45.0
#: The states of a service from the beginning of a scaling that has not failed.
_SCALED = (SCALING, "COOLDOWN", "RUNNING", "WARNING")
#: In a service's log.
_SCALING_BEGINS, _COUNTS_DOWN = "New state: SCALING", "scaling down from"


def find_shrinking(service: ServiceOperation) -> float | None:
    """When the scaling began that has left a role with more VMs than its cardinality, if any."""
    body = json.loads(service.body)
    # Its owner can write anything into a document.
    with contextlib.suppress(ValueError, LookupError, TypeError, AttributeError):
        surplus = sum(map(_count_surplus, body["roles"]))
        if service.state in _SCALED and surplus:
            return float(_list_since_scaling(body)[0]["timestamp"])
    return None


def _count_surplus(role: dict[str, Any]) -> int:
    return max(0, len(role.get("nodes", ())) - int(role.get("cardinality", 0)))


def _list_leaving(role: dict[str, Any], service: ServiceOperation) -> list[dict[str, Any]]:
    leaving = [node for node in role["nodes"] if int(node["deploy_id"]) in service.leaving]
    return leaving[: _count_surplus(role)]


def _has_shrunk(service: ServiceOperation) -> bool:
    """Whether only the end of a scale-down has to be saved. In 7.x, OneFlow may never do that."""
    if service.state != SCALING or not service.leaving or service.is_growing:
        return False
    roles = filter(_count_surplus, json.loads(service.body)["roles"])
    return all(len(_list_leaving(role, service)) == _count_surplus(role) for role in roles)


def _list_since_scaling(body: dict[str, Any]) -> list[dict[str, Any]]:
    log = body.get("log") or []
    starts = [n for n, entry in enumerate(log) if entry.get("message") == _SCALING_BEGINS]
    return log[starts[-1] :] if starts else []


def is_stable(service: ServiceOperation) -> bool:
    return service.state in _STABLE or service.state.startswith("FAILED")


def decide(service: ServiceOperation, waited_s: float, now: float) -> Verdict | Wait:
    if _has_shrunk(service) and waited_s >= START_S:
        return _shrink(service, now)
    if service.is_growing or not is_stable(service):
        return Wait("OneFlow is changing it")
    if service.strays:
        return _adopt(service, now)
    return _shrink(service, now)


def leave(service: ServiceOperation, reason: str) -> Verdict:
    command = f"run `oneflow recover {service.id}`"
    if service.strays:
        vms = ",".join(str(vm.id) for vm in service.strays)
        command = f"if the service does not need them, run `onevm terminate {vms}`"
    return actions.undecided(reason, command)


def _adopt(service: ServiceOperation, now: float) -> Verdict:
    """Add the VMs to their roles, as OneFlow was about to."""
    body = json.loads(service.body)
    roles = {role["name"]: role for role in body["roles"]}
    for vm in service.strays:
        if (role := roles.get(vm.role)) is None:
            return leave(service, f"VM {vm.id} was created for the unknown role {vm.role}")
        nodes = role.setdefault("nodes", [])
        nodes.append({"deploy_id": vm.id, "vm_info": {"VM": dict(vm.summary)}})
        role["cardinality"] = max(int(role["cardinality"]), len(nodes))
        role["last_vmname"] = role.get("last_vmname", 0) + 1
        if len(nodes) > int(role.get("max_vms") or len(nodes)):
            return leave(service, f"with VM {vm.id}, the role {vm.role} would exceed its maximum")
    vms = ", ".join(str(vm.id) for vm in service.strays)
    save = _save(service, body, f"VMs added after a failover: {vms}", now)
    return Verdict("completed", f"it lacked the VMs {vms}, which were created for it", (save,))


def _shrink(service: ServiceOperation, now: float) -> Verdict:
    """Take the removed VMs off their roles, or give back what OneFlow has counted down twice."""
    body, raised = json.loads(service.body), 0
    for role in filter(_count_surplus, body["roles"]):
        for node in _list_leaving(role, service):
            role["nodes"].remove(node)
        if service.state == SCALING:
            role["state"] = body["state"] = _RUNNING
            role.pop("scale_way", None)
        raised += _count_surplus(role)
        role["cardinality"] = len(role["nodes"])
    if raised > sum(_COUNTS_DOWN in str(e.get("message")) for e in _list_since_scaling(body)):
        save = _save(service, body, "A failover interrupted the scaling. Repeat it.", now, "E")
        return Verdict("failed", "OneFlow could not terminate its VMs", (save,))
    save = _save(service, body, "Cardinality corrected after a failover", now)
    return Verdict("completed", "OneFlow had not recorded which VMs it removed", (save,))


def _save(
    service: ServiceOperation, body: dict[str, Any], message: str, now: float, severity: str = "I"
) -> Call:
    entry = {"timestamp": int(now), "severity": severity, "message": message}
    text = json.dumps(body | {"log": [*(body.get("log") or ()), entry]})
    return Call(
        "document.update", (service.id, f"<TEMPLATE><BODY>{escape(text)}</BODY></TEMPLATE>", 1)
    )
