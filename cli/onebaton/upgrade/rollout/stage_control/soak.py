"""The soak: a period after a stage in which the zone has to stay healthy."""

from dataclasses import replace

from onebaton.core.config.schema import Stage
from onebaton.core.errors import InterruptedRunError, StepFailedError, UnavailableError
from onebaton.core.model.world import Health, World
from onebaton.core.views import StageRow
from onebaton.upgrade.rollout.interim import NextAction
from onebaton.upgrade.rollout.stage_control.progress import Soak
from onebaton.upgrade.rollout.stage_control.state import WATCH_EVERY_S, StageStep
from onebaton.upgrade.rollout.stages import StagedPlan


class SoakZone(StageStep):
    def take(self, staged: StagedPlan) -> NextAction:
        # Only the stage that was begun last may need a soak. The soaks of earlier stages are over,
        # or were configured too late.
        entered = self.control.progress.entered
        last = entered[-1].stage if entered else None
        if last is not None and last in staged.over and self._soak(last, staged.world):
            return NextAction.OBSERVE_AGAIN
        return NextAction.GO

    def _soak(self, stage: Stage, world: World) -> bool:
        """Soak after a stage; ``False`` if no soak was due."""
        lasts_s = next(
            (s for name, s in self.control.settings.soak_s.items() if name == stage), None
        )
        if lasts_s is None or stage in self.control.progress.soaked:
            return False
        soak = self._begin_soak(stage, world)
        while (rest_s := soak.since + lasts_s - self.ctx.clock.now()) > 0:
            self._require_healthy(soak, world)
            if self.runner.stop.is_set():
                raise InterruptedRunError(
                    f"stopped during the soak after the stage {stage}, with {rest_s:.0f} s left",
                    resolution=f"To resume: {self.runner.resume_command}",
                )
            self.ctx.reporter.progress(f"soak after the stage {stage}: {rest_s:.0f} s")
            self.ctx.clock.sleep(min(rest_s, WATCH_EVERY_S))
            try:
                world = self.ctx.observe()
            except UnavailableError as error:
                raise self._unhealthy(soak, error.summary) from error
            self.ctx.guard.deliver(world)
        self._require_healthy(soak, world)
        text = f"the zone stayed healthy for the {lasts_s:g} s soak after the stage {stage}"
        self.ctx.reporter.note(text)
        progress = self.control.progress
        self.control.note.save(replace(progress, soaked=(*progress.soaked, stage), soak=None))
        self.runner.events.emit(StageRow(self.ctx.clock.now(), stage, "soaked", text))
        return True

    def _begin_soak(self, stage: Stage, world: World) -> Soak:
        progress, now = self.control.progress, self.ctx.clock.now()
        soak = progress.soak
        if soak is not None and soak.stage == stage:
            if (soak.leader, soak.term) == _leading(world) and soak.since <= now:
                return soak
            self.ctx.reporter.warn(
                f"the soak after the stage {stage} restarts: an election took place"
            )
        soak = Soak(stage, now, *_leading(world))
        self._require_healthy(soak, world)
        self.control.note.save(replace(progress, soak=soak))
        return soak

    def _require_healthy(self, soak: Soak, world: World) -> None:
        problem, (leader, term) = find_instability(world), _leading(world)
        if problem is None and (leader, term) != (soak.leader, soak.term):
            problem = (
                f"{leader} leads in term {term}, and {soak.leader} led in term {soak.term} when it "
                "began"
            )
        if problem is not None:
            raise self._unhealthy(soak, problem)

    def _unhealthy(self, soak: Soak, problem: str) -> StepFailedError:
        """Forget the soak, so that the next run restarts it, and build the error."""
        self.control.note.save(replace(self.control.progress, soak=None))
        watched_s = self.ctx.clock.now() - soak.since
        return StepFailedError(
            f"the zone was not healthy {watched_s:.0f} s after the stage {soak.stage}",
            details=[problem, "nothing more was done"],
            resolution="Check `onebaton status` and repair the zone. To restart the soak: "
            f"{self.runner.resume_command}",
        )


def find_instability(world: World) -> str | None:
    if not world.zone.enabled:
        return "the zone is disabled"
    leaders = [member.server.name for member in world.members if member.is_leader]
    if len(leaders) != 1:
        return f"{len(leaders)} servers lead" if leaders else "no server leads"
    for member in world.members:
        if member.health is not Health.HEALTHY:
            return f"{member.server.name} is {member.health.value}: {member.problem or 'no reason'}"
    holders = world.vip_holders
    if len(holders) != 1:
        return f"the virtual IP is held by {', '.join(holders) or 'no machine'}"
    if world.missing_vips:
        return f"the leader lacks the virtual IP {', '.join(world.missing_vips)}"
    return None


def _leading(world: World) -> tuple[str, int]:
    leader = world.leader
    if leader is None or leader.raft is None:
        return "", 0
    return leader.server.name, leader.raft.term
