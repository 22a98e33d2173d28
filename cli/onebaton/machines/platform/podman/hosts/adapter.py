"""What ``platform.hosts`` changes in the podman adapter: the containers are on other machines."""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from onebaton.core.concurrency.parallel import call_each
from onebaton.core.config.schema import UplinkConfig
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.hosts import Placement
from onebaton.core.model.image import Image
from onebaton.core.model.node import NodeSpec, NodeState
from onebaton.core.process import Completed
from onebaton.core.templates import part
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.nodes import HOST_KEY, Difference, Inventory, require_addresses
from onebaton.machines.platform.placement import (
    check_vip_interfaces,
    choose_hosts,
    require_placeable,
)
from onebaton.machines.platform.podman.adapter import APPLY_TIMEOUT_S, PodmanPlatform
from onebaton.machines.platform.podman.hosts.examine import HostExaminer
from onebaton.machines.platform.podman.hosts.images import HostImages
from onebaton.machines.platform.podman.hosts.machine import HostedMachine
from onebaton.machines.platform.podman.hosts.maintenance import judge_maintenance, read_maintenance
from onebaton.machines.platform.podman.hosts.probe import require_route
from onebaton.machines.platform.podman.hosts.survey import HostFacts, target_of
from onebaton.machines.platform.podman.inventory import (
    Container,
    PodmanNetwork,
    is_ours,
    list_recorded,
    parse_containers,
)
from onebaton.machines.platform.terraform import Resource


