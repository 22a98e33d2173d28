"""What the master and a slave have in common: observing the zones, and proving them in sync.

A master sends records only when a shared table is written, also after an election. So each wait
begins with a write that changes nothing (docs/opennebula.md, "Federation").
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Self
from urllib.parse import urlsplit

from onebaton.core.concurrency.parallel import call_each
from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.errors import DeadlineError, RefusedError, UnavailableError, ZoneRefusal
from onebaton.core.model.federation import (
    MASTER_ID,
    MIGRATED_ON_MASTER,
    FederatedZone,
    Peer,
    RowKey,
)
from onebaton.core.model.finding import BlockedError, Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.ports import Clock, Reporter
from onebaton.zone.federation import findings
from onebaton.zone.federation.ports import FederatedNodes, FederationApi
from onebaton.zone.federation.role import Role

#: A zone does not answer, or refuses as it does in an election.
NO_SERVICE = (UnavailableError, ZoneRefusal)
FAILURES = (UnavailableError, RefusedError, DeadlineError)
POLL_S = 0.2
#: A slave that has not moved for so long gets another write: the master may have had an election.
RESEND_S = 3.0
#: For a write to pass between two zones while a front-end's own address is closed.
CLOSED_S = 5


@dataclass(frozen=True)
class Federated(Role, ABC):
    """A zone of a federation.

    :param own: this zone, at its virtual IP.
    :param master: the master's endpoint.
    :param unchecked: names of the zones whose loss is accepted.
    :param timeout_s: for a slave to catch up.
    """

    zones: FederationApi
    nodes: FederatedNodes
    own: Peer
    master: str
    unchecked: Collection[str]
    clock: Clock
    reporter: Reporter
    timeout_s: float
    deadline_factor: float

    @abstractmethod
    def _links(self) -> dict[Peer, str]:
        """The zones that this one replicates with, each with the endpoint of the slave."""

    @abstractmethod
    def _publish(self) -> None:
        """Make the master send this zone's own server list to all zones."""

    def reached_in(self, world: World) -> Self:
        if world.leader is None or world.vip_holders:
            return self
        at = world.leader.server.endpoint
        master = at if self.master == self.own.endpoint else self.master
        return replace(self, own=replace(self.own, endpoint=at), master=master)

    def survey(self) -> tuple[FederatedZone, ...]:
        peers = self.zones.list_zones(self.own.endpoint)
        found = call_each({p: partial(self._observe, p) for p in peers}, timeout_s=self.timeout_s)
        return tuple(
            zone
            if isinstance(zone := found.get(peer), FederatedZone)
            else FederatedZone(peer.id, peer.name, peer.endpoint, problem="no answer in time")
            for peer in peers
        )

    def _observe(self, peer: Peer) -> FederatedZone:
        zone, at = FederatedZone(peer.id, peer.name, peer.endpoint), self._endpoint_of(peer)
        try:
            settings, version = self.api.settings(at), self.api.version(at)
            index = self.zones.last_record(at)
        except NO_SERVICE as error:
            return replace(zone, problem=error.message)
        if settings.zone_id != peer.id:
            return replace(zone, problem=f"zone {settings.zone_id} answers at {at}")
        role = settings.federation_mode.lower()
        zone = replace(zone, role=role, version=version, master=settings.master_oned)
        with suppress(*NO_SERVICE):
            lag = 0 if role == "master" else self.zones.count_after(self.master, index)
            return replace(zone, lag=lag, problem=findings.lacks(index) if lag is None else None)
        return zone

    def _endpoint_of(self, peer: Peer) -> str:
        if peer.id == self.own.id:
            return self.own.endpoint
        return self.master if peer.id == MASTER_ID else peer.endpoint

    def publish_vip(self, old: SshTarget) -> None:
        vip = self.own.endpoint
        for peer in self.zones.list_zones(vip):
            if peer.id == self.own.id and urlsplit(peer.endpoint).hostname == old.address:
                self.zones.publish_endpoint(self.master, vip)
        evidence = f"{old.name} has only now got it"
        self._refuse(findings.calls_own_address(peer, evidence, vip) for peer in self._links())

    def require_called_at_vip(self, old: SshTarget) -> None:
        """No API shows the endpoint that a master has read, or what a name resolves to."""
        limit_s = math.ceil(CLOSED_S * self.deadline_factor)

        def passes(slave: str) -> bool:
            begin = self.clock.monotonic()
            with self.nodes.close_address(old, limit_s=limit_s), suppress(DeadlineError):
                replace(self, timeout_s=limit_s)._wait_replicated(slave)
            return self.clock.monotonic() - begin < limit_s

        evidence = f"no write passed in {limit_s} s while {old.address} was closed"
        self._refuse(
            findings.calls_own_address(peer, evidence, self.own.endpoint)
            for peer, slave in self._links().items()
            if peer.name not in self.unchecked and not passes(slave)
        )

    def announce(self) -> None:
        try:
            self._publish()
        except FAILURES as error:
            self.reporter.warn(f"replication between the zones has not resumed: {error.message}")

    def require_in_sync(self, *, with_tables: bool) -> None:
        def check(slave: str) -> Collection[RowKey]:
            self._wait_replicated(slave)
            return self._differing_rows(slave) if with_tables else ()

        self._refuse(self._check_links(check))

    def verify(self) -> tuple[Sequence[Finding], str]:
        def check(slave: str) -> Collection[RowKey]:
            self._publish()
            differing = self._differing_rows(slave)
            for number, row in enumerate(sorted(differing), start=1):
                self.reporter.progress(f"sending shared row {number} of {len(differing)}")
                if row[0] in MIGRATED_ON_MASTER:
                    with suppress(ZoneRefusal):  # the master may not have it
                        self.zones.rewrite(self.master, row)
            return differing and self._differing_rows(slave)

        names = [peer.name for peer in self._links() if peer.name not in self.unchecked]
        return [*self._check_links(check)], f"in sync with {', '.join(names)}" if names else ""

    def _check_links(self, check: Callable[[str], Collection[RowKey]]) -> Iterator[Finding]:
        for peer, slave in self._links().items():
            if peer.name in self.unchecked:
                self.reporter.warn(f"replication with zone {peer.name} is unchecked, as accepted")
                continue
            try:
                if rows := check(slave):
                    yield findings.tables_differ(peer, rows)
            except FAILURES as error:
                yield findings.out_of_sync(peer, "; ".join((error.message, *error.details)))

    def _refuse(self, found: Iterator[Finding]) -> None:
        if blockers := [*found]:
            raise BlockedError(
                "; ".join(blocker.what for blocker in blockers),
                findings=blockers,
                details=[f"{blocker.evidence}.\n→ {blocker.remedy}" for blocker in blockers],
                resolution="Once fixed, run the same command again.",
            )

    def _wait_replicated(self, slave: str) -> None:
        """Write through a slave, and wait until it has that: this proves both directions."""
        target: int | None = None
        reached, moved_at = None, 0.0

        def poll() -> bool | Pending:
            nonlocal target, reached, moved_at
            try:
                if target is None or self.clock.monotonic() - moved_at > RESEND_S:
                    self.zones.rewrite(slave, ("zone_pool", MASTER_ID))
                    moved_at = self.clock.monotonic()
                if target is None:
                    target = self.zones.last_record(self.master)
                if (index := self.zones.last_record(slave)) != reached:
                    reached, moved_at = index, self.clock.monotonic()
                if self.zones.count_after(self.master, index) is None:
                    raise RefusedError(findings.lacks(index), resolution=findings.REBUILD)
            except NO_SERVICE as error:
                return Pending(error.message, error.details)
            return index >= target or Pending(f"it has record {index}, the master {target}")

        wait_for(
            f"a change on the master to reach {slave}",
            poll,
            self.clock,
            self.reporter,
            timeout_s=self.timeout_s,
            interval_s=POLL_S,
            resolution=f"{findings.CONNECT} Then run the same command again.",
        )

    def _differing_rows(self, slave: str) -> set[RowKey]:
        """Rows that differ twice: a row may be changed, and changed back, during one comparison."""
        first = self._compare(slave)
        return first and first & self._compare(slave)

    def _compare(self, slave: str) -> set[RowKey]:
        """Rows that the master changes meanwhile are left out: the slave gets them whole."""
        self.reporter.progress(f"comparing the shared tables of {slave} with the master's")
        before = self.zones.digests(self.master)
        self._wait_replicated(slave)
        theirs, after = self.zones.digests(slave), self.zones.digests(self.master)
        return {r for r in {*before, *theirs} if before.get(r) == after.get(r) != theirs.get(r)}
