"""Keeps a copy of the state on the nodes, from which another control machine recovers it.

Each copy has a serial number, and the state records it before any node gets it. So a node with a
higher number than the state's shows that the state was lost, or is an old one.
"""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import LockedError, OnebatonError
from onebaton.core.model.node import Node, NodeState, SshTarget
from onebaton.core.state.store import Note, is_key
from onebaton.machines.definition.records import OVERLAYS
from onebaton.machines.image import catalogue
from onebaton.upgrade.cutover.finalize import Finalize
from onebaton.upgrade.rehearsal.rehearse import REPORTS
from onebaton.upgrade.rollout.events import Event, Observed, StepBegun
from onebaton.upgrade.rollout.steps.provision import Provision
from onebaton.upgrade.rollout.steps.retire import Swap
from onebaton.upgrade.rollout.steps.step import Step
from onebaton.usecases.shared.change.locking import lock_zone

_CUTOVER = "cutover.json"
#: A copy replaces these, and its lack of one removes it.
_NOTES = (
    *(_CUTOVER, "definitions.json", "rollout.json", "stages.json", "replace.json"),
    *("switchover.json", "restore.json", "cloud.json", "hypervisors.json", "names.json"),
    *("kept-drivers.json", "recovery.json", "local-files.json", "backup.json"),
    *("set-aside.json", catalogue.PREVIOUS),
)
_DIRECTORIES = (OVERLAYS, catalogue.CHANNELS, catalogue.REVOKED)
#: A copy adds to these.
_ADDED = (*_DIRECTORIES, *catalogue.OF_AN_IMAGE, REPORTS)
#: These commands do not take the copy of a run that is in progress.
_CHANGING = (
    *("rollout", "continue", "abort", "rehearse", "rollback", "finalize", "replace", "park"),
    *("unpark", "switchover", "recover", "hypervisors upgrade", "bootstrap", "restore"),
    *("password", "fsck --repair"),
)
#: These commands always compare the numbers; the reading ones only without any image in the state.
_DECIDING = (*_CHANGING, "plan", "drift", "fsck", "verify")
_READING = ("status", "doctor", "bake", "rebake", "inventory")


def _serial_note(context: Context) -> Note[int]:
    return Note(
        context.store,
        int,
        key="state-copy.json",
        about="the number of the nodes' copy of the state",
        resolution="Remove the file: the next command writes it again.",
    )


def _is_supported(context: Context) -> bool:
    """The other platforms cannot list their nodes without Terraform's state."""
    return context.config.clone is None and context.config.platform.kind in ("podman", "aws")


def _list_running(nodes: Sequence[Node]) -> list[SshTarget]:
    return [node.host for node in nodes if node.state is NodeState.RUNNING]


def recover_state(context: Context, command: str) -> None:
    """Take the nodes' copy before a command, if it is newer than the state."""
    if command not in (*_DECIDING, *_READING) or not context.options.config.exists():
        return
    if not _is_supported(context):
        return
    if command in _READING and any(context.store.keys(catalogue.IMAGES)):
        return
    hosts = []
    with contextlib.suppress(OnebatonError):  # the command itself reports that
        hosts = _list_running(context.platform.nodes())
    if (newer := _find_newer_copy(context, hosts)) is None:
        return
    with lock_zone(context, command) if command in _CHANGING else context.hold_lock(command):
        _take_copy(context, *newer)


def require_current_state(context: Context, command: str, hosts: Sequence[SshTarget]) -> None:
    """Refuse if another run has left a newer copy since :func:`recover_state` looked.

    A command can wait for long between that and its lock, for instance at a prompt.
    """
    if not command.startswith(_CHANGING) or not _is_supported(context):
        return
    if newer := _find_newer_copy(context, [host for host in hosts if host.identity]):
        raise LockedError(
            "another run has changed the zone since this command began; nothing was changed",
            details=[f"{newer[0].name} has a newer copy of the state"],
            resolution="Run the same command again: it takes that copy first.",
        )


