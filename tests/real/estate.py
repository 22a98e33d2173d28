"""The lab's machines: three hand-built front-ends, onebaton's nodes, and hypervisors."""

import shlex
import time
from dataclasses import replace
from pathlib import Path

from tests.e2e.containers import as_script, run_in, run_script, running_containers
from tests.e2e.lab import LEADER, Lab
from tests.e2e.podman_hosts import list_nodes
from tests.real.images import SCRIPTS

from onebaton.core.process import run

#: The generation of the front-ends that onebaton did not create.
HAND_BUILT = "hand-built"
#: Host names, with the last number of their addresses.
FRONT_ENDS = {"fe1": 5, "fe2": 6, "fe3": 7}
MACHINES = {**FRONT_ENDS, "spare": 8, "kvm1": 50, "kvm2": 51, "kvm3": 52, "storage": 60}
#: STATE of a server without Raft, and of a leader.
LEADING = (0, LEADER)


class Estate(Lab):
    """A lab whose methods also reach the machines that onebaton did not create."""

    #: The address that clients use instead of the virtual IP, as long as there is none.
    own_address = ""
    #: Writes a second, through the virtual IP and through the servers.
    write_rates_hz = (17.0, 3.0)
    has_fireedge = True
    #: The hand-built front-ends can run containers.
    hosts_nodes = False
    hypervisor_names = ("kvm1",)
    #: The hypervisors mount the front-ends' shared storage.
    hosts_share_files = False
    #: For new nodes. A bake starts oned once, on the image's own configuration.
    image_scripts: tuple[str, ...] = ("disable_marketplaces.sh",)

    @property
    def vip(self) -> str:
        return self.endpoint(self.own_address or self.vips[0])

    def resized(self, size: int) -> "Estate":
        """The same machines, with another number of nodes in a generation."""
        other = replace(self, size=size)
        other.own_address = self.own_address
        return other

    def leader(self) -> str | None:
        """A front-end without Raft counts as a leader."""
        leading = [a for a in self.running() if (self.raft(a) or {}).get("STATE") in LEADING]
        return leading[0] if len(leading) == 1 else None

    @property
    def hypervisor(self) -> str:
        """The first hypervisor's address."""
        return self.hypervisors[0]

    @property
    def hypervisors(self) -> list[str]:
        return [f"{self.net}.{MACHINES[name]}" for name in self.hypervisor_names]

    def addresses(self, generation: str) -> list[str]:
        if generation == HAND_BUILT:
            return [f"{self.net}.{number}" for number in FRONT_ENDS.values()]
        return super().addresses(generation)

    def front_ends(self) -> list[str]:
        """Addresses of all generations, whether their machines exist or not."""
        return [address for one in (HAND_BUILT, "a", "b") for address in self.addresses(one)]

    def running(self) -> list[str]:
        """Addresses of the running front-end machines of all generations."""
        containers = running_containers()
        return [address for address in self.front_ends() if self._container(address) in containers]

    def containers(self) -> list[str]:
        hosts = (f"{self.name}-{name}" for name in (*FRONT_ENDS, "spare") if self.hosts_nodes)
        return sorted([*super().containers(), *(n for host in hosts for n in list_nodes(host))])

    def vip_holders(self) -> list[str]:
        """Addresses of the machines that have the virtual IP."""
        return [address for address in self.running() if self.held_by(address)]

    def _container(self, address: str) -> str:
        for name, number in MACHINES.items():
            if address == f"{self.net}.{number}":
                return f"{self.name}-{name}"
        return super()._container(address)

    def run_script(
        self, address: str, name: str | Path, *, timeout_s: float = 300, **variables: object
    ) -> str:
        """Run a script as root on a machine, and return its output; a name is in ``scripts``."""
        container = self._container(address)
        return run_script(container, SCRIPTS / name, timeout_s=timeout_s, **variables)

    def locate(self, address: str, path: str) -> Path:
        """A machine's file, as this machine sees it. That is much cheaper than a script."""
        return Path(f"/proc/{running_containers()[self._container(address)]}/root{path}")

    def in_network_of(self, address: str, command: str) -> None:
        """Run a program of this machine on another one's network."""
        process = str(running_containers()[self._container(address)])
        run(["nsenter", "--target", process, "--net", *shlex.split(command)], timeout_s=30)

    def copy(self, source: str, target: str, *paths: str, into: "Estate | None" = None) -> None:
        """Copy files with their owners and permissions; ``into`` is the target's other estate."""
        members = shlex.join(path.removeprefix("/") for path in paths)
        archive = self.sh(source, f"set -o pipefail; tar -C / -cf - {members} | base64")
        run_in(
            (into or self)._container(target),
            "base64 -d | tar -C / -xpf -",
            stdin=archive,
            timeout_s=60,
        )

    def start_times(self, since: float) -> list[float]:
        """Seconds from ``systemctl start`` to the open API, of each server's latest start.

        :param since: earlier starts are left out; monotonic seconds.
        """
        times = []
        for address in self.running():
            shown = "systemctl show opennebula --value -p InactiveExitTimestampMonotonic"
            began, ready = int(self.sh(address, shown)) / 1e6, self.started_at(address)
            if since <= began < ready <= time.monotonic():
                times.append(ready - began)
        return times

    def save_logs(self, directory: Path) -> None:
        """Keep the logs of all running machines."""
        directory.mkdir(parents=True, exist_ok=True)
        hypervisors = (a for a in self.hypervisors if self._container(a) in running_containers())
        for address in (*self.running(), *hypervisors):
            logs = self.run_script(address, "print_logs.sh")
            (directory / f"{self._container(address)}.log").write_text(logs)


