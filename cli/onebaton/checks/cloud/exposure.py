"""Compares which TCP ports of the old leader and of the new nodes other machines can reach."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from math import ceil

from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.probe import Probe, Services
from onebaton.core import shell
from onebaton.core.concurrency.parallel import in_background, map_limited
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.reachability import (
    FILTERED,
    OPEN,
    REFUSED,
    is_own_address,
    knock,
)

CONNECT_S = 2.0
CONTROL_MACHINE = "the control machine"
#: A hypervisor's answer is one short line.
MAX_PORTS = 40

Place = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Reach:
    """The state of each address and port, by the name of the machine that has tried it."""

    states: Mapping[str, Mapping[Place, str]]

    def list_exposed(
        self, old: str, listening: Collection[int], new: SshTarget
    ) -> Iterator[Finding]:
        """Report the ports that the new node would expose.

        ``listening`` has the old machine's ports. The new one's may still be closed.
        """
        witnesses: dict[int, list[str]] = {}
        for witness, port, before, now in self._pair(old, new.address):
            is_rejected = before == REFUSED and port in listening
            if (before == FILTERED and now != FILTERED) or (is_rejected and now == OPEN):
                witnesses.setdefault(port, []).append(witness)
        for port, names in witnesses.items():
            evidence = f"it is reachable from {', '.join(names)}, unlike that of {old}"
            yield make_failure(f"exposed:{port}", new.name, evidence)

    def list_blocked(self, old: str, new: SshTarget, services: Services) -> Iterator[str]:
        """Describe the ports of the new machine's ``services`` that would be blocked.

        The ports of its oned were compared before that started. A stand-by is suspended now, and
        drops connections like a filter once its listen queue is full.
        """
        of_oned = {port for port, _, unit in services.ports if unit == "opennebula.service"}
        witnesses = grouped(
            (port, witness)
            for witness, port, before, now in self._pair(old, new.address)
            if (before, now) == (OPEN, FILTERED) and port not in of_oned
        )
        for port, names in witnesses.items():
            yield (
                f"port {port} of the new nodes is not reachable from {', '.join(names)}, "
                f"unlike that of {old}"
            )

    def _pair(self, old: str, new: str) -> Iterator[tuple[str, int, str, str]]:
        for witness, states in self.states.items():
            for (address, port), state in states.items():
                if address == new:
                    yield witness, port, states[old, port], state


def find_reach(
    probe: Probe,
    leader: SshTarget,
    hypervisors: Sequence[str],
    servers: Collection[str],
    places: Sequence[Place],
) -> Reach:
    """Try the places from this machine, unless it is one of the servers, and from hypervisors."""
    timeout_s = CONNECT_S * probe.config.deadline_factor
    listed = " ".join(f"{address}:{port}" for address, port in places)
    script = shell.script("checks/cloud/knock.sh", places=listed, connect_s=ceil(timeout_s))
    letters = {}
    with in_background(partial(probe.log_in, leader, hypervisors, script, at_once=2)) as asking:
        if not any(map(is_own_address, servers)):
            states = map_limited(partial(knock, timeout_s=timeout_s), places, at_once=64)
            letters[CONTROL_MACHINE] = "".join(states)
    for name, (_, line) in asking.result().items():
        if line.startswith("knocked "):
            letters[name] = line.removeprefix("knocked ")
    return Reach({name: dict(zip(places, row, strict=False)) for name, row in letters.items()})
