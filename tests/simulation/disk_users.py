"""Users who resume and undeploy VMs at any time, and know what they have last written."""

import itertools
from collections import Counter
from collections.abc import Callable, Collection
from random import Random

from tests.fakes.danger import insist
from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.disks import IMAGE, owner_of

from onebaton.zone.localfiles.model import Entry

NAMES = ("0", "1", "2", "3", IMAGE)


def digest_of(contents: str) -> str:
    return Entry("", contents).digest


def name_version(name: str, contents: str) -> str:
    return f"{owner_of(name).id}@{digest_of(contents)}"


def list_names(name: str, contents: str) -> set[str]:
    """The names of a version: by its owner, and by its path once that owner is deleted."""
    return {name_version(name, contents), f"{owner_of(name).path}@{digest_of(contents)}"}


class DiskUsers:
    """Checks that a VM boots what it last wrote, and that no last version disappears.

    :ivar last: the contents of each disk that is at rest.
    :ivar precious: the name of each version that nothing was derived from, by its contents.
    :ivar bypassed: those of them instead of which a VM has booted an earlier version.
    :ivar discards_writes: the operator has asked for the disks from before the cut.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        random: Random,
        tell: Callable[[str], None],
        done: Counter[str],
    ) -> None:
        self.cluster, self.random, self.tell, self.done = cluster, random, tell, done
        self.last: dict[str, str] = {}
        self.precious: dict[str, str] = {}
        self.bypassed: set[str] = set()
        self.discards_writes = False
        self._serial = itertools.count(1)

    def work(self) -> None:
        """Undeploy a VM, resume one, or do both."""
        oned, name = self.cluster.reached_by_clients(), self.random.choice(NAMES)
        if oned is None or oned is not self.cluster.leader:
            return
        if name in self.last and (not self._boot(oned.machine, name) or self.random.random() < 0.4):
            return
        contents = self.last[name] = f"data {next(self._serial)}"
        self.precious[contents] = name
        self.cluster.disks.bring_back(oned.machine, name, contents)
        self.tell(f"  {name} comes to {oned.machine}: {contents}")

    def _boot(self, machine: str, name: str) -> bool:
        booted = self.cluster.disks.take(machine, name)
        self.tell(f"  {name} boots from {machine}: {booted}")
        if booted is None:
            self.done["failed boot"] += 1
            return False
        if booted != (last := self.last.pop(name)):
            is_node = any(node.spec.name == machine for node in self.cluster.platform.nodes())
            insist(not is_node or self.discards_writes, f"{name} booted {booted}, not {last}")
            self.bypassed.add(last)
            self.done[
                f"outdated boot {'by request' if self.discards_writes else 'if adopted'}"
            ] += 1
        self.precious.pop(booted, None)
        return True

    def give_up(self, losses: Collection[str], machine: str) -> None:
        """The operator has named these for the destruction of a machine."""
        lost = self.cluster.machines[machine]
        for contents in {*lost.images.values(), *lost.hidden.values()} & self.precious.keys():
            name = self.precious[contents]
            if owner_of(name).id in losses or not list_names(name, contents).isdisjoint(losses):
                del self.precious[contents]

    def delete(self, name: str) -> None:
        del self.last[name]
        self.cluster.disks.at_rest.remove(name)

    def require_nothing_lost(self, when: str) -> None:
        lost = {*self.precious}
        for machine in self.cluster.machines.values():
            lost.difference_update(machine.images.values(), machine.hidden.values())
        insist(not lost, f"{when}: no machine has {lost}")

    def list_lacking(self) -> list[str]:
        """The disks whose last contents the leader does not have in use."""
        images = self.cluster.machines[self.cluster.leader.machine].images
        return [name for name, contents in self.last.items() if images.get(name) != contents]
