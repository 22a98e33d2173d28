"""Decides how to end the interrupted operation of a OneFlow service. No I/O.

OneFlow creates a role's VMs first, and saves the service afterwards. When it starts, it resumes the
services that it has saved in a transient state (docs/opennebula.md, "Interrupted operations").
"""

import json
from xml.sax.saxutils import escape

from onebaton.operations import actions
from onebaton.operations.actions import Call, Once, Verdict, Wait
from onebaton.operations.model import ServiceOperation

#: The state of a service whose deployment was not saved. OneFlow does not resume it.
PENDING = "PENDING"
#: In the other states OneFlow may be about to save the service.
_STABLE = (PENDING, "RUNNING", "WARNING", "COOLDOWN", "HOLD")
#: For how long OneFlow may take to start on a new leader.
START_S = 45.0


def decide(service: ServiceOperation, waited_s: float, now: float) -> Verdict | Wait:
    is_stable = service.state in _STABLE or service.state.startswith("FAILED")
    if service.is_growing or not is_stable:
        return Wait("OneFlow is changing it")
    if service.strays:
        return _adopt(service, now)
    if waited_s < START_S:
        return Wait("OneFlow is starting")
    again = Once(("oneflow", "recover", str(service.id)))
    return Verdict("repeated", "its deployment had not been saved", (again,))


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
    entry = {
        "timestamp": int(now),
        "severity": "I",
        "message": f"VMs added after a failover: {vms}",
    }
    body.setdefault("log", []).append(entry)
    template = f"<TEMPLATE><BODY>{escape(json.dumps(body))}</BODY></TEMPLATE>"
    save = Call("document.update", (service.id, template, 1))
    return Verdict("completed", f"it lacked the VMs {vms}, which were created for it", (save,))
