"""A wave as a step of the runner."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from onebaton.core.model.world import World
from onebaton.core.model.zone import Quorum
from onebaton.maintenance.hypervisors.waves import KINDS, Wave
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.upgrade.rollout.steps.step import Step, StepContext

Execute = Callable[[StepContext, World, Wave], None]


@dataclass(frozen=True, slots=True)
class WaveStep(Step):
    """Its id has the hosts' ids: a rollout may rename a host."""

    hosts: tuple[int, ...]
    wave: Wave = field(compare=False)
    execute: Execute = field(compare=False)

    @property
    def id(self) -> str:
        return f"{KINDS[self.wave.is_drivers_only]}:{','.join(map(str, self.hosts))}"

    def __str__(self) -> str:
        return str(self.wave)

    def apply(self, ctx: StepContext, world: World) -> None:
        self.execute(ctx, world, self.wave)


class WavePlan(Plan):
    def rest_of(self, previous: Plan) -> bool:
        """Waves are regrouped if a host fails or stops answering, but no host is added."""
        return hosts_in(s.id for s in self.steps) <= hosts_in(s.id for s in previous.steps[1:])


def _only_shown(_ctx: StepContext, _world: World, wave: Wave) -> None:
    raise TypeError(f"this plan is only to be shown: {wave}")


def as_transitions(
    waves: Iterable[Wave], quorum: Quorum, execute: Execute = _only_shown
) -> tuple[Transition, ...]:
    return tuple(
        Transition(WaveStep(wave.ids, wave, execute), wave.why, quorum, quorum, quorum)
        for wave in waves
    )


def is_wave(step_id: str) -> bool:
    return step_id.partition(":")[0] in KINDS


def hosts_in(step_ids: Iterable[str]) -> frozenset[int]:
    lists = (step_id.partition(":")[2] for step_id in step_ids if is_wave(step_id))
    return frozenset(int(host) for hosts in lists for host in hosts.split(","))
