"""What a trial does with each class of objects, as their owner.

An action yields what OpenNebula has made of the object, or raises TrialError.
"""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from onebaton.upgrade.trials import services
from onebaton.upgrade.trials.differences import list_differences
from onebaton.upgrade.trials.machines import boot, deploy, polling, terminate
from onebaton.upgrade.trials.model import (
    NETWORK_TEMPLATE,
    POOLS,
    SERVICE,
    SERVICE_TEMPLATE,
    VM,
    VM_TEMPLATE,
    Cloud,
    Pool,
    Sample,
    TrialError,
)

#: The tables in which trials create objects, and how many ids each trial may use there.
_CREATING = ("vm_pool", "network_pool", "vrouter_pool", "document_pool")
IDS_PER_TRIAL = 1000
_ALL_OWNERS, _NOT_DONE, _READY = -2, -1, "1"


@dataclass(frozen=True, slots=True)
class Action:
    """``failure`` follows "would", for the objects for which only the new release refuses it."""

    name: str
    failure: str
    pools: tuple[Pool, ...]
    run: Callable[[Cloud, Sample], Iterator[Element]]
    creates_objects: bool = False


def _boot(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    yield from boot(cloud, sample.id, sample.owner)


def instantiate_vm(cloud: Cloud, sample: Sample) -> int:
    """Create a VM on hold from a template, and return its id."""
    owner = sample.owner
    if cloud.read("template", sample.id).findtext("TEMPLATE/VROUTER", "").upper() != "YES":
        vm_id = cloud.call("template.instantiate", sample.id, "", True, "", False, user=owner)
        return int(vm_id)
    router = cloud.call("vrouter.allocate", "NAME = onebaton-trial", user=owner)
    cloud.call("vrouter.instantiate", router, 1, sample.id, "", True, "", user=owner)
    return int(cloud.read("vrouter", router).findtext("VMS/ID", "-1"))


def _instantiate_vm(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """The VM is deployed from hold: a pending one would cost a round of the scheduler."""
    vm_id = instantiate_vm(cloud, sample)
    deploy(cloud, cloud.read("vm", vm_id))
    yield from boot(cloud, vm_id, sample.owner)


def _instantiate_network(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    name = "onebaton-trial"
    network_id = cloud.call("vntemplate.instantiate", sample.id, name, "", user=sample.owner)
    for _ in polling(cloud, "the creation of the network"):
        if (network := cloud.read("vn", network_id)).findtext("STATE", _READY) == _READY:
            yield network
            return


def _update(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Save an object's attributes as they are; yields the names of those that this changes."""
    kind, part = sample.pool.kind, "USER_TEMPLATE" if sample.pool == VM else "TEMPLATE"

    def read_attributes() -> Element:
        attributes = cloud.read(kind, sample.id).find(part)
        return Element(part) if attributes is None else attributes

    before = read_attributes()
    text = ElementTree.tostring(before, encoding="unicode")
    cloud.call(f"{kind}.update", sample.id, text, 0, user=sample.owner)
    changed = Element("update")
    for name in sorted(
        {one.path.split("/")[0] for one in list_differences(before, read_attributes())}
    ):
        ElementTree.SubElement(changed, name).text = "is changed"
    yield changed


def _reconfigure(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Run ``onevm updateconf`` without a change."""
    template, vm = Element("TEMPLATE"), cloud.read("vm", sample.id)
    for name in ("OS", "FEATURES", "INPUT", "GRAPHICS", "VIDEO", "RAW", "CPU_MODEL", "CONTEXT"):
        template.extend(vm.iterfind(f"TEMPLATE/{name}"))
    text = ElementTree.tostring(template, encoding="unicode")
    cloud.call("vm.updateconf", sample.id, text, 0, user=sample.owner)
    yield from ()


_UPDATED = tuple(pool for pool in POOLS if not pool.is_flow)
_NOT_CREATED, _NOT_UPDATED = "fail to instantiate", "reject an update that changes nothing"
INSTANTIATE_VM = Action("instantiate", _NOT_CREATED, (VM_TEMPLATE,), _instantiate_vm, True)
#: The others, in their order. Updates come last: one that goes wrong would affect the others.
ACTIONS = (
    Action("boot", "fail to boot", (VM,), _boot),
    Action("instantiate", _NOT_CREATED, (NETWORK_TEMPLATE,), _instantiate_network, True),
    Action("deploy", "fail to deploy", (SERVICE_TEMPLATE,), services.instantiate, True),
    Action("scale", "fail to scale", (SERVICE,), services.scale, True),
    Action("update", _NOT_UPDATED, _UPDATED, _update),
    Action("update", _NOT_UPDATED, (SERVICE_TEMPLATE,), services.update_template),
    Action("updateconf", "reject an updateconf that changes nothing", (VM,), _reconfigure),
)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The children of ``results`` are what an action has yielded; ``error`` is why it failed."""

    results: Element
    error: str = ""


def try_action(cloud: Cloud, action: Action, sample: Sample, first_id: int) -> Outcome:
    """New objects get the ids from ``first_id`` on, so that they are the same in both releases."""
    results, error = Element("results"), ""
    try:
        with _creating(cloud, first_id) if action.creates_objects else contextlib.nullcontext():
            results.extend(list(action.run(cloud, sample)))
    except TrialError as refusal:
        error = str(refusal) or "no reason was given"
    if not cloud.is_running():
        error = "OpenNebula has crashed"
        cloud.start()
    return Outcome(results, error)


@contextlib.contextmanager
def _creating(cloud: Cloud, first_id: int) -> Iterator[None]:
    """Remove the block's VMs and networks after it. They hold addresses, images and quotas."""
    counters = ", ".join(f"('{table}', {first_id - 1})" for table in _CREATING)
    cloud.call("system.sql", f"REPLACE INTO pool_control VALUES {counters}", False)  # noqa: S608 - constants
    try:
        yield
    finally:
        created = _ALL_OWNERS, first_id, first_id + IDS_PER_TRIAL - 1
        # What cannot be removed stays. It affects later trials only by making them fail.
        with contextlib.suppress(TrialError):
            for vm in cloud.read("vmpool", *created, _NOT_DONE).iterfind("VM/ID"):
                terminate(cloud, int(vm.text or ""))
            for network in cloud.read("vnpool", *created).iterfind("VNET/ID"):
                cloud.call("vn.delete", int(network.text or ""))
