"""Servers that have skipped a log record: they are named, and repaired as the refusal advises.

A leader that is deposed may apply a write of its own that nobody confirmed, and then lacks the
confirmed one in its place (``test_traps.py`` shows how). Which of the faults leaves one behind is
a matter of milliseconds; none of them may leave one that nobody hears of.
"""

from tests.e2e.lab import Lab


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
    """Run ``recover`` if a server has a mark, and require that none is left."""
    if find_marked(lab):
        lab.onebaton("recover", "--yes")
        assert not find_marked(lab)
