"""Locks the zone for a command that changes it: in the state, and on the zone's machines."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.node import NodeState, SshTarget, machine_of
from onebaton.core.model.world import World
from onebaton.core.state.lock import is_provably_dead, this_process
from onebaton.core.state.zone_lock import ZoneLock, list_answering, read_owners
from onebaton.machines.oned.settle import SILENCE_S
from onebaton.upgrade.operations.guard import DowntimeGuard
from onebaton.usecases.shared.observation import read_servers


@contextlib.contextmanager
def lock_zone(context: Context, command: str) -> Iterator[ZoneLock]:
    """Hold both locks during the block; raises LockedError if another run holds either."""
    with context.hold_lock(command) as in_state:
        lock = ZoneLock(
            in_state,
            context.lock_files,
            partial(_find_machines, context),
            context.clock,
            context.reporter,
            patience_s=SILENCE_S * context.config.deadline_factor,
            break_lock=context.options.break_lock,
        )
        with lock.held():
            context.zone_lock = lock
            try:
                yield lock
            finally:
                context.zone_lock = None


def _find_machines(context: Context) -> list[SshTarget]:
    """List the running nodes and the adopted machines, also of a zone that does not serve."""
    nodes = context.platform.nodes()
    running = [node.host for node in nodes if node.state is NodeState.RUNNING]
    if context.config.clone is not None:
        return running
    record, others = context.notes.cutover.load(), []
    if record is not None and record.state is not CutoverState.FINAL:
        others += [machine_of(server, nodes) for server in record.zone.servers]
    # In a cut the record has all servers, and a call that times out would prolong the downtime.
    if record is None or not record.is_switching:
        try:
            others += [machine_of(server, nodes) for server in read_servers(context)]
        except OnebatonError:
            # If a later observation finds more machines, the lock is extended to them.
            others += [host for host in context.notes.machines.load() or () if not host.identity]
    own = {node.spec.address for node in nodes}
    return running + [host for host in others if host.address not in own]


def describe_holder(context: Context, world: World) -> str:
    """Name the run that holds the lock on the machines; empty if there is none."""
    for owner in read_owners(context.lock_files, list_answering(world)):
        if not is_provably_dead(owner, this_process()):
            return str(owner)
    return ""


@dataclass(kw_only=True)
class LockCheckingGuard(DowntimeGuard):
    """Also checks the lock before a leader is stopped: the step may have begun long ago."""

    lock: ZoneLock

    @contextlib.contextmanager
    def quiesce(self, world: World, successor: str) -> Iterator[Callable[[], bool]]:
        self.lock.require()
        with super().quiesce(world, successor) as look, self.lock.during_downtime():
            yield look
