"""Makes the servers of a simulated zone differ, as partitions and edits by hand do."""

from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.machines import Change

OBJECTS = "secgroup_pool"


def write(cluster: SimulatedCluster, change: Change) -> int:
    """A user's write, which all running servers apply. Returns its index."""
    leader = cluster.leader
    cluster.commit(leader, index := cluster.raft.append(leader, change))
    cluster.clock.sleep(0.6)
    return index


def mark(cluster: SimulatedCluster, *names: str, record: int = 2) -> SimulatedCluster:
    """These servers have received a record twice."""
    for name in names:
        cluster.machines[name].database.marks |= {record}
    return cluster


def skip(cluster: SimulatedCluster, name: str, change: Change) -> None:
    """This server skips a write."""
    database = cluster.machines[name].database
    before = database.tables.get(change[0], {}).get(change[1])
    database.marks |= {write(cluster, change)}
    database.put(*change[:2], before)


def lose_write(cluster: SimulatedCluster, *names: str) -> SimulatedCluster:
    """Each of these servers applies a record that the zone never had, and skips the real one.

    The row ``NAME-real`` is then ``renamed``, and ``NAME-stray`` is ``first``.
    """
    for name in names:
        for key in (f"{name}-real", f"{name}-stray"):
            write(cluster, (OBJECTS, key, "first"))
        skip(cluster, name, (OBJECTS, f"{name}-real", "renamed"))
        cluster.machines[name].database.put(OBJECTS, f"{name}-stray", "never accepted")
    return cluster


def edit(cluster: SimulatedCluster, name: str, key: str = "edited") -> SimulatedCluster:
    """One server's database is changed by hand."""
    write(cluster, (OBJECTS, key, "first"))
    cluster.machines[name].database.put(OBJECTS, key, "by hand")
    return cluster


def stop(cluster: SimulatedCluster, *names: str) -> SimulatedCluster:
    """Their ``oned`` ends by itself, as it does without its database, and stays down."""
    cluster.guarded = False
    for name in names:
        cluster.kill(name)
        cluster.machines[name].holds_vip = False
    return cluster
