"""The ``kvm`` platform: libvirt virtual machines on one or more hosts.

Its Terraform module follows the same contract as a custom one. This file places the nodes, and
describes their machines to that module.
"""

import contextlib
import shlex
import threading
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core import process
from onebaton.core.concurrency.parallel import call_each
from onebaton.core.config import schema
from onebaton.core.config.kvm import KvmConfig, KvmShare, host_name
from onebaton.core.environment import TERRAFORM
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Placement, Requirement
from onebaton.core.model.node import Node, NodeSpec, NodeState
from onebaton.core.templates import part, render_template
from onebaton.machines.platform.kvm.libvirt import LABELS, HostFacts, Libvirt
from onebaton.machines.platform.kvm.preflight import Preflight
from onebaton.machines.platform.module import ModulePlatform, Seen
from onebaton.machines.platform.nodes import HOST_KEY, Difference, Inventory, TerraformPlatform
from onebaton.machines.platform.placement import (
    check_vip_interfaces,
    choose_hosts,
    derive_mac,
    further_address,
    require_placeable,
)
from onebaton.machines.platform.terraform import StoredState
from onebaton.machines.platform.vm import seed_disk
from onebaton.machines.platform.vm.seed_disk import FirstBoot, Link


def render_domain(
    settings: KvmConfig, cluster: str, spec: NodeSpec, directory: str, created_at: float = 0
) -> str:
    """libvirt's XML of a node whose disks are in ``directory`` on a host."""
    variables = {
        "settings": settings,
        "cluster": cluster,
        "name": spec.name,
        "generation": spec.generation,
        "directory": directory,
        "macs": [
            derive_mac(spec.address, n, created_at) for n in range(len(settings.interface_names))
        ],
        "shares": _tag_shares(settings),
        "labels": LABELS,
        "seed_serial": seed_disk.SERIAL,
    }
    return render_template("kvm/domain.xml.j2", variables)


def _tag_shares(settings: KvmConfig) -> dict[str, KvmShare]:
    return {f"share{number}": share for number, share in enumerate(settings.shares)}


