"""The ``module`` platform: a custom Terraform module creates the nodes.

The module follows the contract in docs/platforms.md (:data:`RULES`). The operator's inventory
command, or else Terraform's provider, reports which machines exist.
"""

import contextlib
import hashlib
import socket
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

from onebaton.core import process
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config import schema
from onebaton.core.environment import EVERYTHING, TERRAFORM_WITH_ANY_PROVIDER
from onebaton.core.errors import (
    ConfigError,
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.image import Image, Schema
from onebaton.core.model.node import Node, NodeSpec, NodeState, RecordedChange, SshTarget
from onebaton.core.ports import TrialNode
from onebaton.machines.platform.nodes import (
    Difference,
    Inventory,
    Machine,
    TerraformPlatform,
    variables_of,
)
from onebaton.machines.platform.ownership import is_node, node_of
from onebaton.machines.platform.podman.adapter import boot_container
from onebaton.machines.platform.podman.images import CHANGE_TIMEOUT_S, IMAGE_REPOSITORY, Podman
from onebaton.machines.platform.terraform import SavedPlan, StoredState
from onebaton.machines.platform.vm import disks
from onebaton.machines.platform.vm.disk_trial import Qemu, boot_disk
from onebaton.machines.platform.vm.seed_disk import FirstBoot, Link

#: The checkable rules of the contract, as in docs/platforms.md.
RULES = {
    1: "The module has the variables cluster, settings and nodes. Each node's machine has "
    "for_each = var.nodes, so that its key is the node's name.",
    2: "The output nodes has for each node what the module was given, and its instance: the "
    "machine's own identity, another one after each replacement.",
    3: "Nothing changes, restarts or replaces an existing node, unless onebaton asks for it.",
}
VARIABLES = frozenset({"cluster", "settings", "nodes"})
#: What the output ``nodes`` has to repeat of each node.
REPEATED = ("address", "image", "image_digest", "generation")
#: How long the provider's answer is cached: it takes seconds, and each step needs it.
CACHE_S = 120.0
#: Connection timeout for an address that should be free.
CONNECT_TIMEOUT_S = 1.0
TRIAL_BOOT_S = 120.0
REBAKE = "Correct `inventory.baked` or `image.scripts`, then bake the image again."
#: Placeholder for a plan that is never applied.
NO_IMAGE = "/dev/null"
#: Digest prefix of an externally built image: only its name is known, not its content.
NAMED = "name:"


def describe_external_image(name: str, *, version: str, schema: Schema, now: float) -> Image:
    """Describe an image that already exists on the platform, under a name that the module knows."""
    return Image(
        name=name,
        digest=f"{NAMED}{name}",
        version=version,
        schema=schema,
        platform=ModulePlatform.kind,
        base="made by its owner",
        recipe_digest="none",
        built_at=f"{datetime.fromtimestamp(now, UTC):%Y-%m-%dT%H:%M:%SZ}",
        packer_version="none",
    )


@dataclass(frozen=True, slots=True)
class Seen:
    instance: str
    state: NodeState


def parse_machines(text: str) -> dict[str, Seen]:
    """Parse ``NAME INSTANCE running|stopped`` lines. A bad line raises: no node may seem lost."""
    found = {}
    states = {"running": NodeState.RUNNING, "stopped": NodeState.STOPPED}
    for line in text.splitlines():
        match line.split():
            case []:
                continue
            case [name, instance, state] if state in states and name not in found:
                found[name] = Seen(instance, states[state])
            case _:
                raise UnavailableError(
                    "the inventory command printed an invalid line",
                    details=[f"it printed: {line}"],
                    resolution="Print one line per machine: node name, instance, and running or "
                    "stopped (docs/platforms.md).",
                )
    return found


def contract_error(number: int, details: Sequence[str], resolution: str) -> ConfigError:
    return ConfigError(
        f"the Terraform module breaks rule {number} of the contract: {RULES[number]}",
        details=details,
        resolution=f"{resolution} docs/platforms.md explains the contract.",
    )


def require_contract(shown: Mapping[str, Any], node: Mapping[str, object], name: str) -> None:
    """Check the plan (``terraform show -json``) for a new node against the contract.

    :param node: its entry in the variable ``nodes``.
    """
    missing = VARIABLES - shown["configuration"]["root_module"].get("variables", {}).keys()
    if missing:
        raise contract_error(
            1, [f"missing variables: {', '.join(sorted(missing))}"], "Declare these variables."
        )
    output = (shown.get("output_changes") or {}).get("nodes") or {}
    known = (output.get("after") or {}).get(name) or {}
    unknown = output.get("after_unknown") or {}
    unknown = unknown.get(name) or {} if isinstance(unknown, Mapping) else dict.fromkeys(node, True)
    wrong = [
        f"{key} is {known.get(key, 'missing')}, and the module was given {node[key]}"
        for key in REPEATED
        if known.get(key) != node[key]
    ]
    if not (known.get("instance") or unknown is True or unknown.get("instance")):
        wrong.append("instance is missing")
    if wrong:
        raise contract_error(
            2,
            [f"node {name}: {line}" for line in wrong],
            "Write the output as: { for name, node in var.nodes : name => merge(node, "
            "{ instance = MACHINE[name].id }) }.",
        )


@dataclass(kw_only=True, eq=False)
class ModulePlatform(TerraformPlatform):
    """Nodes created by a custom module. ``qemu`` boots trial images, or else ``podman``."""

    kind = "module"
    # Some providers report a machine as deleted too early.
    shown_s = 30.0
    needs = TERRAFORM_WITH_ANY_PROVIDER
    #: Nodes get their first-boot data as plain files too.
    _has_seed_archive = False

    settings: schema.ModuleConfig
    network: schema.NetworkConfig
    interface: str = "eth0"
    ssh_port: int
    podman: Podman
    qemu: Qemu | None = None

    def __post_init__(self) -> None:
        self.module = self.settings.module
        self._apply_s = self.settings.apply_s
        self._images = self.state / disks.DIRECTORY
        self._vanished: tuple[float, frozenset[str]] | None = None

    def check_contract(self) -> None:
        """Check the contract on a plan that adds one node. Creates nothing; raises ConfigError."""
        self.check()
        existing = [machine.node.spec for machine in self._inventory().machines.values()]
        taken = {spec.address for spec in existing}
        free = (str(a) for _, group in self.network.generations for a in group)
        address = next((a for a in free if a not in taken), str(self.network.subnet[-2]))
        digest = f"sha256:{hashlib.sha256().hexdigest()}"
        new = NodeSpec(f"{self.cluster}-check", address, NO_IMAGE, digest, "check")
        self._terraform.prepare()
        try:
            with self._plan(self._inputs(dict.fromkeys([*existing, new], ""))) as plan:
                require_contract(plan.shown, self._describe(new, ""), new.name)
                self._require_actions(
                    plan.changes, {new.name: "create"}, [s.name for s in existing]
                )
        except StepFailedError as error:
            if any("input variable" in line for line in error.details):
                raise contract_error(
                    1, error.details, "Declare exactly these variables."
                ) from error
            raise

    def host_key(self, machine: str) -> str:
        if not self.settings.host_key:
            return ""
        key = self._run_command("host key", [*self.settings.host_key, machine]).strip()
        if not key.startswith("ssh-"):
            raise UnavailableError(
                f"the ssh host key of {machine} is not known yet",
                resolution="Check that it runs and has booted, then run the same command again.",
            )
        return " ".join(key.split()[:2])

    def remove_image(self, image: Image) -> None:
        if not self.image_present(image):
            return
        users = [node.spec.name for node in self.nodes() if node.spec.image_digest == image.digest]
        if users:
            raise RefusedError(
                f"the image {image.name} is still in use",
                details=[f"{name} was created from it" for name in users],
                resolution="Replace these nodes, then run the same command again.",
            )
        if not image.digest.startswith(NAMED):
            self._remove_container_image(image)
            (self._images / image.name).unlink()

    @contextlib.contextmanager
    def boot_trial(self, image: Image) -> Iterator[TrialNode]:
        """Boot the disk; without QEMU, the container that it was built from."""
        self._require_image(image.name, image.digest)
        boot = self._boot_disk(self.qemu, image) if self.qemu else self._boot_container(image)
        with boot as trial:
            yield trial
        self._remove_container_image(image)

    @contextlib.contextmanager
    def _boot_disk(self, qemu: Qemu, image: Image) -> Iterator[TrialNode]:
        if not qemu.has_kvm:
            self.reporter.note("this machine has no KVM: the emulated trial takes minutes")
        with boot_disk(
            qemu,
            self._images / image.name,
            self.authorized_key,
            by_archive=self._has_seed_archive,
            clock=self.clock,
            reporter=self.reporter,
        ) as trial:
            try:
                timeout_s = TRIAL_BOOT_S * trial.deadline_factor
                self._wait_booted(trial, image.name, timeout_s=timeout_s, resolution=REBAKE)
            except DeadlineError as error:
                details = [*error.details, *trial.read_console()]
                raise DeadlineError(error.message, details=details, resolution=REBAKE) from error
            trial.require_working_machine()
            yield trial

    @contextlib.contextmanager
    def _boot_container(self, image: Image) -> Iterator[TrialNode]:
        self.reporter.warn(
            "the disk is not booted, only its files as a container: to test its kernel and its "
            "first boot, install the Debian package qemu-system-x86"
        )
        container = f"{IMAGE_REPOSITORY}:{Path(image.name).stem}"
        with boot_container(self.podman, container, cluster=self.cluster) as trial:
            self._wait_booted(
                trial, image.name, timeout_s=TRIAL_BOOT_S, interval_s=0.3, resolution=REBAKE
            )
            yield trial

    def _remove_container_image(self, image: Image) -> None:
        name = f"{IMAGE_REPOSITORY}:{Path(image.name).stem}"
        self.podman.run(["image", "rm", name], timeout_s=CHANGE_TIMEOUT_S, check=False)

    def _image_problem(self, name: str, digest: str) -> str | None:
        if digest.startswith(NAMED):
            return None if digest == f"{NAMED}{name}" else "has a different digest"
        file = self._images / name
        if not file.is_file():
            return f"is not in {self._images}"
        found = _digest(file, file.stat().st_mtime_ns)
        return None if found == digest else f"is not the selected image; its digest is {found}"

    def _variables(self) -> dict[str, object]:
        return {"settings": self.settings.model_dump(mode="json")["settings"]}

    def _first_boot(self, spec: NodeSpec) -> FirstBoot:
        network = self.network
        gateway = network.gateway_address
        link = Link(self.interface, f"{spec.address}/{network.subnet.prefixlen}", str(gateway))
        return FirstBoot(spec.name, self.authorized_key, [link], [*map(str, network.nameservers)])

    def _describe(self, spec: NodeSpec, subnet: str) -> dict[str, object]:  # noqa: ARG002 - the subnet is the configured one
        first_boot, is_named = self._first_boot(spec), spec.image_digest.startswith(NAMED)
        return {
            **variables_of(spec),
            "address": first_boot.links[0].address,
            "image": spec.image if is_named else str(self._images / spec.image),
            "place": self.network.places.get(spec.address, 0),
            "user_data": first_boot.user_data,
            "network_data": first_boot.network_data,
        }

    def _find_foreign(self, state: StoredState) -> Sequence[str]:
        """Find the nodes of other zones. Only a plan shows what else the module declares."""
        nodes = state.outputs.get("nodes")
        named = nodes if isinstance(nodes, dict) else {}
        others = {name for name in named if not is_node(name, self.cluster)}
        return [r.address for r in state.resources if node_of(r.address) in others]

    def _inventory(self) -> Inventory:
        state = self._read_state()
        resources = state.resources
        failed = {node_of(resource.address) for resource in resources if resource.tainted}
        recorded: dict[str, set[object]] = defaultdict(set)
        for resource in resources:
            recorded[node_of(resource.address)].add(resource.values.get("id"))
        outputs = state.outputs.get("nodes") or {}
        # After a failed apply, the output still lists nodes that have left the state.
        nodes = {name: self._node(name, outputs[name]) for name in outputs if name in recorded}
        seen = self._find_machines(nodes)
        machines, lost = {}, {}
        unknown = seen.keys() - recorded.keys()
        for name, node in nodes.items():
            machine = seen.get(name)
            if machine is None:
                lost[name] = replace(node, state=NodeState.VANISHED)
            elif name in failed:
                lost[name] = Node(node.spec, NodeState.STOPPED, machine.instance)
            else:
                found = Node(node.spec, machine.state, machine.instance)
                machines[name] = Machine(found, parts={})
                if machine.instance not in {node.instance, *recorded[name]}:
                    unknown.add(name)
        ours = {name for name in recorded if is_node(name, self.cluster)}
        return Inventory(
            parts=("",),
            sees_losses=True,
            machines=machines,
            lost=lost,
            recorded={r.address: r for r in resources if node_of(r.address) in ours},
            unknown=tuple(sorted(unknown)),
        )

    def _node(self, name: str, outputs: Mapping[str, str]) -> Node:
        address, image, digest, generation = (str(outputs[key]) for key in REPEATED)
        if not digest.startswith(NAMED):
            image = Path(image).name  # the directory may have moved
        spec = NodeSpec(name, address.partition("/")[0], image, digest, generation)
        return Node(spec, NodeState.RUNNING, str(outputs["instance"]))

    def _find_machines(self, nodes: Mapping[str, Node]) -> Mapping[str, Seen]:
        """Find the machines that exist; ``nodes`` are the recorded ones."""
        if self.settings.inventory:
            output = self._run_command("inventory", [*self.settings.inventory, self.cluster])
            return parse_machines(output)
        gone = self._find_vanished(nodes) if nodes else frozenset()
        return {n: Seen(node.instance, node.state) for n, node in nodes.items() if n not in gone}

    def _run_command(self, what: str, argv: Sequence[str]) -> str:
        directory, timeout_s = self.settings.module, self.settings.inventory_s
        try:
            return process.run(argv, needs=EVERYTHING, cwd=directory, timeout_s=timeout_s).stdout
        except process.ProgramError as error:
            raise UnavailableError(
                f"the platform's {what} command failed",
                details=error.details,
                resolution="Fix the command, then run the same command again.",
            ) from error

    def _find_vanished(self, nodes: Mapping[str, Node]) -> frozenset[str]:
        """Ask the provider for lost nodes. If it fails, none is lost: never duplicate a machine."""
        now = self.clock.monotonic()
        if self._vanished is None or now - self._vanished[0] > CACHE_S:
            found: frozenset[str] = frozenset()
            self._terraform.prepare()
            specs = dict.fromkeys((node.spec for node in nodes.values()), "")
            try:
                with self._terraform.plan(self._inputs(specs), read_only=True) as plan:
                    found = frozenset(map(node_of, plan.vanished()))
            except OnebatonError as error:
                self.reporter.warn(f"cannot check for lost machines: {error.summary}")
            self._vanished = (now, found)
        return self._vanished[1]

    def _require_no_conflicts(
        self, inventory: Inventory, desired: Sequence[NodeSpec], todo: Difference
    ) -> None:
        if inventory.unknown:
            raise RefusedError(
                "the zone has machines that Terraform's state does not record",
                details=[f"{name} exists" for name in inventory.unknown],
                resolution="Restore Terraform's state from a backup, or add the machines with "
                f"{self._command} import. Remove them if they are unused.",
            )
        # An inventory may be wrong, and reusing a running node's address would be fatal.
        gone = {n for n, node in inventory.lost.items() if node.state is NodeState.VANISHED}
        absent = gone | {spec.name for spec in todo.create}
        hosts = [SshTarget(s.name, s.address) for s in desired if s.name in todo.made & absent]
        occupied = [
            host for host, answers in on_all(hosts, self._has_ssh_server).items() if answers
        ]
        if occupied:
            raise RefusedError(
                "machines answer at addresses of nodes that do not exist",
                details=[f"{host.address}, for {host.name}, answers over ssh" for host in occupied],
                resolution="Identify these machines, and check platform.inventory.",
            )

    def _has_ssh_server(self, host: SshTarget) -> bool:
        with contextlib.suppress(OSError):
            place = host.address, self.ssh_port
            with socket.create_connection(place, timeout=CONNECT_TIMEOUT_S) as connection:
                return connection.recv(4) == b"SSH-"
        return False

    def _replaced(self, inventory: Inventory, todo: Difference) -> Sequence[str]:
        return [at for at in inventory.recorded if node_of(at) in todo.replace]

    def _require_as_announced(
        self, plan: SavedPlan, inventory: Inventory, todo: Difference
    ) -> None:
        self._vanished = None
        announced = dict.fromkeys(todo.made, "create")
        announced |= {name: "delete" for name in todo.destroy if name in inventory.machines}
        self._require_actions(plan.changes, announced, inventory.machines)

    def _require_actions(
        self,
        changes: Iterable[RecordedChange],
        announced: Mapping[str, str],
        existing: Iterable[str],
    ) -> None:
        """Check that a plan has each node's announced action, and touches no other node."""
        actions: dict[str, set[str]] = defaultdict(set)
        for change in changes:
            actions[node_of(change.address)] |= set(change.actions) - {"read"}
        idle = [name for name, action in announced.items() if action not in actions[name]]
        if idle:
            raise contract_error(
                1,
                [f"Terraform would {announced[name]} no resource of {name}" for name in idle],
                "Nothing was changed. Give the machine for_each = var.nodes.",
            )
        touched = [n for n in existing if n not in announced and actions[n]]
        if touched:
            raise contract_error(
                3,
                [f"Terraform would {' and '.join(sorted(actions[n]))} {n}" for n in touched],
                "Nothing was changed. Make the machine ignore other changes: lifecycle { "
                "ignore_changes = all }.",
            )


@cache
def _digest(file: Path, _changed_ns: int) -> str:
    with file.open("rb") as content:
        return f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"
