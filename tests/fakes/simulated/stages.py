"""What stands at the boundaries of a rollout's stages, in memory."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from tests.fakes.store import MemoryStore

from onebaton.core.config.schema import Stage, StagesConfig
from onebaton.upgrade.rollout.notices import Notice


@dataclass
class FakeHooks:
    """Stands for the operator's programs.

    :ivar statuses: what programs end with, by their first word; 0 if not named.
    :ivar told: what they were told, in order.
    """

    statuses: dict[str, int] = field(default_factory=dict)
    told: list[Mapping[str, str]] = field(default_factory=list)

    def run(
        self, command: Sequence[str], told: Mapping[str, str], timeout_s: float, what: str
    ) -> int:
        assert timeout_s > 0, what
        self.told.append(told)
        return self.statuses.get(command[0], 0)


@dataclass
class Staging:
    """How a rollout is staged, and what outlives a run of it."""

    settings: StagesConfig = field(default_factory=StagesConfig)
    until: Stage | None = None
    store: MemoryStore | None = field(default_factory=MemoryStore)
    hooks: FakeHooks = field(default_factory=FakeHooks)
    notices: list[Notice] = field(default_factory=list)
