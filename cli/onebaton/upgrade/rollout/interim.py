"""Interim steps: work between two planned steps that cannot be planned from the observed world.

No plan can know what users will be doing, whether a check passes, or when an approval comes. So the
runner gets a list of interim steps, and takes them in their order before each planned step and
after the last. An interim step does nothing unless it is due. If it took time, the runner observes
again, and starts the list from the beginning.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from enum import Enum

from onebaton.core.model.world import World
from onebaton.upgrade.rollout.plan import Plan


class NextAction(Enum):
    """Whether the next step may run; ``OBSERVE_AGAIN`` if the world may have changed."""

    GO = "go"
    OBSERVE_AGAIN = "observe again"
    STOP = "stop"


class InterimStep(ABC):
    @abstractmethod
    def run(self, world: World, plan: Plan) -> NextAction:
        """Do this step's work if it is due, and tell the runner how to continue.

        :param plan: the steps that are left; it is empty after the last step.
        """

    def finish_before_pause(self, world: World) -> None:  # noqa: B027 - most steps leave nothing
        """Do what must not wait for the next run, after an interim step has stopped this run."""


def take_interim_steps(steps: Sequence[InterimStep], world: World, plan: Plan) -> NextAction:
    """Take the steps in their order, up to the first one that does not let the run go on."""
    action = NextAction.GO
    for step in steps:
        action = step.run(world, plan)
        if action is not NextAction.GO:
            break
    if action is NextAction.STOP:
        for step in steps:
            step.finish_before_pause(world)
    return action
