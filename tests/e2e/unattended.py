"""What has to be true of a zone after a fault, although nobody has run a command."""

import contextlib
import time
from collections.abc import Callable, Sequence

from tests.e2e.lab import FOLLOWER, LEADER, Lab
from tests.e2e.renames import Renames
from tests.e2e.running import PATIENCE_S

from onebaton.core.errors import OnebatonError

#: The leader runs those that are installed.
SERVICES = ("opennebula-gate", "opennebula-flow", "opennebula-hem")
#: Deadline for followers to apply their logs. A loss is reported only after it.
APPLIED_WITHIN_S = 120.0


def list_unsound(lab: Lab, servers: Sequence[str]) -> list[str]:
    """Empty if all servers follow one leader, which alone has the virtual IP and the services."""
    said = {address: lab.raft(address) or {} for address in servers}
    roles = {address: (one.get("STATE"), one.get("TERM")) for address, one in said.items()}
    leader = next((address for address in servers if roles[address][0] == LEADER), None)
    followers = [roles[address] for address in servers if address != leader]
    if leader is None or followers != [(FOLLOWER, roles[leader][1])] * len(followers):
        return [f"states and terms: {roles}"]
    found = []
    for address in servers:
        if lab.held_by(address) != (lab.vips if address == leader else []):
            found.append(f"{address} has the virtual IPs {lab.held_by(address)}; {leader} leads")
        shown = lab.sh(address, f"systemctl show -p Id,LoadState,ActiveState {' '.join(SERVICES)}")
        for block in shown.split("\n\n"):
            is_active = "ActiveState=active" in block
            if "LoadState=loaded" in block and is_active != (address == leader):
                found.append(f"{address} has {block.split()}; {leader} leads")
    return found


def list_differences(lab: Lab, servers: Sequence[str], renames: Renames) -> list[str]:
    """Empty if every server has every acknowledged write, and all their tables are equal."""
    lost = {address: renames.find_lost(address) for address in servers}
    found = [f"{address} lacks {rows}" for address, rows in lost.items() if rows]
    sums = [set(lab.read_checksums(address).splitlines()) for address in servers]
    if unequal := set.union(*sums) - set.intersection(*sums):
        found.append(f"tables differ: {sorted(unequal)}")
    return found


def wait_for_none(look: Callable[[], list[str]], timeout_s: float = PATIENCE_S) -> float:
    """Returns the seconds until nothing was found. A node may be starting meanwhile."""
    began, found = time.monotonic(), ["a node does not answer"]
    while time.monotonic() - began < timeout_s:
        with contextlib.suppress(KeyError, OnebatonError):
            if not (found := look()):
                return time.monotonic() - began
        time.sleep(0.5)
    raise AssertionError(f"after {timeout_s:g} s: {'; '.join(found)}")


def require_survival(
    lab: Lab, renames: Renames, fault: Callable[[], None], *, within_s: float = PATIENCE_S
) -> float:
    """Cause the fault under writes. Returns the seconds from its end until all was back."""
    servers = lab.running()

    def list_missing() -> list[str]:
        # A killed MariaDB or supervisor is noticed only after some seconds.
        units = "systemctl is-active mariadb opennebula || true"
        down = [a for a in servers if lab.sh(a, units).split() != ["active"] * 2]
        is_writing = time.monotonic() - renames.times[-1] < 1.0
        found = [f"a unit is down on {address}" for address in down]
        return found + list_unsound(lab, servers) + ([] if is_writing else ["no write succeeds"])

    with renames.writing():
        time.sleep(1)
        fault()
        ended = time.monotonic()
        # What a fault has set off may show only after the zone has looked sound.
        while True:
            wait_for_none(list_missing, within_s - (time.monotonic() - ended))
            back_s = time.monotonic() - ended
            time.sleep(2)
            with contextlib.suppress(KeyError, OnebatonError):
                if not list_missing():
                    break
    wait_for_none(lambda: list_differences(lab, servers, renames), APPLIED_WITHIN_S)
    return back_s
