"""The trials of OneFlow's services and of their templates."""

import json
from collections.abc import Collection, Iterator, Mapping
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from onebaton.upgrade.trials.machines import boot, polling
from onebaton.upgrade.trials.model import Cloud, Sample, TrialError

Json = dict[str, Any]
#: The states of a service that this page names. Each other one is on the way to these.
_RUNNING, _WARNING, _DONE, _HOLD = 2, 4, 5, 15
_FAILED = (6, 7, 9, 13, 14)
#: The key of a template's inputs, before 7.0 and from then on. Their values have ``_values`` added.
_INPUTS = ("custom_attrs", "user_inputs")


def instantiate(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Deploy a service with its inputs' defaults; yields the first VM of each role."""
    template = read_body(cloud, sample.id)
    values = _answer_inputs(template)
    inputs = [_list_inputs(part) for part in (template, *template["roles"])]
    if any(inputs[1:]):
        values["roles"] = [role | _answer_inputs(role) for role in template["roles"]]
    action = {"perform": "instantiate", "params": {"merge_template": values}}
    request = f"POST /service_template/{sample.id}/action"
    service = cloud.call_flow(request, {"action": action}, user=sample.owner)
    for vm in _boot_new_vms(cloud, int(service["DOCUMENT"]["ID"]), sample.owner, known=()):
        _remove_copies(vm, [name for part in inputs for name in part])
        yield vm


def scale(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Add a VM to each role of a service; yields these VMs."""
    for name in [role["name"] for role in read_body(cloud, sample.id)["roles"]]:
        service = read_body(cloud, sample.id)
        role = next(role for role in service["roles"] if role["name"] == name)
        if role.get("type") == "vr":
            continue
        request = {"role_name": name, "cardinality": role["cardinality"] + 1, "force": True}
        _request_scaling(cloud, sample, request)
        yield from _boot_new_vms(cloud, sample.id, sample.owner, known=_list_vms(service))


def _request_scaling(cloud: Cloud, sample: Sample, request: Json) -> None:
    """OneFlow refuses in the state WARNING, which it sets whenever it sees a VM that is off.

    That can be the moment of another trial, and in only one of the releases. So it is no result.
    """
    for _ in polling(cloud, "the request to scale"):
        try:
            cloud.call_flow(f"POST /service/{sample.id}/scale", request, user=sample.owner)
        except TrialError:
            if (service := read_body(cloud, sample.id)).get("state") != _WARNING:
                raise
            _mark_running(cloud, sample.id, service)
        else:
            return


def _mark_running(cloud: Cloud, service_id: int, service: Json) -> None:
    for part in (service, *service["roles"]):
        part["state"] = _RUNNING
    template = Element("TEMPLATE")
    SubElement(template, "BODY").text = json.dumps(service)
    cloud.call("document.update", service_id, tostring(template, encoding="unicode"), 1)


def update_template(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Save a service template as it is. OneFlow validates it then."""
    save_template(cloud, sample, read_body(cloud, sample.id))
    yield from ()


def save_template(cloud: Cloud, sample: Sample, body: Json) -> None:
    action = {"perform": "update", "params": {"template_json": json.dumps(body)}}
    request = f"POST /service_template/{sample.id}/action"
    cloud.call_flow(request, {"action": action}, user=sample.owner)


def have_same_vms(one: Json, other: Json) -> bool:
    """Whether two service templates of one release add the same attributes to their roles' VMs."""
    first, second = (
        [role.get("template_contents") or {} for role in body["roles"]] for body in (one, other)
    )
    return first == second


def read_body(cloud: Cloud, document_id: int) -> Json:
    text = cloud.read("document", document_id).findtext("TEMPLATE/BODY", "")
    try:
        body = dict(json.loads(text))
    except (ValueError, TypeError):
        raise TrialError("its body is not JSON") from None
    return {"roles": [], **body}


def _list_inputs(part: Json) -> Mapping[str, str]:
    return next((part[key] for key in _INPUTS if part.get(key)), {})


def _answer_inputs(part: Json) -> Json:
    """The values of the inputs of a service or a role, each of which is ``M|text|…|…|DEFAULT``."""
    values = {}
    for name, definition in _list_inputs(part).items():
        _, _, _, choices, default, *_ = [*str(definition).split("|"), *[""] * 5]
        first_choice = choices.replace("..", ",").partition(",")[0]
        values[name] = default.strip() or first_choice.strip() or "1"
    return {f"{key}_values": values for key in _INPUTS if part.get(key)}


def _remove_copies(vm: Element, inputs: Collection[str]) -> None:
    """Remove the service's inputs, which 7.x copies into a VM, where they have no effect."""
    for attributes in vm.iterfind("USER_TEMPLATE"):
        attributes[:] = [one for one in attributes if one.tag not in map(str.upper, inputs)]


def _list_vms(service: Json) -> dict[int, str]:
    """The role of each VM."""
    roles = service["roles"]
    return {int(n["deploy_id"]): role["name"] for role in roles for n in role.get("nodes", ())}


def _boot_new_vms(
    cloud: Cloud, service_id: int, owner: str, known: Collection[int]
) -> Iterator[Element]:
    """Boot each VM that OneFlow creates, until the service runs."""
    booted: dict[int, list[Element]] = {}
    for _ in polling(cloud, "the deployment", interval_s=0.05):
        service = read_body(cloud, service_id)
        if service.get("state") in (*_FAILED, _DONE):
            errors = [e["message"] for e in service.get("log", ()) if e.get("severity") == "E"]
            raise TrialError(errors[-1] if errors else "the service has failed")
        vms = _list_vms(service)
        for vm_id in sorted(vms.keys() - {*known, *booted}):
            booted[vm_id] = boot(cloud, vm_id, owner)
            # What the guest would tell OneGate, and its service may wait for.
            cloud.call("vm.update", vm_id, "READY = YES", 1)
        if service.get("state") in (_RUNNING, _WARNING, _HOLD):
            break
    first_of_role = {vms[vm_id]: vm_id for vm_id in sorted(booted.keys() & vms, reverse=True)}
    for role in sorted(first_of_role):
        yield from booted[first_of_role[role]]
