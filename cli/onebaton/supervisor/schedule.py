"""Decides when an action that the rules ask for is due."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from onebaton.supervisor.actions import Action, Wait

#: A longer pause between two observations means that the supervisor or its machine stood still.
STANDSTILL_S = 2.0
#: No action is repeated sooner: the next observation may not show its effect yet.
REPEAT_S = 2.0
#: The pauses before the repetitions of an action that backs off. The last one stays.
BACK_OFF_S = (5.0, 5.0, 10.0, 20.0, 30.0)
#: After this long without it, an action counts as new.
FORGET_S = 60.0


@dataclass
class Schedule:
    _asked_since: dict[Action, float] = field(default_factory=dict)
    #: When each action was last taken, and how often in a row; whatever the reason was.
    _taken: dict[Action, tuple[float, int]] = field(default_factory=dict)

    def choose(self, asked: Sequence[Action], now: float) -> list[Action]:
        """The actions that are due; they count as taken."""
        before = self._asked_since
        self._asked_since = {action: before.get(action, now) for action in asked}
        self._taken = {key: one for key, one in self._taken.items() if now - one[0] < FORGET_S}
        due: list[Action] = []
        for action, since in self._asked_since.items():
            if isinstance(action, Wait):
                due += [] if action in before else [action]
            elif now - since >= action.after_s and (action.is_instant or self._take(action, now)):
                due.append(action)
        return due

    def restart_waits(self) -> None:
        """Call this after the supervisor has stood still: nothing was observed meanwhile."""
        self._asked_since.clear()

    def _take(self, action: Action, now: float) -> bool:
        key = replace(action, reason="", after_s=0.0)
        at, count = self._taken.get(key, (now, 0))
        pause_s = BACK_OFF_S[min(count, len(BACK_OFF_S)) - 1] if action.backs_off else REPEAT_S
        if count and now - at < pause_s:
            return False
        self._taken[key] = now, count + 1
        return True
