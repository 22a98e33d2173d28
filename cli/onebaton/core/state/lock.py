"""The lock that lets only one run at a time use a state; ``zone_lock.py`` extends it to the zone.

The lock is an object created only if absent. It is taken over, with a warning, if its owner was a
local process that provably ended: the pid is unused or reused, or the machine rebooted. Any other
lock is broken only on request. A host name does not identify a machine: CI containers often share
one.
"""

import contextlib
import getpass
import hashlib
import hmac
import json
import os
import secrets
import socket
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

from onebaton.core.errors import LockedError, UnavailableError
from onebaton.core.ports import Clock, Reporter, Store
from onebaton.core.state.store import read_json

KEY = "lock.json"
#: A younger lock is never broken. If two people both broke a dead run's lock, the second would end
#: the first one's run in the middle of a step.
YOUNG_S = 60.0
#: How often a lock is written. In a working store, an attempt fails only if another run was faster.
ATTEMPTS = 10


@dataclass(frozen=True, slots=True)
class Owner:
    """Who holds the lock.

    :param born: ``BOOT_ID:START_TICKS``, which distinguishes processes with the same pid.
    :param at: when the lock was taken, as Unix time.
    :param token: random, so that no two locks are equal.
    :param machine: a digest of the machine's id; empty if it has none.
    :param namespace: the namespace of the process id (``pid_namespaces(7)``).
    """

    user: str
    host: str
    pid: int
    born: str
    command: str
    at: float
    token: str
    machine: str = ""
    namespace: str = ""

    def __str__(self) -> str:
        since = f"{datetime.fromtimestamp(self.at, UTC):%Y-%m-%d %H:%M:%S} UTC"
        who = f"{self.user} on {self.host} (process {self.pid})"
        return f"`{self.command}` since {since}, by {who}"

    @property
    def is_here(self) -> bool:
        """Whether this process can see the owner's process, if that still runs."""
        me = this_process()
        return (self.host, _boot(self), self.namespace) == (me.host, _boot(me), me.namespace)


@dataclass(frozen=True, slots=True)
class Lock:
    store: Store
    content: bytes
    owner: Owner

    def require(self) -> None:
        """Raise :class:`LockedError` if another run has broken the lock."""
        if self.store.read(KEY) != self.content:
            raise explain_broken()


def explain_broken(successors: Sequence[Owner] = ()) -> LockedError:
    return LockedError(
        "another run broke this run's lock; nothing more was done",
        details=[str(owner) for owner in successors],
        resolution="Wait for the other run to finish; `onebaton status` shows the zone.",
    )


@contextlib.contextmanager
def held(
    store: Store, clock: Clock, reporter: Reporter, command: str, *, break_lock: bool = False
) -> Iterator[Lock]:
    """Hold the lock during the ``with`` block; raises LockedError if another run holds it.

    :param break_lock: take it from that run, unless the run has just started.
    """
    me = this_process(command, clock.now())
    content = json.dumps(asdict(me)).encode()
    for _ in range(ATTEMPTS):
        if store.create(KEY, content):
            break
        found = store.read(KEY)
        if found is None:
            continue  # released between the two calls
        other = _owner(found)
        require_takeable(other, me, clock.now(), break_lock=break_lock)
        # This replaces only the lock that was read: if two runs take it over, one succeeds.
        if store.replace(KEY, found, content):
            reporter.warn(f"took over the lock of {other}")
            break
    else:
        raise UnavailableError(
            f"the lock {KEY} under `state` cannot be taken",
            details=[f"the store rejected {ATTEMPTS} attempts, but shows no run that holds it"],
            resolution="Run the same command again. If that fails too, check the store's "
            "conditional writes, and any cache before it.",
        )
    try:
        yield Lock(store, content, me)
    except BaseException:
        # Report the first error, not the release's. A stale lock is taken over after this process
        # ends.
        with contextlib.suppress(UnavailableError):
            _release(store, content)
        raise
    _release(store, content)


def require_takeable(other: Owner, me: Owner, now: float, *, break_lock: bool) -> None:
    """Raise LockedError unless the other run has provably ended, or its lock may be broken."""
    is_young = abs(now - other.at) < YOUNG_S
    if not is_provably_dead(other, me) and (is_young or not break_lock):
        raise _locked(other, me.command, break_lock=break_lock)


def _locked(other: Owner, command: str, *, break_lock: bool) -> LockedError:
    if break_lock:
        return LockedError(
            "another run has just taken the lock of this cluster",
            details=[str(other)],
            resolution=f"Wait for it to end. A lock cannot be broken in its first {YOUNG_S:g} s.",
        )
    if " clone " in other.command and not {"clone", "--clone"} & {*command.split()}:
        return LockedError(
            "a clone is being created, which holds the lock of this cluster",
            details=[str(other)],
            resolution="The clone only reads this zone. Wait for it to end, or run the same "
            "command with --break-lock: both runs continue.",
        )
    return LockedError(
        "another run holds the lock of this cluster",
        details=[str(other)],
        resolution="Wait for it to end. If you are sure that it is dead, run the same command with "
        "--break-lock.",
    )


def holder(store: Store) -> Owner | None:
    """Return the lock's owner; ``None`` if it is free, or its owner has certainly ended."""
    found = store.read(KEY)
    owner = _owner(found) if found is not None else None
    return None if owner is None or is_provably_dead(owner, this_process()) else owner


def this_process(command: str = "", at: float = 0.0) -> Owner:
    return Owner(
        user=getpass.getuser(),
        host=socket.gethostname(),
        pid=os.getpid(),
        born=_start_time(os.getpid()),
        command=command,
        at=at,
        token=secrets.token_hex(8),
        machine=machine_digest(),
        namespace=_namespace(),
    )


def _release(store: Store, content: bytes) -> None:
    if store.read(KEY) == content:
        store.delete(KEY)


def _owner(content: bytes) -> Owner:
    return read_json(
        content,
        Owner,
        what=f"the lock {KEY} under `state`",
        resolution="Make sure that no other run is in progress, then remove the lock.",
    )


def is_provably_dead(owner: Owner, me: Owner) -> bool:
    if owner.host != me.host:
        return False
    if _boot(owner) != _boot(me):
        # Either this machine was rebooted, or the owner is on another one with the same name.
        return bool(me.machine) and owner.machine == me.machine
    return owner.namespace == me.namespace and _start_time(owner.pid) != owner.born


def _boot(owner: Owner) -> str:
    return owner.born.partition(":")[0]


def machine_digest() -> str:
    """Return a digest of the machine's id, because the id is confidential (``machine-id(5)``)."""
    try:
        known = Path("/etc/machine-id").read_text().strip()
    except OSError:
        return ""
    # Before an image's first boot the file is empty, or contains "uninitialized".
    if len(known) != 32:
        return ""
    return hmac.new(known.encode(), b"onebaton lock", hashlib.sha256).hexdigest()


def _namespace() -> str:
    try:
        return str(Path("/proc/self/ns/pid").readlink())
    except OSError:
        return ""


def _start_time(pid: int) -> str:
    """Return a process's :attr:`Owner.born`; empty if it has ended.

    Zombies count as ended, because process 1 of a pipeline's container may never reap them.
    """
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""
    # proc(5): the state is field 3, the start time 22; field 2 may contain spaces and brackets.
    fields = stat.rpartition(")")[2].split()
    return "" if fields[0] in "ZXx" else f"{boot}:{fields[19]}"
