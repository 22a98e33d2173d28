"""The lock on the zone's machines, which also excludes runs that have another state.

A run writes its name on every machine that answers: servers, new nodes and the kept generation. So
two runs exclude each other if they reach one machine in common. That needs no leader and no
database, and outlasts a failover, a cut and the loss of machines. The rules for taking a lock over
are those of the state's lock (:mod:`onebaton.core.state.lock`).

A machine that did not answer when a run ended still names that run. So each record also lists the
runs that have ended, and a name counts only if no machine lists it there.
"""

import contextlib
import json
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import LockedError, OnebatonError, UnavailableError
from onebaton.core.model.node import SshTarget, machine_of
from onebaton.core.model.world import World
from onebaton.core.ports import Clock, LockFiles, Reporter
from onebaton.core.state.lock import (
    ATTEMPTS,
    Lock,
    Owner,
    explain_broken,
    is_provably_dead,
    require_takeable,
)
from onebaton.core.state.store import read_json

#: Below /run, no backup, seed or image includes it, and a full disk does not prevent it.
FILE = "/run/onebaton-lock.json"
#: How many ended runs a record lists.
REMEMBERED = 100
#: How long the check before a downtime stays valid. A run that takes longer may have been stalled.
TRUSTED_S = 30.0
RETRY_S = 1.0


@dataclass(frozen=True, slots=True)
class LockRecord:
    """The content of a machine's file.

    :param ended: the tokens of runs that released the lock or lost it, the oldest first.
    """

    owner: Owner | None = None
    ended: tuple[str, ...] = ()

    @classmethod
    def parse(cls, host: SshTarget, content: str) -> "LockRecord":
        return read_json(
            content.encode() or b"{}",
            cls,
            what=f"the lock {FILE} on {host.name}",
            resolution="Make sure that no other run is in progress, then remove the file.",
        )


