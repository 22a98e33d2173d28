"""The supervisor's files on a node, and what onebaton tells it of the zone."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Self

SETTINGS = Path("/var/lib/onebaton/supervisor.json")
#: systemd keeps it across a restart, and removes it when the supervisor is stopped.
RUNTIME = Path("/run/onebaton-supervisor")
#: Touched after each round.
ALIVE = RUNTIME / "alive"
#: While a start of opennebula.service waits, this has the id of its process.
GATE = RUNTIME / "gate"
RECENT_ACTIONS = RUNTIME / "actions"
YIELDED = RUNTIME / "yielded"
#: Why the supervisor cannot do its job, while that is so.
PROBLEM = RUNTIME / "problem"
STORED_FILTER = RUNTIME / "filter.json"
#: onebaton writes this script once the node belongs to a zone. The script removes ``MAY_HAVE_LED``.
HIDING_SCRIPT = Path("/var/lib/onebaton/hide-disks")
MAY_HAVE_LED = Path("/run/onebaton-may-have-led")


@dataclass(frozen=True, slots=True)
class Settings:
    """``vips`` has the interface of each ``ADDRESS/PREFIX``. A new node has the defaults.

    The fields from ``metrics_port`` on are set only if the node serves metrics.
    """

    address: str = ""
    server_id: int = -1
    zone_id: int = 0
    port: int = 2633
    grpc_port: int = 2634
    database: str = ""
    election_timeout_ms: int = 5000
    vips: dict[str, str] = field(default_factory=dict)
    broadcast_timeout_ms: int = 500
    metrics_port: int = 0
    metrics_clients: list[str] = field(default_factory=list)
    image: str = ""
    version: str = ""
    certificates_script: str = ""

    def to_json(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def read(cls) -> Self:
        """Read the node's settings. Another version of onebaton may write other keys."""
        try:
            written = json.loads(SETTINGS.read_text())
        except FileNotFoundError:
            return cls()
        return cls(**{name: written[name] for name in written.keys() & cls.__dataclass_fields__})