def _find_newer_copy(context: Context, hosts: Sequence[SshTarget]) -> tuple[SshTarget, int] | None:
    """Find the node with the highest serial number, if that is higher than the state's."""
    answers = on_each(hosts, context.state_copies.read_serial) if hosts else {}
    serials = {host: serial for host, serial in answers.items() if isinstance(serial, int)}
    newest = max(serials, key=serials.__getitem__, default=None)
    if newest is None or serials[newest] <= (_serial_note(context).load() or 0):
        return None
    return newest, serials[newest]


def _take_copy(context: Context, host: SshTarget, serial: int) -> None:
    """Write a node's copy into the state; what that replaces goes to ``superseded/``."""
    store, entries = context.store, context.state_copies.read(host)
    for key in (*_NOTES, *(k for k in entries if k.startswith(_ADDED) and is_key(k))):
        copied, own = entries.get(key), store.read(key)
        if own and own != copied:
            store.write(f"superseded/{serial}/{key}", own)
        if copied is None:
            store.delete(key)
        else:
            store.write(key, copied)
    _serial_note(context).save(serial)
    context.reporter.note(f"recovered the state from {host.name}, which has a newer copy of it")


@dataclass
class StateCopy:
    """Updates the copy during one run, after the steps that a recovery depends on."""

    context: Context
    _last: Step | None = None
    _nodes: Sequence[Node] = ()

    def on(self, event: Event) -> None:
        match event:
            case Observed(world):
                self._nodes = [node for node in world.nodes if node.spec.name not in world.unseen]
            case StepBegun(step):
                last, self._last = self._last, step
                if step.restarts_zone or isinstance(step, Finalize):
                    # With an outdated record, a rollback could overwrite newer writes.
                    self._write(self._nodes, besides=_CUTOVER)
                elif last is not None and (
                    last.restarts_zone or isinstance(last, Provision | Swap)
                ):
                    self._write(self._nodes)

    @contextlib.contextmanager
    def updating(self, require_lock: Callable[[], object]) -> Iterator[None]:
        """Update the nodes' copies at the end of the block, also if a step has failed."""
        try:
            yield
        except OnebatonError:
            if self._last is not None:
                self._update(require_lock)
            raise
        self._update(require_lock)

    def _update(self, require_lock: Callable[[], object]) -> None:
        try:
            if _is_supported(self.context):
                require_lock()
                self._write(self.context.platform.nodes())
        except OnebatonError as error:
            self.context.reporter.warn(f"the state was not copied to the nodes: {error.message}")

    def _write(self, nodes: Sequence[Node], besides: str = "") -> None:
        context, store = self.context, self.context.store
        if not (hosts := _list_running(nodes)) or not _is_supported(context):
            return
        keys = (key for key in self._list_keys(nodes) if key != besides)
        entries = {key: content for key in keys if (content := store.read(key)) is not None}
        note = _serial_note(context)
        note.save(serial := (note.load() or 0) + 1)
        answers = on_each(hosts, lambda host: context.state_copies.write(host, serial, entries))
        for host, error in answers.items():
            if error is not None:
                context.reporter.warn(
                    f"{host.name} has no current copy of the state: {error.message}"
                )

    def _list_keys(self, nodes: Sequence[Node]) -> list[str]:
        context, record = self.context, self.context.notes.cutover.load()
        digests = {node.spec.image_digest for node in nodes} | {record and record.image_digest}
        digests |= {channel.digest for channel in context.catalogue.channels()}
        digests.update(context.catalogue.previous())
        keys = [*_NOTES, *(key for prefix in _DIRECTORIES for key in context.store.keys(prefix))]
        for image in context.catalogue.list():
            keys += catalogue.keys_of(image.name) if image.digest in digests else ()
        return keys + [*context.store.keys(REPORTS)][-1:]
