"""What a step that changes the leader asks about the cloud's running operations."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from onebaton.errors import OnebatonError
from onebaton.model.world import World


class PostponedError(OnebatonError):
    """A step has changed nothing, and is to be taken again later."""


class OperationGuard:
    """This one waits for nothing, as is right for a zone without users.

    :ivar may_interrupt: after a short wait, the leader changes whatever is running.
    :ivar postponed_for: the operations for which that was last postponed.
    """

    may_interrupt = False
    postponed_for = ""

    def describe_awaited(self, world: World, successor: str) -> str:
        """The running operations that a leader of the release ``successor`` could not take over."""
        return ""

    def quiesce(self, world: World, successor: str) -> AbstractContextManager[Callable[[], bool]]:
        """If the block stops the leader, its drivers finish their work.

        What can be paused is paused during the block, and awaited operations get a short time.
        The block gets a function that looks again, and returns whether it had to wait.
        Both raise PostponedError, or RefusedError if the drivers are no longer kept.
        """
        return nullcontext(lambda: False)

    def hold_results(self) -> bool:
        """In that block: let no further operation end. Returns whether any may just have ended."""
        return False

    def deliver(self, world: World) -> None:
        """Give the leader the results that former leaders' drivers have by now."""
