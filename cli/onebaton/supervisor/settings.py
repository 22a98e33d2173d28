"""The supervisor's files on a node, and what onebaton tells it of the zone."""

import json
from dataclasses import asdict, dataclass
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
#: onebaton writes this script once the node belongs to a zone. The script removes ``MAY_HAVE_LED``.
HIDING_SCRIPT = Path("/var/lib/onebaton/hide-disks")
MAY_HAVE_LED = Path("/run/onebaton-may-have-led")


@dataclass(frozen=True, slots=True)
class Settings:
    """``vips`` has the interface of each ``ADDRESS/PREFIX``."""

    address: str
    server_id: int
    zone_id: int
    port: int
    grpc_port: int
    database: str
    election_timeout_ms: int
    vips: dict[str, str]

    def to_json(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def read(cls) -> Self | None:
        """Read the node's settings.

        ``None`` until the node is configured. A later onebaton may write further keys.
        """
        try:
            written = json.loads(SETTINGS.read_text())
        except FileNotFoundError:
            return None
        return cls(**{name: written[name] for name in cls.__dataclass_fields__})
