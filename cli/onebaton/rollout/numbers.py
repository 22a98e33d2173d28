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
        """The number of the step that begins, or is repeated; 0 if the plan did not show it."""
        for begin in (self._reached, max(0, self._reached - 1)):
            if step_id in self.ids[begin:]:
                self._reached = self.ids.index(step_id, begin) + 1
                return self._reached
        return 0

    def label(self, step_id: str) -> str:
        number = self.reach(step_id)
        return f"[{number}/{len(self.ids)}]" if number else "[+]"

    def list_left(self) -> Sequence[str]:
        return self.ids[self._reached :]

    def count_left(self) -> int:
        return len(self.list_left())
