"""The port ``Disks`` in a simulated cluster: one datastore; contents serve as versions."""

from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import FakeMachine, find_machine

from onebaton.errors import StepFailedError
from onebaton.localfiles.model import Directory, Entry, Listing, Owner, Usage
from onebaton.model.node import SshTarget

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

DATASTORE = "/var/lib/one/datastores/0"


class FakeDisks:
    """:ivar undeployed: ids of the VMs whose files the database places on the leader."""

    def __init__(self, cluster: "SimulatedCluster") -> None:
        self.cluster = cluster
        self.undeployed: set[str] = set()
        self.moving: tuple[Owner, ...] = ()
        self.size_kib = 1
        self.copy_s = 0.0

    def _machine(self, host: SshTarget) -> FakeMachine:
        return find_machine(self.cluster.machines, host)

    def list_files(self, host, also=(), token=""):  # noqa: ARG002 - nothing is shared
        machine = self._machine(host)
        entries = {name: Entry(name, text, self.size_kib) for name, text in machine.images.items()}
        machine.history |= {*entries.values()}
        spares, free_kib = frozenset(machine.spares), machine.disk_free_bytes >> 10
        return Listing({DATASTORE: Directory(True, entries, machine.history, spares, free_kib)})

    def find_own(self, _host, paths):
        return frozenset(paths)

    def read_usage(self, host):
        if self._machine(host).database is None:
            raise StepFailedError(f"{host.name} has no database")
        owners = (Owner(f"vm:{n}", f"web{n}", f"{DATASTORE}/{n}") for n in sorted(self.undeployed))
        return Usage({owner.path: owner for owner in owners}, moving=self.moving)

    def transfer(self, source, target, _path, transfers, **_):
        for one in transfers:
            with self.cluster.change(f"copy_files {target.name}", before_s=self.copy_s):
                machine, text = self._machine(target), one.entry.version
                if self._machine(source).images.get(one.entry.name) != text:
                    continue
                if machine.images.get(one.name, "") != one.replaces:
                    continue
                if one.keep_as:
                    machine.images[one.keep_as] = one.replaces
                machine.spares.pop(one.entry.name, None)
                machine.images[one.name] = text
                machine.history |= {Entry(one.name, text)}

    def add_history(self, host, _path, versions):
        with self.cluster.change(f"add_history {host.name}"):
            self._machine(host).history |= {*versions}

    def withdraw(self, host, _path, entries):
        for entry in entries:
            with self.cluster.change(f"withdraw {host.name}"):
                machine = self._machine(host)
                if not machine.holds_vip and machine.images.get(entry.name) == entry.version:
                    machine.history = frozenset(e for e in machine.history if e.name != entry.name)
                    machine.spares[entry.name] = machine.images.pop(entry.name)

    def retire(self, host, _path, entries):
        machine = self._machine(host)
        for entry in (one for one in entries if machine.images.get(one.name) == one.version):
            machine.spares[entry.name] = machine.images.pop(entry.name)

    def remove_spares(self, host, _path, names):
        for name in names:
            self._machine(host).spares.pop(name, None)

    def copy_logs(self, source, target):
        """Simulated VMs have no logs."""

    def release(self, host):
        """Simulated nodes have no volumes."""
