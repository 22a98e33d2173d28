"""What a step that changes the leader asks about the cloud's running operations."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from onebaton.core.errors import OnebatonError
from onebaton.core.model.world import World


class PostponedError(OnebatonError):
    """A step has changed nothing, and is to be taken again later."""


class OperationGuard:
    """Protects running operations during a leader change.

    This base class waits for nothing, which is right for a zone without users.

    :ivar may_interrupt: whether the leader changes after a short wait, even if operations run.

    :ivar postponed_for: the operations for which the leader change was last postponed.
    """

    may_interrupt = False
    postponed_for = ""

    def describe_awaited(self, world: World, successor: str) -> str:
        """The running operations that a leader of the release ``successor`` could not take over."""
        return ""

    def quiesce(self, world: World, successor: str) -> AbstractContextManager[Callable[[], bool]]:
        """Open a block in which the leader can be stopped while its drivers finish their work.

        What can be paused is paused during the block, and awaited operations get a short time to
        end. The block gets a function that checks the operations again, and returns whether it had
        to wait.

        Both this method and that function may raise PostponedError, or RefusedError if the drivers
        are no longer kept.
        """
        return nullcontext(lambda: False)

    def hold_results(self) -> bool:
        """Let no further operation end; return whether any may just have ended.

        Call it inside the block of :meth:`quiesce`.
        """
        return False

    def deliver(self, world: World) -> None:
        """Give the leader the results that former leaders' drivers have by now."""
