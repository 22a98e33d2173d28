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

    def describe_awaited(self, world: World) -> str:
        """The running operations that could not be finished after a leader change, if any."""
        return ""

    def quiesce(self, world: World) -> AbstractContextManager[Callable[[], bool]]:
        """Pause what can be paused during the block, and wait briefly for such operations.

        The block gets a function that looks again, and returns whether it had to wait.
        Both raise PostponedError.
        """
        return nullcontext(lambda: False)