def find_hosts(estate: Estate) -> dict[str, str]:
    """The container that hosts each node, by the node's name."""
    hosts = (f"{estate.name}-{name}" for name in (*FRONT_ENDS, "spare"))
    return {node: host for host in hosts for node in list_nodes(host)}


class CloneEstate(Estate):
    """A clone of one server, in the first /28 of its ``net``."""

    @classmethod
    def of(cls, production: Estate, name: str, net: str) -> "CloneEstate":
        return cls(production.folder / "state/clones" / name, f"{production.name}-{name}", net, 1)

    @property
    def vips(self) -> list[str]:
        return [f"{self.net}.2"]

    def _container(self, _address: str) -> str:
        return f"{self.name}-a1"


class ThreeHostEstate(Estate):
    hypervisor_names = ("kvm1", "kvm2", "kvm3")


class VmEstate(Estate):
    """onebaton's nodes are emulated virtual machines on the hypervisor."""

    write_rates_hz = (2.0, 0.5)
    has_fireedge = False

    def _is_node(self, address: str) -> bool:
        return address in (*self.addresses("a"), *self.addresses("b"))

    def sh(self, address: str, script: str) -> str:
        return self.ssh(address, script) if self._is_node(address) else super().sh(address, script)

    def run_script(
        self, address: str, name: str | Path, *, timeout_s: float = 300, **variables: object
    ) -> str:
        if self._is_node(address):
            return self.ssh(address, as_script(SCRIPTS / name, **variables))
        return super().run_script(address, name, timeout_s=timeout_s, **variables)

    def _list_domains(self, options: str = "") -> list[str]:
        names = self.sh(self.hypervisor, f"virsh list --name {options}").split()
        return sorted(name for name in names if name.startswith(f"{self.name}-"))

    def running(self) -> list[str]:
        domains = self._list_domains()
        return [
            *super().running(),
            *(a for a in self.front_ends() if self._container(a) in domains),
        ]

    def containers(self) -> list[str]:
        return self._list_domains("--all")

    def start_times(self, since: float) -> list[float]:  # noqa: ARG002 - they have their own clocks
        return []
