"""The worst election after a machine is lost (docs/opennebula.md, "Elections")."""

import time
import xml.etree.ElementTree as ET
from urllib.parse import urlsplit

from tests.e2e.lab import LEADER, Lab
from tests.e2e.running import PATIENCE_S, wait_until
from tests.faults.faults import partition

from onebaton.core.model.secret import Secret
from onebaton.machines.oned.api import OneZone
from onebaton.supervisor.filter_rules import TABLE

#: Shorter than a candidate waits for a lost machine, and longer than a tick of its timer.
OFFSET_S = 0.5


def provoke_outbidding(lab: Lab, *, timeout_s: float = PATIENCE_S) -> float:
    """Lose the server that candidates ask first, and let the others stand one term apart.

    :returns: the seconds until one of them leads. The lost server is back then.
    """
    zone = ET.fromstring(lab.call(lab.vip, "one.zone.info", lab.zone_id, False))
    servers = sorted(zone.iter("SERVER"), key=lambda server: int(server.findtext("ID")))
    lost, *survivors = (urlsplit(server.findtext("ENDPOINT")).hostname for server in servers)
    api, term = OneZone(Secret(lab.session)), lab.raft(lost)["TERM"]

    def has_leader() -> bool:
        return any((lab.raft(address) or {}).get("STATE") == LEADER for address in survivors)

    with partition(lab, lost, *survivors):
        began = time.monotonic()
        for later_term, address in enumerate(survivors, start=term + 1):
            api.heartbeat(lab.endpoint(address), later_term)
            time.sleep(OFFSET_S)
        wait_until("a leader among the survivors", has_leader, timeout_s=timeout_s)
        return time.monotonic() - began


def require_guarded_election(lab: Lab, servers: list[str]) -> None:
    """The supervisors end that election, and leave no rule behind."""

    def on_all(script: str) -> str:
        return "".join(lab.sh(address, script) for address in servers)

    assert provoke_outbidding(lab) < 30
    wait_until("the rules' removal", lambda: "skuid" not in on_all(f"nft list table {TABLE}"))


def require_tcp_timeouts(lab: Lab, address: str) -> None:
    """The image's settings are in force, although a container cannot apply them itself."""
    wanted = lab.sh(address, "grep -v '^#' /etc/sysctl.d/90-onebaton.conf").splitlines()
    names = " ".join(line.split()[0] for line in wanted)
    assert lab.sh(address, f"sysctl {names}").splitlines() == wanted
