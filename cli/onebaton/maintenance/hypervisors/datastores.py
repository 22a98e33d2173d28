"""Chooses the system datastore of a VM that is deployed past the scheduler. No I/O.

Without one, ``one.vm.deploy`` takes datastore 0, whatever the VM needs (docs/opennebula.md,
"Hypervisors").
"""

import re
from collections.abc import Iterable
from xml.etree.ElementTree import Element

from onebaton.core.errors import StepFailedError
from onebaton.maintenance.hypervisors.requirements import is_satisfied

#: TYPE and STATE of a datastore.
_SYSTEM, _ENABLED = "1", "0"
_REQUIREMENTS = ("TEMPLATE/AUTOMATIC_DS_REQUIREMENTS", "USER_TEMPLATE/SCHED_DS_REQUIREMENTS")
_IN_CLUSTER = re.compile(r'"CLUSTERS/ID"\s*@>\s*(\d+)')


def choose_datastore(vm: Element, datastores: Iterable[Element], cluster: int) -> int:
    """Choose an allowed datastore: one with the disks' driver, then the emptiest."""
    drivers = {disk.findtext("TM_MAD") for disk in vm.iterfind("TEMPLATE/DISK")}
    expressions = [*filter(None, (vm.findtext(path, "").strip() for path in _REQUIREMENTS))]
    suitable = [
        (store.findtext("TM_MAD") in drivers, int(store.findtext("FREE_MB") or 0), -number)
        for store in datastores
        if (store.findtext("TYPE"), store.findtext("STATE")) == (_SYSTEM, _ENABLED)
        and str(cluster) in _clusters_of(store)
        and all(_meets(store, expression) for expression in expressions)
        for number in [int(store.findtext("ID", ""))]
    ]
    if not suitable:
        raise StepFailedError(
            f"no enabled system datastore of cluster {cluster} suits the canary VM",
            details=expressions,
        )
    return -max(suitable)[-1]


def _clusters_of(store: Element) -> set[str | None]:
    return {cluster.text for cluster in store.iterfind("CLUSTERS/ID")}


def _meets(store: Element, expression: str) -> bool:
    leaves = (leaf for path in ("TEMPLATE/*", "*") for leaf in store.iterfind(path) if leaf.text)
    attributes = {leaf.tag: leaf.text or "" for leaf in leaves}
    attributes |= {f"IN_CLUSTER_{cluster}": "1" for cluster in _clusters_of(store)}
    try:
        return is_satisfied(_IN_CLUSTER.sub(r"IN_CLUSTER_\1 = 1", expression), attributes)
    except ValueError:
        raise StepFailedError(
            f"the canary's datastore requirements cannot be evaluated: {expression}"
        ) from None
