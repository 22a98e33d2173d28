"""The interface between the recovery and the cloud."""

from collections.abc import Sequence
from typing import Protocol

from onebaton.core.model.world import Member, World
from onebaton.upgrade.operations.actions import Action
from onebaton.upgrade.operations.model import (
    Inspection,
    Operation,
    Place,
    ServiceOperation,
    VmOperation,
)


class Operations(Protocol):
    """The operations of a cloud, through its leader."""

    def list_running(self, leader: Member) -> Sequence[Operation]:
        """The VMs and images in a transient state, quickly, and without their origin."""

    def survey(self, leader: Member) -> Sequence[Operation]:
        """List all operations with their origins, including services and backup jobs."""

    def read_vm(self, leader: Member, vm: int) -> VmOperation:
        """A VM in any state."""

    def read(self, leader: Member, kind: str, number: int) -> Operation | None:
        """A VM, or an image that is in an operation."""

    def has_changed(self, leader: Member, service: ServiceOperation) -> bool:
        """Whether OneFlow has saved the service since it was read."""

    def inspect(self, world: World, operation: Operation, place: Place) -> Inspection:
        """Look at a machine. Raises an error if it cannot tell, and never guesses."""

    def perform(self, leader: Member, operation: Operation, action: Action) -> None: ...

    def pause(self, leader: Member, *, limit_s: float) -> None:
        """Pause the scheduler for ``limit_s`` at most."""

    def resume(self, leader: Member) -> None: ...
