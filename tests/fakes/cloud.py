"""The port ``Cloud`` in memory."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from onebaton.cloud.baseline import Baseline
from onebaton.cloud.guard import Findings
from onebaton.model import SshTarget, World
from onebaton.rollout.steps.step import StepContext


@dataclass
class FakeCloud:
    """A cloud in which nothing is checked, unless a test says what is found.

    :ivar before: what a comparison of new nodes finds.
    :ivar after: what a verification finds.
    :ivar compared: names of the nodes of each comparison.
    :ivar verified: the baseline of each verification, and whether it was strict.
    :ivar meanwhile: is given the world of each call.
    """

    baseline: Baseline = field(default_factory=Baseline)
    before: Findings = field(default_factory=Findings)
    after: Findings = field(default_factory=Findings)
    compared: list[tuple[str, ...]] = field(default_factory=list)
    verified: list[tuple[Baseline, bool]] = field(default_factory=list)
    meanwhile: Callable[[World], None] = lambda _world: None

    def compare(
        self, _site: StepContext, world: World, nodes: Sequence[SshTarget]
    ) -> tuple[Baseline, Findings]:
        self.compared.append(tuple(node.name for node in nodes))
        self.meanwhile(world)
        return self.baseline, self.before

    def verify(
        self, _site: StepContext, world: World, baseline: Baseline, *, strict: bool
    ) -> Findings:
        self.verified.append((baseline, strict))
        self.meanwhile(world)
        return self.after
