"""What points at the own address of a single front-end, which no server has after the cut-over."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

#: How many ids or addresses are named.
_NAMED = 10


@dataclass(frozen=True, slots=True)
class Reference:
    """``remedy`` is empty if the cut-over moves it to the virtual IP."""

    what: str
    remedy: str = ""


def read_references(values: Mapping[str, str], vip: str) -> Iterator[Reference]:
    """The references in the output of ``references.sh``."""
    if address := values.get("reference_monitoring"):
        yield Reference(f"the monitoring of the hypervisors (MONITOR_ADDRESS {address})")
    if endpoint := values.get("reference_onegate"):
        yield Reference(f"OneGate for new VMs (ONEGATE_ENDPOINT {endpoint})")
    if name := values.get("reference_name"):
        yield Reference(
            f"the name {name} in ONEGATE_ENDPOINT",
            f"Point it at {vip} once the old front-end has that address.",
        )
    if ids := values.get("reference_vms"):
        yield Reference(
            f"OneGate in the context of the VMs {_name_some(ids)}",
            "They keep running, but cannot reach OneGate after the cut-over until "
            f"ONEGATE_ENDPOINT in their context names {vip} (`onevm updateconf`).",
        )
    if clients := values.get("reference_clients"):
        yield Reference(
            f"clients on {_name_some(clients)}",
            f"Point them at {vip}. It answers after `onebaton rollout --until provisioned`.",
        )


def _name_some(words: str) -> str:
    names = words.split()
    more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
    return ", ".join(names[:_NAMED]) + more
