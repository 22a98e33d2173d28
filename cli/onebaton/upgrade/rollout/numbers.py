"""The numbers of a plan's steps, which hold in all parts and runs of a rollout."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self


@dataclass(slots=True)
class StepNumbers:
    """``ids`` are those of all steps in order; one may occur twice."""

    ids: tuple[str, ...]
    _reached: int = 0

    @classmethod
    def resume(cls, earlier: Sequence[str], left: Sequence[str]) -> Self:
        """Keep the ``earlier`` numbers if they include all steps that are ``left``."""
        places = reversed([*enumerate(earlier)])
        found = [next((n for n, one in places if one == step), -1) for step in reversed(left)]
        if -1 in found:
            return cls(tuple(left))
        return cls(tuple(earlier), found[-1] if found else 0)

    def reach(self, step_id: str) -> int:
        """Return the number of the step that begins. A repeated step keeps its number.

        The numbers have no gaps: planned steps that were skipped lose their numbers, and a step
        that was not planned gets the next one.
        """
        done, left = self.ids[: self._reached], self.ids[self._reached :]
        if step_id in left:
            left = left[left.index(step_id) + 1 :]
        elif done and done[-1] == step_id:
            return self._reached
        self.ids = (*done, step_id, *left)
        self._reached += 1
        return self._reached

    def label(self, step_id: str) -> str:
        return f"[{self.reach(step_id)}/{len(self.ids)}]"

    def list_left(self) -> Sequence[str]:
        return self.ids[self._reached :]
