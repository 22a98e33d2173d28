"""Machines as the platform describes them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum

from onebaton.core.model.zone import Server


@dataclass(frozen=True, slots=True, order=True)
class SshTarget:
    """A machine's display name and ssh address.

    :param identity: differs between machines at one address; the host key is stored under it.
    """

    name: str
    address: str
    identity: str = ""


def name_build(image_digest: str, revision: int) -> str:
    """A *build* is what the nodes of one generation have in common: an image, and a revision."""
    return f"{image_digest}+{revision}" if revision else image_digest


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """``revision`` distinguishes nodes of one image that have other settings or files.

    That of a rehearsal's node is negative, so no rollout takes it for one of its own.
    """

    name: str
    address: str
    image: str
    image_digest: str
    generation: str
    revision: int = 0

    @property
    def build(self) -> str:
        return name_build(self.image_digest, self.revision)


class NodeState(Enum):
    RUNNING = "running"
    STOPPED = "stopped"
    #: The platform's records list it, but there is no such machine.
    VANISHED = "vanished"


@dataclass(frozen=True, slots=True)
class Node:
    spec: NodeSpec
    state: NodeState
    #: Identifies the machine; changes with each replacement.
    instance: str = ""

    @property
    def host(self) -> SshTarget:
        return SshTarget(self.spec.name, self.spec.address, self.instance)


def node_at(address: str, nodes: Iterable[Node]) -> Node | None:
    """The node at an address; a running one if there are several."""
    there = (node for node in nodes if node.spec.address == address)
    return max(there, key=lambda node: node.state is NodeState.RUNNING, default=None)


def machine_of(server: Server, nodes: Sequence[Node]) -> SshTarget:
    """The machine of a server, under a name that no other machine has."""
    node = node_at(server.address, nodes)
    if node is not None:
        return node.host
    if any(other.spec.name == server.name for other in nodes):
        return SshTarget(server.address, server.address)
    return SshTarget(server.name, server.address)


@dataclass(frozen=True, slots=True)
class StateIdentity:
    """One version of Terraform's state: its unique ``lineage``, and how often it was written."""

    lineage: str
    serial: int

    def __str__(self) -> str:
        return f"serial {self.serial} of {self.lineage}"


@dataclass(frozen=True, slots=True)
class RecordedChange:
    """What Terraform would do to one resource.

    :param actions: ``create``, ``update``, ``delete``; ``import`` if it is only recorded.
    :param content: SHA-256 over the resource after the change, without sensitive values.
    """

    address: str
    actions: tuple[str, ...]
    content: str


@dataclass(frozen=True, slots=True)
class Preview:
    """What a platform would do.

    :param pending: one readable line for each change.
    :param changes: Terraform's saved plan, ordered by address; empty if Terraform would do
        nothing, or has to record existing machines before it can plan.
    """

    pending: tuple[str, ...]
    changes: tuple[RecordedChange, ...] = ()


class ClonePhase(StrEnum):
    #: Being created; the data on its nodes may be incomplete.
    MAKING = "making"
    #: Its copy was changed, and has to be verified before the first start.
    CHANGED = "changed"
    #: Verified, and starting.
    PROVED = "proved"
    READY = "ready"