@dataclass(kw_only=True, eq=False)
class KvmPlatform(ModulePlatform):
    """Nodes on libvirt hosts.

    :param vip_interfaces: the interfaces that the virtual IPs need on each node.
    """

    kind = "kvm"
    needs = TERRAFORM
    _has_seed_archive = True

    kvm: KvmConfig
    vip_interfaces: Sequence[str] = ()
    deadline_factor: float = 1.0
    settings: schema.ModuleConfig = field(init=False)

    def __post_init__(self) -> None:
        self.settings = schema.ModuleConfig(
            kind="module",
            module=part("terraform", "kvm"),
            settings={"disk_gib": self.kvm.disk_gib},
            apply_s=self.kvm.apply_s,
        )
        super().__post_init__()
        self._libvirt = partial(Libvirt, deadline_factor=self.deadline_factor)
        # Two surveys of a directory would get in each other's way.
        self._surveying = threading.Lock()
        #: What the module needs to create each node of the latest difference, by name.
        self._new_machines: Mapping[str, object] = {}

    def _environment(self) -> dict[str, str]:
        return {"KVM_HOSTS": " ".join(self.kvm.hosts)}

    def _find_foreign(self, state: StoredState) -> Sequence[str]:
        """The module is onebaton's own, so its resources are known without a plan."""
        return TerraformPlatform._find_foreign(self, state)

    def check(self) -> None:
        """Check the tools. A host that is down matters only to a change that needs it."""
        super().check()
        process.require_program("virsh", package="the Debian package libvirt-clients")
        process.require_program("mcopy", package="the Debian packages mtools and dosfstools")

    def host_key(self, machine: str) -> str:
        """Read the key through the machine's guest agent, not over the network."""
        outputs = self._read_state().outputs.get("nodes") or {}
        name = next((name for name in outputs if outputs[name]["instance"] == machine), None)
        if name is None:
            raise UnavailableError(
                f"there is no machine {machine}",
                resolution="Run the same command again to re-create the machine.",
            )
        details = ["the key is still empty"]
        try:
            key = self._libvirt(outputs[name]["host"]).read_guest_file(machine, HOST_KEY).decode()
            if key.endswith("\n"):
                return " ".join(key.split()[:2])
        except process.ProgramError as error:
            details = error.completed.stderr.strip().splitlines()[-process.SHOWN_LINES :]
        raise UnavailableError(
            f"the guest agent of {name} does not report its ssh host key yet",
            details=details,
            resolution="Check for boot errors with `virsh console`, then run the same command "
            "again.",
        )

    def place(self, desired: Sequence[NodeSpec]) -> Placement:
        inventory = self._inventory()
        return self._place(inventory, desired, inventory.without_machine(desired))[0]

    def _place(
        self, inventory: Inventory, desired: Sequence[NodeSpec], new: Sequence[NodeSpec]
    ) -> tuple[Placement, dict[str, object]]:
        """Survey the hosts that get new nodes; also returns these nodes' machines, by name."""
        uri_of, names = self._recorded_hosts(), {spec.name for spec in desired}
        nodes = [machine.node for name, machine in inventory.machines.items() if name in names]
        existing = {node.spec: uri_of[node.spec.name] for node in nodes}
        chosen = choose_hosts(self.kvm.hosts, existing, new, self.network.places)
        running = (n.spec for n in nodes if n.state is NodeState.RUNNING)
        replaced = Counter(existing[spec] for spec in running if spec.name in chosen)
        added = Counter(chosen.values())
        with self._surveying:
            answers = call_each(
                {uri: partial(self._libvirt(uri).survey, self.kvm) for uri in added}
            )
        facts = {uri: found for uri, found in answers.items() if isinstance(found, HostFacts)}
        problems = [
            *check_vip_interfaces(self.vip_interfaces if new else (), len(self.kvm.interfaces))
        ]
        for uri, found in answers.items():
            if isinstance(found, OnebatonError):
                problems.append(_no_access(uri, found))
            else:
                problems += Preflight(
                    self.kvm, uri, found, added[uri], replaced[uri]
                ).find_problems()
        uris = {spec.name: uri for spec, uri in existing.items()} | chosen
        placement = Placement(
            host_of={name: host_name(uri) for name, uri in sorted(uris.items())},
            new=tuple(chosen),
            hostnames={host_name(uri): found.hostname for uri, found in facts.items()},
            memory_mib=self.kvm.memory_mib,
            problems=tuple(problems),
        )
        machines = {
            spec.name: self._describe_machine(spec, uri, facts[uri])
            for spec in new
            if (uri := chosen[spec.name]) in facts
        }
        return placement, machines

    def _difference(
        self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()
    ) -> tuple[Inventory, Difference]:
        inventory, todo = super()._difference(desired, recreate)
        new = [spec for spec in desired if spec.name in todo.made]
        placement, self._new_machines = self._place(inventory, desired, new)
        require_placeable(placement)
        return inventory, replace(todo, hosts={n: placement.host_of[n] for n in placement.new})

    def _describe_machine(self, spec: NodeSpec, uri: str, facts: HostFacts) -> object:
        pool, own_directory = self.kvm.pool, ""
        if pool.startswith("/"):
            pool, own_directory = self._own_pool, f"{pool.rstrip('/')}/{self._own_pool}"
        directory = own_directory or (facts.pool.path if facts.pool else "")
        return {
            "host": uri,
            "pool": pool,
            "directory": own_directory,
            "owner": facts.qemu_ids[0],
            "group": facts.qemu_ids[1],
            "domain": render_domain(self.kvm, self.cluster, spec, directory, self.clock.now()),
        }

    @property
    def _own_pool(self) -> str:
        """The name of the zone's pool in a configured directory, and of its subdirectory."""
        return f"onebaton-{self.cluster}"

    def _describe(self, spec: NodeSpec, subnet: str) -> dict[str, object]:
        return {
            **super()._describe(spec, subnet),
            "archive": self._first_boot(spec).archive,
            "machine": self._new_machines.get(spec.name),
        }

    def _first_boot(self, spec: NodeSpec) -> FirstBoot:
        basic, settings = super()._first_boot(spec), self.kvm
        links = [replace(basic.links[0], mtu=settings.mtu)]
        # An existing node needs no data, and may be at an address that is no longer configured.
        if spec.name in self._new_machines:
            for name, link in zip(settings.interface_names[1:], settings.interfaces, strict=True):
                address = further_address(self.network, link.addresses, spec.address)
                links.append(Link(name, str(address), mtu=link.mtu))
        shares = {tag: share.path for tag, share in _tag_shares(settings).items()}
        return replace(basic, links=links, shares=shares)

    def _recorded_hosts(self) -> dict[str, str]:
        """The URI of each node's host, by the node's name."""
        outputs = self._read_state().outputs.get("nodes") or {}
        return {name: node["host"] for name, node in outputs.items()}

    def _find_machines(self, nodes: Mapping[str, Node]) -> Mapping[str, Seen]:
        """Query the configured hosts, and removed hosts that still have nodes.

        Nodes on an unreachable host keep their recorded state, or count as lost if the host was
        removed from the configuration.
        """
        uri_of = {name: uri for name, uri in self._recorded_hosts().items() if name in nodes}
        uris = (*self.kvm.hosts, *uri_of.values())
        calls = {uri: partial(self._libvirt(uri).list_machines, self.cluster) for uri in uris}
        found: dict[str, Seen] = {}
        for uri, answer in call_each(calls).items():
            if not isinstance(answer, OnebatonError):
                for name, machine in answer.items():
                    if uri_of.get(name, uri) == uri:
                        found[name] = machine
                    else:
                        self._warn_of_twin(name, uri, machine)
            elif uri in self.kvm.hosts:
                self.reporter.warn(
                    f"the machines on {host_name(uri)} were not checked: {_reason(answer)}"
                )
                hosted = (nodes[name] for name, place in uri_of.items() if place == uri)
                found |= {node.spec.name: Seen(node.instance, node.state) for node in hosted}
        return found

    def _warn_of_twin(self, name: str, uri: str, machine: Seen) -> None:
        """A host that was abandoned has returned, with a node that has been replaced since."""
        commands = f"destroy {machine.instance}; undefine {machine.instance}"
        self.reporter.warn(
            f"{host_name(uri)} has a former machine of {name}, which was replaced. If its "
            "image lacks onebaton-address.service, it can take the address of its replacement. "
            f"Remove it: {shlex.join(['virsh', '-c', uri, commands])}"
        )

    def _remove_shared(self) -> None:
        """Close the zone's own pools. They are not stored, and end with a reboot anyway."""
        for uri in self.kvm.hosts if self.kvm.pool.startswith("/") else ():
            with contextlib.suppress(OnebatonError):
                self._libvirt(uri).run(["pool-destroy", self._own_pool])


def _reason(error: OnebatonError) -> str:
    if isinstance(error, process.ProgramError) and error.completed.stderr.strip():
        return error.completed.stderr.strip().splitlines()[-1].removeprefix("error: ")
    return error.message


def _no_access(uri: str, error: OnebatonError) -> Finding:
    return Requirement.ACCESS.unmet(
        "unreachable",
        f"libvirt on {host_name(uri)} does not answer",
        _reason(error),
        f"Check that `{shlex.join(['virsh', '-c', uri, 'list'])}` works without a question. If the "
        "host is lost for good, remove it from platform.hosts.",
    )
