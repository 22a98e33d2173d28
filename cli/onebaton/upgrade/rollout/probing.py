"""Keeps the probe on the servers that are expected to answer during a run."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from onebaton.core.model.world import Health, World
from onebaton.core.views import GapRow
from onebaton.machines.oned.probe import VIP_TARGET, Probe
from onebaton.machines.oned.service_probe import ServiceProbe
from onebaton.upgrade.rollout.events import Event, Listener, Observed, StepBegun, StepEnded
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.retire import Fence, Park, Retire, Swap
from onebaton.upgrade.rollout.steps.step import Preparing

#: A silence this long is reported even for a server that got no request, in seconds.
UNANSWERED_S = 1.0


@dataclass(slots=True)
class ServerProbe:
    """Probes the virtual IP with its services, and the servers that are expected to answer."""

    _probe: Probe
    _services: ServiceProbe
    _swapped: set[str] = field(default_factory=set)
    _lacked_vip: bool = False

    def on(self, event: Event) -> None:
        """Choose the probe's rate, and stop probing a server that a step stops on purpose."""
        if isinstance(event, StepBegun):
            # A hand-over first needs followers that keep up. It says when it is prepared.
            self._probe.expects_downtime = event.step.restarts_zone or event.step.is_urgent
        match event:
            case StepEnded():
                self._probe.expects_downtime = False
            case Preparing(is_over):
                self._probe.expects_downtime = is_over
            case Observed(world, is_in_step=False):
                self._follow(world)
            case StepBegun(Retire(server) | Fence(server) | Park(server) | HandOver(server)):
                self._probe.remove(server.name)
            case StepBegun(Swap(server)):
                self._swapped.add(server.name)
                self._probe.remove(server.name)
            case StepBegun(begun) if begun.restarts_zone:
                # All servers are stopped; only the virtual IP is probed on.
                self._probe.follow({})

    def watch_vip_only(self) -> Listener:
        """A listener in place of this one, for a run that stops or starts every server."""
        return _VipOnly(self._probe, self._services)

    def _follow(self, world: World) -> None:
        """Probe all members, even those that are down, except one that is being swapped."""
        if self._lacked_vip:
            # The time before a front-end without Raft gets the address is no downtime.
            self._probe.reset(VIP_TARGET)
        self._lacked_vip = world.is_solo_without_vip and not world.cutting
        _follow_services(self._services, world)
        healthy = {m.server.name for m in world.members if m.health is Health.HEALTHY}
        self._swapped -= healthy
        servers = (m.server for m in world.members if m.server.name not in self._swapped)
        self._probe.follow({server.name: server.endpoint for server in servers})

    def service_gaps(self) -> Sequence[GapRow]:
        return self._services.stop()

    def gaps(self) -> Sequence[GapRow]:
        # A server that the first step stopped may have got no request: that is no gap.
        rows = self._probe.stop().gaps
        return [row for row in rows if row.requests or row.longest_s >= UNANSWERED_S]


@dataclass(frozen=True, slots=True)
class _VipOnly:
    """Probes at a low rate until the next leader is prepared, because that can take minutes."""

    probe: Probe
    services: ServiceProbe

    def on(self, event: Event) -> None:
        match event:
            case StepEnded():
                self.probe.expects_downtime = False
            case Preparing(is_over):
                self.probe.expects_downtime = is_over
            case Observed(world, is_in_step=False):
                _follow_services(self.services, world)


def _follow_services(services: ServiceProbe, world: World) -> None:
    leader = world.leader
    if leader is not None and leader.facts is not None and leader.facts.holds_vip:
        services.follow(leader.facts.service_ports)
