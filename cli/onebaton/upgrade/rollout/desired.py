"""The desired state of a zone: what the planner compares the observed world with."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Literal

from onebaton.core.config.schema import Cut, Gates, OnedConfig
from onebaton.core.model.image import Image
from onebaton.core.model.losses import NO_LOSSES, AcceptedLosses
from onebaton.core.model.node import Node, NodeSpec, name_build
from onebaton.core.model.zone import Server, xmlrpc_endpoint
from onebaton.core.views import RehearsalView

Strategy = Literal["surge", "one-by-one", "swap"]


@dataclass(frozen=True, slots=True)
class CutoverOptions:
    """Options for a schema change.

    :param method: ``auto`` uses the stand-by if the rehearsal proved it, else an offline migration.
    :param max_outage_s: a cut-over with a longer estimated downtime is refused.
    :param rehearsal: the newest one of this image.
    :param rehearsal_age_s: seconds since it began.
    """

    method: Cut = "auto"
    max_outage_s: float = 900.0
    rehearsal_max_age_s: float = 7 * 86400.0
    rehearsal: RehearsalView | None = None
    rehearsal_age_s: float = 0.0
    accepted: AcceptedLosses = NO_LOSSES
    deadline_factor: float = 1.0


@dataclass(frozen=True, slots=True)
class Replacement:
    """A machine to replace; ``instance`` distinguishes it from the new one (empty if vanished)."""

    name: str
    address: str
    instance: str
    image_digest: str
    revision: int = 0


@dataclass(frozen=True)
class DesiredState:
    """A zone of ``size`` servers, all on one image.

    :param zone: name of the zone; names of its nodes begin with it.
    :param slots: addresses of each generation, ``a`` and ``b``: while one serves, the other is
        free for the next.
    :param preferred_timeout_ms: election timeout of the server that is to lead next.
    :param replacement: a machine that counts as old, whatever it runs.
    :param aborted_build: the build that an aborted swap leaves; empty otherwise. Its machines
        are swapped even if they are unhealthy.
    :param revoked: why the image must not be used any more; empty if it may.
    :param syncs_hypervisors: their drivers are updated at the end of a rollout.
    """

    zone: str
    size: int
    strategy: Strategy
    image: Image
    slots: Mapping[str, tuple[str, ...]]
    gates: Gates
    oned: OnedConfig
    preferred_timeout_ms: int
    port: int = 2633
    cut: CutoverOptions = CutoverOptions()
    replacement: Replacement | None = None
    revoked: str = ""
    aborted_build: str = ""
    syncs_hypervisors: bool = False
    has_web_interface: bool = False
    role: str = "standalone"
    revision: int = 0
    is_clone: bool = False

    @property
    def build(self) -> str:
        return name_build(self.image.digest, self.revision)

    def replaces(self, node: Node | None, address: str = "") -> bool:
        """Whether this is the machine to replace; ``address`` decides if the node is gone."""
        replacement = self.replacement
        if replacement is None or node is None:
            return replacement is not None and address == replacement.address
        return (node.spec.address, node.instance) == (replacement.address, replacement.instance)

    def names(self, server: Server) -> bool:
        """Whether a server has the name and address of a node of this cluster, at any size."""
        return any(
            (server.name, server.address) == (f"{self.zone}-{slot}{i}", address)
            for slot, addresses in self.slots.items()
            for i, address in enumerate(addresses, start=1)
        )

    def specs(self, slot: str) -> tuple[NodeSpec, ...]:
        """The desired nodes if this slot is used: ``zone-a1`` at its first address, and so on."""
        return self._specs[slot]

    @cached_property
    def _specs(self) -> dict[str, tuple[NodeSpec, ...]]:
        name, digest = self.image.name, self.image.digest
        return {
            slot: tuple(
                NodeSpec(f"{self.zone}-{slot}{i}", address, name, digest, slot, self.revision)
                for i, address in enumerate(addresses[: self.size], start=1)
            )
            for slot, addresses in self.slots.items()
        }

    def endpoint(self, address: str) -> str:
        return xmlrpc_endpoint(address, self.port)