@dataclass
class ZoneLock:
    """One run's lock on the machines, together with its lock in the state.

    :param find_machines: lists the zone's machines without an observation.
    :param patience_s: how long :meth:`require` keeps asking if no machine answers.
    :ivar hosts: the machines to ask. A silent one is left out until it is observed again, so that
        it costs one timeout.
    """

    in_state: Lock
    files: LockFiles
    find_machines: Callable[[], Sequence[SshTarget]]
    clock: Clock
    reporter: Reporter
    patience_s: float
    break_lock: bool = False
    hosts: Sequence[SshTarget] = field(default=(), init=False)
    #: What this run has written, or tried to write, on each machine.
    _written: dict[SshTarget, str] = field(default_factory=dict, init=False)
    _ended: list[str] = field(default_factory=list, init=False)
    #: Why the last claim failed, for each machine that could not be read or written.
    _errors: dict[SshTarget, OnebatonError] = field(default_factory=dict, init=False)
    _is_taken: bool = field(default=False, init=False)
    _lost: LockedError | None = field(default=None, init=False)
    _trusted_until: float = field(default=0.0, init=False)
    _asking: threading.Lock = field(default_factory=threading.Lock, init=False)

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        """Hold the lock during the block; raises LockedError if another run holds it.

        If no machine answers, as before a bootstrap or a restore, :meth:`follow` takes it later.
        """
        try:
            self._claim(self.find_machines())
            yield
        finally:
            self._release()

    def follow(self, world: World) -> None:
        """Note which machines answer now; the next check extends the lock to the new ones."""
        observed = list_answering(world)
        addresses = {host.address for host in observed}
        for host in self.hosts:
            # An adopted machine still exists after it has left the zone, and has to be released.
            if not (host.identity or host.address in addresses or host.name in world.unseen):
                observed.append(host)
        self.hosts = observed or self.hosts
        if not self._is_taken:
            self.require()

    def forget(self, destroyed: Sequence[SshTarget]) -> None:
        """Stop asking these machines, because each call would wait for its timeout."""
        self.hosts = [host for host in self.hosts if host not in destroyed]

    def require(self) -> None:
        """Check that this run still holds the lock.

        :raises LockedError: if another run has taken it.
        :raises UnavailableError: if no machine answers, so that this is unknown.
        """
        self.in_state.require()
        if self._lost is not None:
            raise self._lost
        # Not the monotonic clock, which stands still while this machine is suspended.
        if self.clock.now() < self._trusted_until:
            return
        until, known = self.clock.monotonic() + self.patience_s, self.hosts
        if not known or self._claim(known):
            return
        while not self._claim([*known, *self.find_machines()]):
            if self.clock.monotonic() >= until:
                raise UnavailableError(
                    "no machine of the zone confirms this run's lock; nothing more was done",
                    details=[error.summary for error in self._errors.values()],
                    resolution="Restore ssh access to them, then run the same command again.",
                )
            self.clock.sleep(RETRY_S)

    def require_now(self) -> None:
        """Ask the machines even within :meth:`during_downtime`, before a leader is stopped."""
        is_trusting, self._trusted_until = bool(self._trusted_until), 0.0
        self.require()
        if is_trusting:
            self._trusted_until = self.clock.now() + TRUSTED_S

    @contextlib.contextmanager
    def during_downtime(self) -> Iterator[None]:
        """Check the lock now, so that the checks in the block need not ask the machines."""
        self.require()
        self._trusted_until = self.clock.now() + TRUSTED_S
        try:
            yield
        finally:
            self._trusted_until = 0.0

    def _claim(self, hosts: Sequence[SshTarget]) -> bool:
        """Write this run's name on the machines that lack it; returns whether any has it now."""
        with self._asking:
            found, self._errors = _read_all(self.files, hosts)
            self._require_no_rival(found)
            # In one order: of two runs that start together, the first machine admits one.
            for host in sorted(found, key=lambda host: host.address):
                self._write(host, found)
            if found:
                self.hosts, self._is_taken = [*found], True
            return bool(found)

    def _write(self, host: SshTarget, found: dict[SshTarget, str]) -> None:
        """Write this run's name on one machine, and update ``found``, or drop it on failure."""
        attempts = 0
        while host in found and found[host] != self._written.get(host):
            attempts += 1
            try:
                if attempts > ATTEMPTS:
                    raise UnavailableError(f"{FILE} differs after each of {ATTEMPTS} writes")
                content = self._written[host] = self._encode(self.in_state.owner)
                found[host] = self.files.replace(host, found[host], content)
            except OnebatonError as error:
                self.reporter.warn(f"{host.name} was not locked: {error.summary}")
                self._errors[host] = error
                del found[host]
            self._require_no_rival(found)

    def _require_no_rival(self, found: Mapping[SshTarget, str]) -> None:
        """Raise LockedError if the files name another run, unless its lock may be taken over."""
        me = self.in_state.owner
        records = [LockRecord.parse(host, content) for host, content in found.items()]
        for record in records:
            self._ended += [token for token in record.ended if token not in self._ended]
        owners = dict.fromkeys(record.owner for record in records if record.owner is not None)
        rivals = [owner for owner in owners if owner.token not in (me.token, *self._ended)]
        living = [rival for rival in rivals if not is_provably_dead(rival, me)]
        if me.token in self._ended or (self._is_taken and living):
            self._lost = explain_broken(living)
            raise self._lost
        for rival in rivals:
            require_takeable(rival, me, self.clock.now(), break_lock=self.break_lock)
        for rival in rivals:
            self._ended.append(rival.token)
            if not self.reporter.has_printed(warning := f"took over the lock of {rival}"):
                self.reporter.warn(warning)

    def _release(self) -> None:
        """Remove this run's name from the machines that still have it."""
        self._ended.append(self.in_state.owner.token)
        free = self._encode(None)
        hosts = [host for host in self._written if host in self.hosts or not self._is_taken]
        answers = on_each(hosts, lambda host: self.files.replace(host, self._written[host], free))
        if answers and all(isinstance(answer, OnebatonError) for answer in answers.values()):
            self.reporter.warn(
                "the zone's machines did not answer, and keep this run's lock: the next run needs "
                "--break-lock if it starts on another control machine"
            )

    def _encode(self, owner: Owner | None) -> str:
        return json.dumps(asdict(LockRecord(owner, tuple(self._ended[-REMEMBERED:]))))


def list_answering(world: World) -> list[SshTarget]:
    """List the machines that answered over ssh in an observation."""
    others = [node.host for node in world.nodes]
    others += [machine_of(server, world.nodes) for server in world.kept_servers]
    hosts = [member.host for member in world.members if member.facts is not None]
    return hosts + [host for host in others if host.name in world.node_facts]


def read_owners(files: LockFiles, hosts: Sequence[SshTarget]) -> list[Owner]:
    """Read which runs the machines name, except those that have released or lost the lock."""
    found, _ = _read_all(files, hosts)
    records = [LockRecord.parse(host, text) for host, text in found.items()]
    ended = {token for record in records for token in record.ended}
    return [record.owner for record in records if record.owner and record.owner.token not in ended]


def _read_all(
    files: LockFiles, hosts: Sequence[SshTarget]
) -> tuple[dict[SshTarget, str], dict[SshTarget, OnebatonError]]:
    """Read each machine's file or its error. Of several names for an address, the last counts."""
    distinct = {host.address: host for host in hosts}
    answers = on_each([*distinct.values()], files.read)
    found = {host: answer for host, answer in answers.items() if isinstance(answer, str)}
    return found, {host: a for host, a in answers.items() if isinstance(a, OnebatonError)}