@dataclass(kw_only=True, eq=False)
class HostedPodmanPlatform(PodmanPlatform):
    """Images are still baked and tried on this machine.

    :param ssh: reaches the hosts.
    :param vip_interfaces: the interfaces that the virtual IPs need on each node.
    :param router: of a clone.
    """

    ssh: Ssh
    api_port: int
    vip_interfaces: Sequence[str] = ()
    router: UplinkConfig | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        self._examiner = HostExaminer(
            self.ssh, self.settings, self.network, self.api_port, self.router
        )
        self._images = HostImages(self.ssh, self.podman, self.reporter, self.cluster)
        self._warnings: set[str] = set()
        #: The containers of the latest inventory, and the replaced ones that it has left out.
        self._listed: tuple[Container, ...] = ()
        self._former: tuple[Container, ...] = ()
        #: The new nodes of the latest difference with their hosts, by name.
        self._new: dict[str, tuple[str, HostedMachine]] = {}
        #: The digests of the images whose last nodes the latest difference removes.
        self._retired: set[str] = set()

    def _environment(self) -> dict[str, str]:
        login, shell = self.ssh.standalone_command(self._apply_s)
        hosts = " ".join(self.settings.hosts)
        return {"PODMAN_HOSTS": hosts, "PODMAN_SSH": login, "PODMAN_SHELL": shell}

    # What exists

    def _networks(self) -> tuple[PodmanNetwork, ...]:
        return ()

    def _containers(self, resources: Sequence[Resource] | None = None, /) -> tuple[Container, ...]:
        """One container for each of the zone's nodes, and all foreign ones."""
        resources = self._resources() if resources is None else resources
        recorded = [*list_recorded(resources, self.cluster)]
        hosts = self.settings.hosts
        instances = {container.node.instance for container in recorded}

        def rank(found: Container) -> tuple[bool, bool, bool, int]:
            """A replaced node stops itself, while Terraform's state may be an old copy."""
            is_recorded, is_listed = found.node.instance in instances, found.host in hosts
            return self._is_running_node(found), is_recorded, is_listed, found.created_at

        current: dict[str, Container] = {}
        foreign, former = [], []
        for found in sorted(self._ask_hosts(recorded), key=rank, reverse=True):
            if not is_ours(found.labels, self.cluster):
                foreign.append(found)
            # A host that was renamed lists the same container under both names.
            elif (
                current.setdefault(found.node.spec.name, found).node.instance != found.node.instance
            ):
                former.append(found)
        listed = (*current.values(), *foreign)
        self._listed, self._former = listed, tuple(former)
        return listed

    def _ask_hosts(self, recorded: Collection[Container]) -> Iterator[Container]:
        """Query the configured hosts, and removed hosts that still have nodes.

        Nodes on a host that does not answer are assumed to run. They count as lost only if ssh
        does not reach the host, and it was removed from the configuration.
        """
        hosts = (*self.settings.hosts, *(container.host for container in recorded))
        for host, answer in call_each({h: partial(self._list_on, h) for h in hosts}).items():
            if not isinstance(answer, OnebatonError):
                yield from answer
                continue
            is_silent = isinstance(answer, UnavailableError | RefusedError)
            assumed = [container for container in recorded if container.host == host]
            # A front-end that was just adopted has no podman yet.
            if not assumed and "podman: command not found" in "".join(answer.details):
                continue
            if host in self.settings.hosts or not is_silent:
                self._warn_once(f"the nodes on {host} were not checked: {answer.message}")
                yield from assumed

    def _list_on(self, host: str) -> list[Container]:
        listing = "podman ps --all --format json"
        done = self.ssh.run(target_of(host), listing, what="listing the containers")
        found = parse_or_raise(host, partial(parse_containers, done.stdout))
        return [replace(container, host=host) for container in found]

    def _warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self.reporter.warn(text)

    @property
    def _host_of(self) -> dict[str, str]:
        return {c.node.spec.name: c.host for c in self._listed if is_ours(c.labels, self.cluster)}

    def _read_host_key(self, machine: str) -> tuple[str, Completed]:
        is_listed = any(container.node.instance == machine for container in self._listed)
        for container in self._listed if is_listed else self._containers():
            if container.node.instance == machine:
                script = shlex.join(["podman", "exec", container.name, "cat", HOST_KEY])
                host, what = target_of(container.host), "reading a node's host key"
                return container.name, self.ssh.run(host, script, what=what, check=False)
        raise UnavailableError(
            f"there is no machine {machine}",
            resolution="Run the same command again to re-create the machine.",
        )

    def _image_problem(self, name: str, digest: str) -> str | None:
        problem = self._local_image_problem(name, digest)
        return (
            None if problem and self._images.find_holder(digest, self.settings.hosts) else problem
        )

    def _fetch(self, image: Image) -> bool:
        holder = self._images.find_holder(image.digest, self.settings.hosts)
        if holder is None:
            return super()._fetch(image)
        self._images.fetch(image.name, image.digest, holder)
        return True

    # Where new nodes go

    def place(self, desired: Sequence[NodeSpec]) -> Placement:
        inventory = self._inventory()
        placement, _ = self._place(inventory, desired, inventory.without_machine(desired))
        hosts = read_maintenance(self.ssh, sorted({*placement.host_of.values()}))
        return replace(placement, problems=(*placement.problems, *judge_maintenance(hosts)))

    def _place(
        self, inventory: Inventory, desired: Sequence[NodeSpec], new: Sequence[NodeSpec]
    ) -> tuple[Placement, Mapping[str, HostFacts]]:
        host_of, names = self._host_of, {spec.name for spec in desired}
        nodes = [node for node in inventory.nodes() if node.spec.name in host_of]
        existing = {n.spec: host_of[n.spec.name] for n in nodes if n.spec.name in names}
        # The container of a failed creation may run too.
        running = {c.node.spec.address: c.host for c in self._listed if self._is_running_node(c)}
        chosen = choose_hosts(self.settings.hosts, existing, new, self.network.places)
        if new:
            self.reporter.progress(f"examining {', '.join(sorted({*chosen.values()}))}")
        facts, problems = self._examiner.examine({s: chosen[s.name] for s in new}, running)
        if new:
            problems += check_vip_interfaces(self.vip_interfaces, len(self.settings.interfaces))
        placement = Placement(
            host_of=dict(sorted(({s.name: host for s, host in existing.items()} | chosen).items())),
            new=tuple(chosen),
            hostnames={host: found.hostname for host, found in facts.items()},
            memory_mib=self.settings.memory_mib,
            problems=tuple(problems),
            has_containers=True,
        )
        return placement, facts

    def _is_running_node(self, container: Container) -> bool:
        return is_ours(container.labels, self.cluster) and container.node.state is NodeState.RUNNING

    def _difference(
        self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()
    ) -> tuple[Inventory, Difference]:
        inventory, todo = super()._difference(desired, recreate)
        new = [spec for spec in desired if spec.name in todo.made]
        placement, facts = self._place(inventory, desired, new)
        require_placeable(placement)
        hosts = {name: placement.host_of[name] for name in placement.new}
        self._require_free_names([c for c in self._listed if hosts.get(c.name) == c.host], todo)
        machine = partial(HostedMachine, self.settings, self.network, router=self.router)
        self._new = {s.name: (hosts[s.name], machine(s, facts[hosts[s.name]])) for s in new}
        ran = {node.spec.image_digest for node in inventory.nodes()}
        self._retired = ran - {spec.image_digest for spec in desired}
        return inventory, replace(todo, hosts=hosts)

    def _subnets(self, desired: Sequence[NodeSpec]) -> dict[str, str]:
        require_addresses(desired, {})
        return {}

    def _require_no_conflicts(
        self, inventory: Inventory, desired: Sequence[NodeSpec], todo: Difference
    ) -> None:
        """Conflicts depend on the hosts, which are chosen afterwards."""

    # Changes

    def _variables(self) -> dict[str, object]:
        now, present = self.clock.now(), {c.node.instance for c in self._listed}
        # Terraform keeps the name that a node's host had at its creation.
        recorded = list_recorded(self._resources(), self.cluster)
        hosts = self._host_of | {c.name: c.host for c in recorded if c.node.instance in present}
        return {
            **super()._variables(),
            "memory_mib": self.settings.memory_mib,
            "volumes": [],
            "hosts": hosts | {name: host for name, (host, _) in self._new.items()},
            "machines": {name: machine.describe(now) for name, (_, machine) in self._new.items()},
        }

    def _adopt(self, inventory: Inventory, todo: Difference) -> None:
        """A node is recorded on its present host, even if it is about to move."""
        self._new = {}
        super()._adopt(inventory, todo)

    def _prepare_machines(self) -> None:
        images = (((m.spec.image, m.spec.image_digest), host) for host, m in self._new.values())
        for (name, digest), hosts in grouped(images).items():
            is_here = self._local_image_problem(name, digest) is None
            holder = None if is_here else self._images.find_holder(digest, self.settings.hosts)
            self._images.send(name, digest, hosts, holder)
        for digest in sorted(self._retired):
            self._images.keep_previous(digest, self.settings.hosts)
        for container in self._former:
            self._remove_if_replaced(container)

    def _remove_if_replaced(self, container: Container) -> None:
        """Only a node that has seen its successor is certainly obsolete."""
        name, host = container.name, container.host
        test = shlex.join(["test", "-e", f"/etc/onebaton/nodes/{name}.replaced"])
        if self.ssh.run(target_of(host), test, what=f"examining {name}", check=False).status:
            self._warn_once(f"{host} has a second container of {name}, which is left as it is")
        else:
            self._remove(container)
            self.reporter.note(f"removed the replaced node {name} from {host}")

    def _verify(self, desired: Sequence[NodeSpec], todo: Difference) -> None:
        super()._verify(desired, todo)
        is_gone = self.router is not None and not desired
        self._images.prune(self.settings.hosts, discarded="*" if is_gone else "")
        if self.router is not None and desired:
            require_route(self.router, self.network.subnet, (desired[0].address, self.api_port))

    def _remove_leftover(self, identity: str) -> None:
        for container in self._listed:
            if container.id == identity:
                self._remove(container)

    def _remove(self, container: Container) -> None:
        script = part("terraform", "podman", "scripts", "remove-node.sh").read_text()
        self.ssh.run(
            target_of(container.host),
            f"INSTANCE={shlex.quote(container.node.instance)} HOST=this\n{script}",
            timeout_s=APPLY_TIMEOUT_S,
            what=f"removing {container.name}",
        )

    def remove_image(self, image: Image) -> None:
        self._images.prune(self.settings.hosts, discarded=image.digest)
        super().remove_image(image)
