"""What points at an old front-end's own address or name, which no server has after a rollout."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from onebaton.core.util.lists import name_some

#: How many ids or addresses are named.
_NAMED = 10


@dataclass(frozen=True, slots=True)
class Reference:
    """``remedy`` is empty if the rollout moves it; ``target`` is the address or name."""

    what: str
    remedy: str = ""
    target: str = "the old front-end"


def read_references(values: Mapping[str, str], vip: str) -> Iterator[Reference]:
    """The references in the output of ``solo_references.sh``."""
    if address := values.get("reference_monitoring"):
        yield Reference(f"the monitoring of the hypervisors (MONITOR_ADDRESS {address})")
    if name := values.get("reference_name"):
        yield Reference(
            f"the name {name} in ONEGATE_ENDPOINT",
            f"Point it at {vip} once the old front-end has that address.",
        )
    if clients := values.get("reference_clients"):
        yield Reference(
            f"clients on {name_some(clients.split(), _NAMED)}",
            f"Point them at {vip}. It answers after `onebaton rollout --until provisioned`.",
        )
