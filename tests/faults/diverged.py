"""Servers whose log passed over a record: told by name, and seeded anew as they are told to be.

A leader that is deposed may apply a write of its own that nobody confirmed, and then lacks the
confirmed one in its place (``test_traps.py`` shows how). Which of the faults leaves one behind is
a matter of milliseconds; none of them may leave one that nobody hears of.
"""

from tests.e2e.conftest import wait_whole
from tests.e2e.lab import LEADER, Lab
from tests.e2e.running import run, wait_until

REFUSED = 4


def find_marked(lab: Lab) -> dict[str, str]:
    """Addresses by name of the zone's servers with an unapplied mark in their logs."""
    found = {}
    for name, endpoint in lab.servers().items():
        address = endpoint.removeprefix("http://").partition(":")[0]
        if address in lab.running() and lab.sh(
            address,
            "mariadb -N opennebula -e 'SELECT 1 FROM logdb WHERE applied = 0 AND log_index < "
            "(SELECT MAX(log_index) FROM logdb WHERE applied = 1) LIMIT 1'",
        ):
            found[name] = address
    return found


def heal_diverged(lab: Lab) -> None:
    """Do what a refusal says of each of them. A mark with equal data causes no refusal.

    :raises AssertionError: if one that was named still has its mark afterwards.
    """
    named = set()
    for name, address in find_marked(lab).items():
        told = run(lab.command("plan"))
        told.show(f"{name} has an unapplied mark")
        if f"the data of {name} diverged from the zone's" not in told.err:
            continue
        assert told.status == REFUSED, told.err
        named.add(name)
        if f"onebaton park {name}" not in told.err:
            lab.sh(address, "systemctl stop opennebula")
            continue
        said = lab.raft(address)
        if said is not None and said["STATE"] == LEADER:
            lab.sh(address, "systemctl restart opennebula")
            wait_until(
                "another server to lead",
                lambda gone=address: lab.leader() not in (None, gone),
                interval_s=0.5,
            )
            wait_whole(lab)
        lab.onebaton("park", name)
        lab.onebaton("unpark", name)
    if named:
        assert named.isdisjoint(find_marked(lab))
