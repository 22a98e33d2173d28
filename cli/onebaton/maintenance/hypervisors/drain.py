"""Chooses the hosts that the VMs of drained hosts move to. Talks to no machine."""

import heapq
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from onebaton.core.model.finding import Finding
from onebaton.core.util.lists import grouped, name_some
from onebaton.maintenance.hypervisors.model import Host, Vm
from onebaton.maintenance.hypervisors.requirements import is_satisfied
from onebaton.maintenance.hypervisors.waves import Wave

NO_CAPACITY = "no other host has the spare capacity"
#: How many VMs a finding names.
NAMED = 20


@dataclass(frozen=True, slots=True)
class Move:
    """``target`` is a host, or the reason why the VM cannot move."""

    vm: Vm
    target: Host | str


class Capacity:
    """The spare capacity of the hosts that are on, as one wave after another is drained.

    Each VM, the largest first, goes to the host of its cluster with the most free memory.
    """

    def __init__(self, hosts: Iterable[Host], vms: Iterable[Vm]) -> None:
        self._hosts = {host.id: host for host in hosts}
        self._vms = defaultdict(list, grouped((vm.host, vm) for vm in vms))
        #: By cluster and driver. An entry is stale once its host's free memory has changed.
        self._heaps = defaultdict[tuple[int, str], list[tuple[int, int]]](list)
        for host in self._hosts.values():
            self._offer(host)

    def drain(self, wave: Wave) -> list[Move]:
        closed = {*wave.ids}
        vms = [vm for work in wave.works if work.drain for vm in self._vms.pop(work.host.id, ())]
        moves = [self._move(vm, closed) for vm in sorted(vms, key=lambda vm: -vm.memory_kib)]
        for host in wave.ids:
            self._offer(self._hosts[host])
        return moves

    def _move(self, vm: Vm, closed: set[int]) -> Move:
        try:
            target = vm.obstacle or self._choose(vm, closed)
        except ValueError:
            target = "its SCHED_REQUIREMENTS cannot be evaluated in advance"
        if isinstance(target, Host):
            self._book(self._hosts[vm.host], vm, -1)
            self._offer(self._book(target, vm, 1))
            self._vms[target.id].append(replace(vm, host=target.id))
        return Move(vm, target)

    def _choose(self, vm: Vm, closed: set[int]) -> Host | str:
        source, reason, passed = self._hosts[vm.host], NO_CAPACITY, []
        heap = self._heaps[source.cluster_id, source.driver]
        try:
            while heap and -heap[0][0] >= vm.memory_kib:
                entry = heapq.heappop(heap)
                host = self._hosts[entry[1]]
                if host.id in closed or host.free_kib != -entry[0]:
                    continue
                passed.append(entry)
                if host.free_cpu >= vm.cpu:
                    if all(is_satisfied(one, host.attributes) for one in vm.requirements):
                        return host
                    reason = "no other host with spare capacity meets its requirements"
            return reason
        finally:
            for entry in passed:
                heapq.heappush(heap, entry)

    def _book(self, host: Host, vm: Vm, sign: int) -> Host:
        memory, cpu = host.free_kib - sign * vm.memory_kib, host.free_cpu - sign * vm.cpu
        self._hosts[host.id] = replace(host, free_kib=memory, free_cpu=cpu)
        return self._hosts[host.id]

    def _offer(self, host: Host) -> None:
        if host.state == "on":
            heapq.heappush(self._heaps[host.cluster_id, host.driver], (-host.free_kib, host.id))


def check_drains(capacity: Capacity, waves: Sequence[Wave]) -> Iterator[Finding]:
    moves = (move for wave in waves for move in capacity.drain(wave))
    stuck = grouped((move.target, move.vm) for move in moves if isinstance(move.target, str))
    for reason, vms in stuck.items():
        names = name_some(vms, NAMED)
        if reason == NO_CAPACITY:
            yield Finding(
                "no-spare-capacity",
                "a wave is larger than its cluster's spare capacity",
                f"no other host has the memory and CPU for {names}",
                "Lower hypervisors.max_unavailable, add capacity, or upgrade without draining.",
            )
        else:
            remedy = "Power off these VMs, migrate them offline, or upgrade without draining."
            yield Finding("vms-pinned", f"{names} cannot be live-migrated", reason, remedy)
