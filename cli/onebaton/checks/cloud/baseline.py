"""What worked under the old leader: the baseline for the checks after a rollout."""

from collections.abc import Collection
from dataclasses import dataclass, replace

from onebaton.checks.cloud.sites import port_of
from onebaton.core.model.world import World
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.ports import Store
from onebaton.core.series.catalogue import is_older_series, supports_grpc
from onebaton.core.state.store import Note


@dataclass(frozen=True, slots=True)
class Baseline:
    """What the old leader could do just before the new nodes joined.

    :param passed: its checks that passed, without those of datastores: their files change.
    :param ports: TCP ports on which it listened at the virtual IP.
    :param answered: those of them that answered the machine that runs onebaton.
    :param monitored: names of the hypervisors that were on, and that it could log in to.
    :param digest: the build of the rollout.
    :param is_verified: the cloud has worked on that build since.
    :param sites: the URL and the HTTP status of each of its web sites.
    :param release: that the leader ran; empty in the records of earlier versions of onebaton.
    """

    passed: tuple[tuple[str, str], ...] = ()
    ports: tuple[int, ...] = ()
    answered: tuple[int, ...] = ()
    monitored: tuple[str, ...] = ()
    digest: str = ""
    is_verified: bool = False
    sites: tuple[tuple[str, int], ...] = ()
    release: str = ""

    def expect_of(self, release: str) -> "Baseline":
        """What the release that serves has to offer. After a rollback, it is of an older series."""
        if is_older_series(release, self.release):
            return Baseline()
        if supports_grpc(release):
            return self
        return replace(self, ports=tuple(port for port in self.ports if port != GRPC_PORT))

    def without(self, items: Collection[str]) -> "Baseline":
        """Leave out these ports, and their web sites."""
        return replace(
            self,
            ports=tuple(port for port in self.ports if f"port:{port}" not in items),
            answered=tuple(port for port in self.answered if f"port:{port}" not in items),
            sites=tuple(site for site in self.sites if f"port:{port_of(site[0])}" not in items),
        )

    def is_due(self, world: World) -> bool:
        """Whether a node of the rollout leads, and the cloud has not been seen to work since."""
        node = world.leader.node if world.leader is not None else None
        return not self.is_verified and node is not None and node.spec.build == self.digest


def baselines(store: Store) -> Note[Baseline]:
    return Note(
        store,
        Baseline,
        key="cloud.json",
        about="the record of what worked before the last rollout",
        resolution="Remove the record, and check the cloud with `onebaton verify`.",
    )
