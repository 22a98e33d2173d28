"""Interim steps: work between two planned steps, which the observed world cannot call for.

No plan can know what users will be doing, whether a check passes, or when an approval comes. So the
runner gets a list of these steps, and takes them in their order before each planned step and after
the last. Each does nothing unless it is due. One that took time has the runner observe again, and
the list restarts.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from enum import Enum

from onebaton.model.world import World
from onebaton.rollout.plan import Plan


class NextAction(Enum):
    """Whether the next step may run; ``OBSERVE_AGAIN`` if the world may have changed."""

    GO = "go"
    OBSERVE_AGAIN = "observe again"
    STOP = "stop"


class InterimStep(ABC):
    @abstractmethod
    def run(self, world: World, plan: Plan) -> NextAction:
        """``plan`` has the steps that are left, and is empty after the last."""

    def finish_before_pause(self, world: World) -> None:  # noqa: B027 - most steps leave nothing
        """An interim step has stopped the run: do what must not wait for the next one."""


def take_interim_steps(steps: Sequence[InterimStep], world: World, plan: Plan) -> NextAction:
    results = (step.run(world, plan) for step in steps)
    action = next((result for result in results if result is not NextAction.GO), NextAction.GO)
    if action is NextAction.STOP:
        for step in steps:
            step.finish_before_pause(world)
    return action
