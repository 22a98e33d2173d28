"""The port ``Disks`` in a simulated cluster: one datastore; contents serve as versions.

A name of digits is a VM's directory. ``IMAGE`` is the file of a persistent image.
"""

import itertools
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import FakeMachine, find_machine

from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.zone.localfiles.manifest import require_space
from onebaton.zone.localfiles.model import VISIBLE, Copy, Directory, Entry, Listing, Owner
from onebaton.zone.localfiles.usage import Move, Usage

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

DATASTORE = "/var/lib/one/datastores/0"
IMAGE = "5c26809280dfa5f32eeaf7af2ffe77fe"


def _succeed(_call: str, _machine: str) -> None:
    """No call fails."""


def owner_of(name: str) -> Owner:
    if name.isdecimal():
        return Owner(f"vm:{name}", f"web{name}", f"{DATASTORE}/{name}")
    return Owner("image:3", "data", f"{DATASTORE}/{name}")


class FakeDisks:
    """The machines' files, and what the database says about them.

    :ivar at_rest: the names whose files the database places on the leader.
    :ivar taken: those whose VM runs on a hypervisor.
    :ivar before_call: is told each listing and copy with its machine, and may raise an error.
    :ivar loses_copies: no copy arrives, and none reports an error.
    :ivar complete_logs: the source and the target of each copy of logs from a stopped server.
    """

    def __init__(self, cluster: "SimulatedCluster") -> None:
        self.cluster = cluster
        self.at_rest: set[str] = set()
        self.taken: set[str] = set()
        self.moving: set[str] = set()
        self.moves: dict[str, Move] = {}
        self.before_call: Callable[[str, str], None] = _succeed
        self.loses_copies = False
        self.complete_logs: set[tuple[str, str]] = set()
        self.size_kib = 1
        self.copy_s = 0.0
        self._now = 1_800_000_000
        self._written: dict[str, int] = {}

    # OpenNebula's drivers

    def bring_back(self, machine: str, name: str, contents: str) -> None:
        """Undeploy a VM, or detach an image. That overwrites what the machine has."""
        self._now += 10
        self._written[contents] = self._now
        self.moves[owner_of(name).id] = Move(self._now - 5, self._now, self._now)
        self.cluster.machines[machine].images[name] = contents
        self.at_rest.add(name)
        self.taken.discard(name)

    def take(self, machine: str, name: str) -> str | None:
        """Resume a VM, or boot from an image; returns the contents, if the machine has any."""
        images = self.cluster.machines[machine].images
        if name not in images:
            return None
        self.at_rest.remove(name)
        self.taken.add(name)
        return images.pop(name) if name.isdecimal() else images[name]

    # What the nodes' supervisors do

    def boot(self, name: str) -> None:
        self.cluster.machines[name].may_have_led = True
        self.tick()

    def tick(self) -> None:
        for machine in self.cluster.machines.values():
            if not machine.hides_after_failover:
                continue
            if machine.masked or machine.holds_vip:
                machine.may_have_led = not machine.masked
            elif machine.may_have_led and machine.reachable and self.cluster.reached_by_clients():
                machine.may_have_led = False
                for entry in self._list(machine, None).entries.values():
                    del machine.images[entry.name]
                    self._store_hidden(machine, entry)

    # The port

    def _machine(self, host: SshTarget) -> FakeMachine:
        return find_machine(self.cluster.machines, host)

    def list_files(self, host, *, names=None, **_):
        self.before_call("list", host.name)
        return Listing(host, {DATASTORE: self._list(self._machine(host), names)})

    def _list(self, machine: FakeMachine, names) -> Directory:
        files = {(VISIBLE, name): text for name, text in machine.images.items()} | machine.hidden
        entries = []
        for (place, name), text in files.items():
            if names is None or name in names:
                if text not in self._written:
                    self._written[text] = self._now = self._now + 1
                modified = self._written[text]
                written = machine.written.setdefault((name, text), modified)
                entries.append(Entry(name, text, self.size_kib, written, modified, place))
        visible = {entry.name: entry for entry in entries if not entry.is_hidden}
        for entry in visible.values():
            machine.used.setdefault((entry.name, entry.version), self._now)
        gone = {key: at for key, at in machine.used.items() if machine.images.get(key[0]) != key[1]}
        hidden = tuple(entry for entry in entries if entry.is_hidden)
        return Directory(True, visible, hidden, machine.superseded | gone)

    def read_stamps(self, host, _also=()):
        self.before_call("list", host.name)
        return {**self._machine(host).images}

    def find_own(self, _host, paths):
        return frozenset(paths)

    def find_outside(self, _host, _images):
        return {}

    def read_times(self, _host, _files):
        return {}

    def read_usage(self, host, names=None):  # noqa: ARG002 - there are few VMs
        self.before_call("read", host.name)
        if self._machine(host).database is None:
            raise StepFailedError(f"{host.name} has no database")
        known = {name: owner_of(name) for name in sorted(self.at_rest | self.taken | self.moving)}
        images = {name for name in known if not name.isdecimal()}
        return Usage(
            owners={known[name].path: known[name] for name in sorted(self.at_rest | images)},
            hosts={"kvm1": frozenset(self.taken - images)},
            vms={name: owner.name for name, owner in known.items() if owner.is_vm},
            moving={known[name].path: known[name] for name in self.moving},
            systems=frozenset({DATASTORE}),
            persistent=frozenset(known[name].path for name in images),
            attached=frozenset(known[name].path for name in images & self.taken),
        )

    def read_moves(self, _host):
        return {**self.moves}

    def _is_unchanged(self, copy: Copy) -> bool:
        machine, entry = self._machine(copy.host), copy.entry
        if entry.is_hidden:
            return machine.hidden.get((entry.place, entry.name)) == entry.version
        return machine.images.get(entry.name) == entry.version

    def _store_hidden(self, machine: FakeMachine, entry: Entry) -> Entry:
        places = (f".onebaton/copies/{number}" for number in itertools.count(1))
        place = next(place for place in places if (place, entry.name) not in machine.hidden)
        machine.hidden[place, entry.name] = entry.version
        machine.written[entry.name, entry.version] = entry.written
        machine.used.pop((entry.name, entry.version), None)
        return replace(entry, place=place)

    def send(self, copies, target, **_):
        arrived = []
        for copy in copies:
            with self.cluster.change(f"copy_files {target.name}", before_s=self.copy_s):
                self.before_call("copy", target.name)
                machine = self._machine(target)
                space = {"written_kib": self.size_kib, "free_kib": machine.disk_free_bytes >> 10}
                require_space(copy.host.name, target, DATASTORE, **space)
                if self._is_unchanged(copy) and not self.loses_copies:
                    arrived.append(Copy(target, DATASTORE, self._store_hidden(machine, copy.entry)))
        return arrived

    def hide(self, copies, *, is_follower=False):
        hidden = []
        for copy in copies:
            with self.cluster.change(f"hide {copy.host.name}"):
                machine = self._machine(copy.host)
                if self._is_unchanged(copy) and not (is_follower and machine.holds_vip):
                    del machine.images[copy.entry.name]
                    hidden.append(replace(copy, entry=self._store_hidden(machine, copy.entry)))
        return hidden

    def put_in_use(self, copies):
        used = []
        for copy in copies:
            with self.cluster.change(f"put_in_use {copy.host.name}"):
                machine, entry = self._machine(copy.host), copy.entry
                is_taken = entry.is_hidden and entry.name in machine.images
                if self._is_unchanged(copy) and not is_taken:
                    machine.hidden.pop((entry.place, entry.name), None)
                    machine.images[entry.name] = entry.version
                    machine.written[entry.name, entry.version] = entry.written
                    machine.used[entry.name, entry.version] = self._now
                    used.append(replace(copy, entry=replace(entry, place=VISIBLE)))
        return used

    def remove(self, copies):
        removed = []
        for copy in copies:
            with self.cluster.change(f"remove_copy {copy.host.name}"):
                if self._is_unchanged(copy):
                    del self._machine(copy.host).hidden[copy.entry.place, copy.entry.name]
                    removed.append(copy)
        return removed

    def add_superseded(self, host, _path, versions):
        with self.cluster.change(f"add_superseded {host.name}"):
            self._machine(host).superseded |= versions

    def hide_after_failover(self, host):
        self._machine(host).hides_after_failover = True

    def copy_logs(self, source, target):
        if not self.cluster.machines[source.name].active:
            self.complete_logs.add((source.name, target.name))

    def release(self, host):
        """Simulated nodes have no volumes."""
