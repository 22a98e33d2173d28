"""A clone's copy in memory, behind :class:`onebaton.maintenance.clone.isolation.CloneNodes`.

The copy is a real copy of production's tables, and what is not changed in it is found.
"""
# ruff: noqa: ARG002 - deadlines cost nothing here

import hashlib
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field

from tests.fakes.simulated.machines import FakeDatabase, FakeMachine

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.seeding.seed_pipes import Dump
from onebaton.maintenance.clone.clone import describe_source
from onebaton.maintenance.clone.isolation import Place
from onebaton.maintenance.clone.scrub import Identity, Production, ScrubRule

KEY = "key"


@dataclass
class FakeCloneNodes:
    """The same for machines in memory.

    :param machines: the clone's, by name.
    :param copied: production's database.
    :param network: places that answer a clone's nodes.
    :param forgets: tables that are not changed, as by a fault of ours.
    """

    machines: Mapping[str, FakeMachine]
    copied: FakeDatabase
    network: set[Place] = field(default_factory=set)
    forgets: frozenset[str] = frozenset()
    calls: list[str] = field(default_factory=list)

    def seed(self, source: SshTarget | Dump, target: SshTarget, *, timeout_s: float) -> None:
        self.calls.append(f"seed {target.name} from {describe_source(source)}")
        self._stopped(target).database = deepcopy(self.copied)

    def read_production(self, target: SshTarget, source: SshTarget | Dump) -> Production:
        self.calls.append("read")
        tables = self._database(target).tables
        return Production(
            endpoints=tuple(sorted(tables["zone_pool"])),
            hosts=tuple(sorted(tables["host_pool"])),
            key=KEY,
            digests=frozenset(map(_digest, tables["user_pool"].values())),
        )

    def change(
        self, target: SshTarget, identity: Identity, rules: Sequence[ScrubRule]
    ) -> Mapping[str, int]:
        self.calls.append("change")
        machine = self._stopped(target)
        database = self._database(target)
        before = deepcopy(database.tables)
        tables = database.tables
        tables["zone_pool"] = {identity.server.endpoint: "enabled"}
        password = identity.password.reveal()
        tables["user_pool"] = {
            name: password if name == identity.user else f"new of {name}"
            for name in tables["user_pool"]
        }
        tables["host_pool"] = dict.fromkeys(tables["host_pool"], "dummy")
        tables |= {name: before[name] for name in self.forgets}
        machine.secrets = f"{identity.user}:{password}"
        return {name: len(rows) for name, rows in tables.items()}

    def prove(
        self,
        target: SshTarget,
        identity: Identity,
        rules: Sequence[ScrubRule],
        production: Production,
        *,
        started: bool,
    ) -> tuple[str, ...]:
        self.calls.append("prove")
        tables = self._database(target).tables
        named = [e for e in tables["zone_pool"] if e in production.endpoints]
        opening = [u for u, p in tables["user_pool"].items() if _digest(p) in production.digests]
        driven = [host for host, driver in tables["host_pool"].items() if driver != "dummy"]
        return (
            *(f"zone_pool names production's {endpoint}" for endpoint in named),
            *(f"user {user} still has a secret of production" for user in opening),
            *(f"host {host} is not switched off" for host in driven),
        )

    def answering(self, node: SshTarget, places: Sequence[Place]) -> tuple[Place, ...]:
        self.calls.append(f"probe from {node.name}")
        return tuple(place for place in places if place in self.network)

    def _stopped(self, host: SshTarget) -> FakeMachine:
        machine = self.machines[host.name]
        if machine.active:
            raise RefusedError(f"oned runs on {host.name}: its database is not touched")
        return machine

    def _database(self, host: SshTarget) -> FakeDatabase:
        database = self.machines[host.name].database
        if database is None:
            raise StepFailedError(f"{host.name} has no database")
        return database


def _digest(secret: str) -> str:
    return hashlib.sha256(f"{KEY} {secret}".encode()).hexdigest()
