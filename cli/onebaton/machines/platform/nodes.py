"""Creates, replaces and destroys a cluster's nodes with a Terraform module.

The module's variable ``nodes`` holds exactly the desired nodes, each resource of a node has the
node's name as its ``for_each`` key, and a changed specification replaces the node.
"""

import shlex
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import asdict, dataclass, field
from functools import cached_property
from ipaddress import IPv4Address
from pathlib import Path
from typing import ClassVar

from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.environment import TERRAFORM, Needs
from onebaton.core.errors import (
    ConfigError,
    DeadlineError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.hosts import Placement
from onebaton.core.model.image import Image, short_name
from onebaton.core.model.node import (
    Node,
    NodeSpec,
    NodeState,
    Preview,
    RecordedChange,
    StateIdentity,
)
from onebaton.core.ports import Clock, Reporter, TrialNode
from onebaton.core.templates import part
from onebaton.machines.node.service.boot import BOOT_QUERY, explain_boot
from onebaton.machines.platform.ownership import (
    explain_foreign,
    foreign_in_plan,
    foreign_in_state,
    node_of,
)
from onebaton.machines.platform.terraform import (
    ClusterLock,
    Resource,
    S3Backend,
    SavedPlan,
    StoredState,
    Terraform,
    find_executable,
)

QUERY_TIMEOUT_S = 30.0
HOST_KEY = "/etc/ssh/ssh_host_ed25519_key.pub"


@dataclass(frozen=True, slots=True)
class Machine:
    """A node's running or stopped machine.

    :param parts: ids of its resources, by Terraform address.
    :param subnet: empty if the platform has only one.
    """

    node: Node
    parts: Mapping[str, str]
    subnet: str = ""


@dataclass(frozen=True, slots=True)
class Inventory:
    """The nodes and resources that exist, and those in Terraform's state.

    :param parts: the module's per-node resources, the machine first.
    :param sees_losses: Terraform detects a lost machine by itself.
    :param lost: nodes without a usable machine, by name.
    :param leftovers: ids of lost nodes' resources that Terraform would not remove, by node name.
    :param recorded: the resources in Terraform's state, by address.
    :param shared: descriptions of the resources that all nodes share, recorded or not.
    :param missing: addresses of shared resources that no longer exist.
    :param unknown: names of existing machines that Terraform cannot import.
    """

    parts: tuple[str, ...]
    sees_losses: bool
    machines: Mapping[str, Machine]
    lost: Mapping[str, Node] = field(default_factory=dict)
    leftovers: Mapping[str, str] = field(default_factory=dict)
    recorded: Mapping[str, Resource] = field(default_factory=dict)
    shared: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()

    def nodes(self) -> tuple[Node, ...]:
        existing = {name: machine.node for name, machine in self.machines.items()}
        return tuple(node for _, node in sorted({**self.lost, **existing}.items()))

    def without_machine(self, desired: Sequence[NodeSpec]) -> list[NodeSpec]:
        kept = {machine.node.spec for machine in self.machines.values()}
        return [spec for spec in desired if spec not in kept]

    def machine_address(self, name: str) -> str:
        return address_of(self.parts[0], name)

    def unrecorded(self, name: str) -> dict[str, str]:
        """A node's resources that are missing from Terraform's state, or differ."""
        return {
            address: identity
            for address, identity in self.machines[name].parts.items()
            if address not in self.recorded or not self.recorded[address].holds(identity)
        }

    def stale_records(self) -> tuple[str, ...]:
        """List the addresses to remove from the state before existing machines are imported.

        These are the resources of nodes without a machine. With ``terraform_data`` nodes, they
        include the other nodes' descriptions: an outdated one would replace a running machine.
        """
        return tuple(
            address
            for address in sorted(self.recorded)
            if (name := node_of(address))
            and (name not in self.machines or (not self.sees_losses and not self._is_part(address)))
        )

    def _is_part(self, address: str) -> bool:
        return address.partition("[")[0] in self.parts


def spec_from(labels: Mapping[str, str], prefix: str) -> NodeSpec:
    """Read a node's specification from its labels or tags."""
    keys = ("node", "address", "image", "image-digest", "generation")
    name, address, image, digest, generation = (labels.get(f"{prefix}{key}", "") for key in keys)
    return NodeSpec(name, address, image, digest, generation)


def variables_of(spec: NodeSpec) -> dict[str, object]:
    return {key: value for key, value in asdict(spec).items() if key != "revision"}


def address_of(resource: str, name: str) -> str:
    return f'{resource}["{name}"]'


@dataclass(frozen=True, slots=True)
class Difference:
    """The changes that lead to exactly the desired nodes; names are sorted.

    :param replace: the reason, by node name.
    :param adopt: machines missing from Terraform's state. They are imported unchanged, not
        destroyed: one may be the zone's leader.
    :param gone: nodes without a machine for Terraform to delete.
    :param remove: descriptions of shared resources that go with the last node.
    :param hosts: the host of each new machine by node name, if the platform chooses one.
    """

    create: tuple[NodeSpec, ...] = ()
    replace: Mapping[str, str] = field(default_factory=dict)
    adopt: tuple[str, ...] = ()
    destroy: tuple[str, ...] = ()
    gone: frozenset[str] = frozenset()
    remove: tuple[str, ...] = ()
    hosts: Mapping[str, str] = field(default_factory=dict)

    @property
    def made(self) -> frozenset[str]:
        """Names of the nodes that get a new machine."""
        return frozenset((*(spec.name for spec in self.create), *self.replace))

    def lines(self) -> tuple[str, ...]:
        """Describe each change in a line; empty if there is nothing to do."""
        on = defaultdict(str, {name: f" on {host}" for name, host in self.hosts.items()})
        return (
            *(f"take over node {name}: it exists, but was not recorded" for name in self.adopt),
            *(f"replace node {name}{on[name]}: {why}" for name, why in self.replace.items()),
            *(
                f"create node {spec.name} ({spec.address}, {short_name(spec.image)}){on[spec.name]}"
                for spec in self.create
            ),
            *(f"destroy node {name}" for name in self.destroy),
            *(f"remove {thing}" for thing in self.remove),
        )

    def expected(self) -> dict[str, frozenset[str]]:
        """The machine actions that Terraform's plan must have, by node name."""
        made, gone = frozenset({"create"}), frozenset({"delete"})
        return {
            **{spec.name: made for spec in self.create},
            **{name: made if name in self.gone else made | gone for name in self.replace},
            **{name: gone for name in self.destroy if name not in self.gone},
        }


def difference(
    inventory: Inventory,
    desired: Sequence[NodeSpec],
    subnets: Mapping[str, str],
    recreate: Collection[str] = (),
) -> Difference:
    """Compare existing and desired nodes. ``subnets`` is by address, or empty if there is one."""
    recorded = {node_of(address) for address in inventory.recorded} - {""}
    known = {*inventory.machines, *inventory.lost, *recorded}
    create: list[NodeSpec] = []
    replace: dict[str, str] = {}
    for spec in sorted(desired, key=lambda spec: spec.name):
        machine = inventory.machines.get(spec.name)
        if spec.name not in known:
            create.append(spec)
        elif machine is None:
            replace[spec.name] = _why_lost(inventory, spec.name)
        elif machine.node.spec != spec:
            replace[spec.name] = "its specification changed"
        elif machine.subnet != subnets.get(spec.address, ""):
            replace[spec.name] = "its subnet changed"
        elif spec.name in recreate:
            is_stopped = machine.node.state is NodeState.STOPPED
            replace[spec.name] = "it is stopped" if is_stopped else "its settings changed"
    return Difference(
        create=tuple(create),
        replace=replace,
        adopt=tuple(name for name in sorted(inventory.machines) if inventory.unrecorded(name)),
        destroy=tuple(sorted(known - {spec.name for spec in desired})),
        gone=frozenset(
            name
            for name in known - set(inventory.machines)
            if inventory.sees_losses or inventory.machine_address(name) not in inventory.recorded
        ),
        remove=() if desired else inventory.shared,
    )


def _why_lost(inventory: Inventory, name: str) -> str:
    record = inventory.recorded.get(inventory.machine_address(name))
    node = inventory.lost.get(name)
    never_ran = node is not None and node.state is not NodeState.VANISHED
    failed = never_ran or (record.tainted if record is not None else node is None)
    return "its creation had failed" if failed else "it vanished"


def require_addresses(desired: Sequence[NodeSpec], problems: Mapping[str, str]) -> None:
    """Raise ConfigError for duplicate addresses, and for ``problems`` (reasons by address)."""
    holders: dict[IPv4Address, str] = {}
    found = []
    for spec in desired:
        address = IPv4Address(spec.address)
        if spec.address in problems:
            found.append(f"{spec.name}: {address} {problems[spec.address]}")
        if address in holders:
            found.append(f"{spec.name}: {address} is already used by {holders[address]}")
        holders[address] = spec.name
    if found:
        raise ConfigError(
            "invalid node addresses",
            details=found,
            resolution="Correct network.generations in the configuration.",
        )


def require_as_announced(
    changes: Iterable[RecordedChange], todo: Difference, parts: Sequence[str]
) -> None:
    """Raise RefusedError unless Terraform's plan does exactly the announced node changes."""
    planned: dict[str, frozenset[str]] = {}
    for change in changes:
        name, resource = node_of(change.address), change.address.partition("[")[0]
        actions: Iterable[str] = ()
        if resource == parts[0]:
            actions = change.actions
        elif resource in parts and "delete" in change.actions:
            # Deleting it is valid only together with its machine, which needs it.
            actions = () if name in (*todo.replace, *todo.destroy) else (f"delete {resource}",)
        if actions:
            planned[name] = planned.get(name, frozenset()) | frozenset(actions)
    announced = todo.expected()
    if planned != announced:
        raise RefusedError(
            "Terraform's plan differs from the announced node changes",
            details=[
                f"{name}: announced {_join_actions(announced.get(name))}, "
                f"planned {_join_actions(planned.get(name))}"
                for name in sorted({*planned, *announced})
                if planned.get(name) != announced.get(name)
            ],
            resolution="Nothing was changed. Create a new plan; if this persists, report a bug.",
        )


def _join_actions(actions: frozenset[str] | None) -> str:
    return " and ".join(sorted(actions)) if actions else "nothing"


def require_import_only(changes: Iterable[RecordedChange], parts: Sequence[str]) -> None:
    """Raise RefusedError if an import plan deletes anything or creates a node resource."""
    wrong = [
        f"{change.address}: {' and '.join(change.actions)}"
        for change in changes
        if "delete" in change.actions
        or ("create" in change.actions and change.address.partition("[")[0] in parts)
    ]
    if wrong:
        raise RefusedError(
            "Terraform would change nodes that it should only import",
            details=wrong,
            resolution="Nothing was changed. Restore Terraform's state from a backup; if this "
            "persists, report a bug.",
        )


@dataclass(kw_only=True, eq=False)
class TerraformPlatform(ABC):
    """Implements :class:`~onebaton.core.ports.Platform` with a Terraform module.

    :cvar shown_s: how long the platform may take to list a new machine.
    :cvar needs: the variables that Terraform inherits.
    :param state: the cluster's local directory. It holds Terraform's state unless ``backend`` is
        set.
    :param module: by default, the platform's own.
    """

    kind: ClassVar[str]
    shown_s: ClassVar[float] = 0.0
    needs: ClassVar[Needs] = TERRAFORM

    cluster: str
    authorized_key: str
    state: Path
    reporter: Reporter
    clock: Clock
    backend: S3Backend | None = None
    program: str = "terraform"
    module: Path | None = None
    lock: ClusterLock = field(default_factory=ClusterLock)
    _guard: Callable[[Sequence[Node]], None] | None = field(default=None, init=False)
    _apply_s: float = field(init=False)

    @cached_property
    def _directory(self) -> Path:
        return self.state / "terraform" / self.kind

    @cached_property
    def _terraform(self) -> Terraform:
        return Terraform(
            module=self.module or part("terraform", self.kind),
            directory=self._directory,
            reporter=self.reporter,
            program=self.program,
            env=self._environment(),
            needs=self.needs,
            backend=self.backend,
            lock=self.lock,
        )

    def _read_state(self) -> StoredState:
        """Read Terraform's state; raises RefusedError if anything in it is foreign."""
        state = self._terraform.read_state()
        self._require_nothing_foreign(self._find_foreign(state))
        return state

    def _find_foreign(self, state: StoredState) -> Sequence[str]:
        addresses = (resource.address for resource in state.resources)
        return foreign_in_state(addresses, part("terraform", self.kind), self.cluster)

    @contextmanager
    def _plan(
        self,
        variables: Mapping[str, object],
        *,
        replace: Sequence[str] = (),
        imports: Mapping[str, str] | None = None,
    ) -> Iterator[SavedPlan]:
        """Save a plan; raises RefusedError if it would change anything foreign."""
        with self._terraform.plan(variables, replace=replace, imports=imports) as plan:
            self._require_nothing_foreign(foreign_in_plan(plan.shown, self.cluster))
            yield plan

    def _require_nothing_foreign(self, foreign: Sequence[str]) -> None:
        if foreign:
            raise explain_foreign(foreign, self._command)

    @property
    def _command(self) -> str:
        """The beginning of a command line with which an operator runs Terraform on this state."""
        return shlex.join([find_executable(self.program), f"-chdir={self._directory}"])

    def _environment(self) -> dict[str, str]:
        return {}

    def check(self) -> None:
        self._terraform.check()

    @abstractmethod
    def _inventory(self) -> Inventory:
        """Query the platform for existing nodes, and Terraform for its state."""

    def _subnets(self, desired: Sequence[NodeSpec]) -> dict[str, str]:
        """Map the desired addresses to subnets; raises ConfigError for unusable addresses."""
        require_addresses(desired, {})
        return {}

    @abstractmethod
    def _require_no_conflicts(
        self, inventory: Inventory, desired: Sequence[NodeSpec], todo: Difference
    ) -> None:
        """Raise RefusedError for conflicts, such as an address in use."""

    @abstractmethod
    def _variables(self) -> dict[str, object]:
        """Return the variables that only this platform's module has."""

    def _prepare_machines(self) -> None:  # noqa: B027 - the module mostly does
        """Provide what the new nodes of the latest difference need, before Terraform runs."""

    def _remove_leftover(self, identity: str) -> None:  # noqa: B027 - Terraform mostly does
        """Remove a lost node's leftover, if it exists."""

    @abstractmethod
    def _image_problem(self, name: str, digest: str) -> str | None:
        """Why an image is unusable, as a phrase that follows "the image NAME"."""

    def _shared(self) -> dict[str, str]:
        """Ids of shared resources, by Terraform address."""
        return {}

    def _remove_shared(self) -> None:  # noqa: B027 - Terraform mostly does
        """Remove shared resources that are missing in Terraform's state."""

    def _wait_for_terminations(self) -> None:  # noqa: B027 - mostly immediate
        """Wait until terminating machines have released their addresses."""

    def nodes(self) -> tuple[Node, ...]:
        return self._inventory().nodes()

    def pending(self, desired: Sequence[NodeSpec]) -> tuple[str, ...]:
        return self._difference(desired)[1].lines()

    def preview(self, desired: Sequence[NodeSpec]) -> Preview:
        inventory, todo = self._difference(desired)
        if not todo.lines() or todo.adopt:
            # Terraform can plan only after an import, and a preview must not change its state.
            return Preview(todo.lines())
        with self._planned(inventory, desired, todo) as plan:
            return Preview(todo.lines(), plan.changes)

    def place(self, desired: Sequence[NodeSpec]) -> Placement:  # noqa: ARG002 - not all have hosts
        return Placement()

    def recorded(self) -> StateIdentity | None:
        return self._read_state().identity

    def isolate_new_nodes(self, archive: bytes) -> None:  # noqa: B027 - a VM is isolated over ssh
        """See ``Platform.isolate_new_nodes``."""

    def guard_removals(self, guard: Callable[[Sequence[Node]], None]) -> None:
        self._guard = guard

    def apply(self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()) -> None:
        """Converge on exactly ``desired``. Stopped nodes stay stopped, unless re-created.

        If ``desired`` is empty, shared resources such as the network are removed too.

        :raises ConfigError: if an address is unusable.
        :raises RefusedError: for a conflict, a missing image or an unexpected plan; nothing
            changed.
        :raises StepFailedError: if a node could not be created; a second run repairs it.
        """
        self.check()
        self._terraform.recover()
        self._wait_for_terminations()
        inventory, todo = self._difference(desired, recreate)
        lines = todo.lines()
        if not lines:
            return
        if todo.adopt:
            self._adopt(inventory, todo)
            inventory, todo = self._difference(desired, recreate)
        doomed = {*todo.destroy, *todo.replace}
        nodes = [node for node in inventory.nodes() if node.spec.name in doomed]
        if nodes and self._guard is not None:
            self._guard(nodes)
        if todo.lines():
            with self._planned(inventory, desired, todo) as plan:
                self._require_as_announced(plan, inventory, todo)
                self._prepare_machines()
                self._remove_leftovers(inventory)
                self._terraform.apply(plan, timeout_s=self._apply_s)
        if not desired:
            self._remove_shared()
        self._verify(desired, todo)
        for line in lines:
            self.reporter.note(f"done: {line}")

    def image_present(self, image: Image) -> bool:
        return self._image_problem(image.name, image.digest) is None

    def publish_image(self, image: Image) -> Image:
        return image

    def route_vip(self, vip: str, address: str, *, is_rollback: bool) -> bool:  # noqa: ARG002 - only aws routes
        return False

    def label_image(self, image: Image) -> None:  # noqa: B027 - not all platforms can
        """See ``Platform.label_image``."""

    def _difference(
        self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()
    ) -> tuple[Inventory, Difference]:
        """Compute the changes, and check that they are possible."""
        subnets = self._subnets(desired)
        inventory = self._inventory()
        todo = difference(inventory, desired, subnets, recreate)
        if not desired and not todo.lines() and self._read_state().resources:
            # A run may have ended before its first node. Only a plan shows what a module removes.
            with self._planned(inventory, desired, todo) as plan:
                unused = (c.address for c in plan.changes if {*c.actions} == {"delete"})
                todo = Difference(remove=tuple(unused))
        self._require_no_conflicts(inventory, desired, todo)
        new = [spec for spec in desired if spec.name in todo.made]
        for name, digest in sorted({(spec.image, spec.image_digest) for spec in new}):
            self._require_image(name, digest)
        return inventory, todo

    def _require_image(self, name: str, digest: str) -> None:
        if problem := self._image_problem(name, digest):
            raise RefusedError(
                f"the image {name} {problem}",
                details=[f"expected: {digest}"],
                resolution="Bake the image again, then create a new plan.",
            )

    def _require_as_announced(
        self, plan: SavedPlan, inventory: Inventory, todo: Difference
    ) -> None:
        require_as_announced(plan.changes, todo, inventory.parts)

    def _replaced(self, inventory: Inventory, todo: Difference) -> Sequence[str]:
        """List the addresses to pass as ``-replace``."""
        return [inventory.machine_address(n) for n in todo.replace if n not in todo.gone]

    def _adopt(self, inventory: Inventory, todo: Difference) -> None:
        """Add existing machines to Terraform's state without changing them."""
        imports = {at: id_ for n in todo.adopt for at, id_ in inventory.unrecorded(n).items()}
        self._terraform.prepare()
        if not inventory.sees_losses:
            # Only the state records that a machine's creation failed. Remove the machine before its
            # record, or it would later pass for a good one.
            self._remove_leftovers(inventory)
        for address in (*imports, *inventory.stale_records()):
            if address in inventory.recorded:
                self._terraform.forget(address)
        shared = {at: id_ for at, id_ in self._shared().items() if at not in inventory.recorded}
        adopted = {machine.node.spec: machine.subnet for machine in inventory.machines.values()}
        with self._plan(self._inputs(adopted), imports={**imports, **shared}) as plan:
            require_import_only(plan.changes, inventory.parts)
            self._terraform.apply(plan, timeout_s=self._apply_s)

    def _planned(
        self, inventory: Inventory, desired: Sequence[NodeSpec], todo: Difference
    ) -> AbstractContextManager[SavedPlan]:
        subnets = self._subnets(desired)
        self._terraform.prepare()
        missing = inventory.missing if desired else ()
        inputs = self._inputs({spec: subnets.get(spec.address, "") for spec in desired})
        return self._plan(inputs, replace=[*self._replaced(inventory, todo), *missing])

    def _inputs(self, nodes: Mapping[NodeSpec, str]) -> dict[str, object]:
        """The module's variables for exactly these nodes; ``nodes`` maps each to its subnet."""
        return {
            "cluster": self.cluster,
            "nodes": {spec.name: self._describe(spec, nodes[spec]) for spec in nodes},
            **self._variables(),
        }

    def _describe(self, spec: NodeSpec, subnet: str) -> dict[str, object]:
        return variables_of(spec) | {"subnet_id": subnet}

    def _remove_leftovers(self, inventory: Inventory) -> None:
        for name, identity in inventory.leftovers.items():
            self.reporter.progress(f"removing {identity}, a leftover of node {name}")
            self._remove_leftover(identity)

    def _verify(self, desired: Sequence[NodeSpec], todo: Difference) -> None:
        """Wait until exactly the desired nodes exist and new ones run, or raise StepFailedError."""

        def settled() -> Pending | None:
            inventory = self._inventory()
            found = {node.spec: node.state for node in inventory.nodes()}
            names = {spec.name for spec in desired}
            wrong = [
                *(f"{name} still exists" for name in inventory.unknown if name not in names),
                *(f"{spec.name} is missing" for spec in desired if spec not in found),
                *(f"{spec.name} still exists" for spec in found if spec not in set(desired)),
                *(
                    f"{spec.name} stopped right after it started"
                    for spec, state in found.items()
                    if spec.name in todo.made and state is not NodeState.RUNNING
                ),
            ]
            return Pending("; ".join(wrong)) if wrong else None

        wait_for(
            "the platform to show the nodes as planned",
            settled,
            self.clock,
            self.reporter,
            timeout_s=self.shown_s,
            interval_s=3,
            error=StepFailedError,
        )

    def _wait_booted(
        self,
        trial: TrialNode,
        image: str,
        *,
        query: str = BOOT_QUERY,
        timeout_s: float,
        interval_s: float = 3.0,
        resolution: str,
    ) -> None:
        """Wait until systemd has started all units, even if some failed."""

        def poll() -> Pending | None:
            try:
                return explain_boot(*trial.run(query, timeout_s=QUERY_TIMEOUT_S))
            except (UnavailableError, DeadlineError) as error:
                return Pending(error.message, error.details)

        wait_for(
            f"the image {image} to boot",
            poll,
            self.clock,
            self.reporter,
            timeout_s=timeout_s,
            interval_s=interval_s,
            resolution=resolution,
        )
