"""What a run that has failed says about the zone: its state, the downtime, and the way back."""

from collections.abc import Iterator, Sequence

from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.world import World
from onebaton.core.views import GapRow


def describe_outcome(world: World, gaps: Sequence[GapRow]) -> str:
    return "; ".join(
        (_describe_state(world), *_describe_downtime(gaps), *_describe_way_back(world))
    )


def _describe_state(world: World) -> str:
    quorum, leader = world.quorum, world.leader
    healthy = f"{quorum.healthy} of {quorum.voters} servers healthy"
    if leader is None or not quorum.holds:
        return f"zone {world.zone.name} does not serve, with {healthy}"
    release = f"OpenNebula {leader.version}" if leader.version else "an unknown release"
    return f"zone {world.zone.name} serves with {release}, {healthy}"


def _describe_downtime(gaps: Sequence[GapRow]) -> Iterator[str]:
    for gap in gaps:
        if (gap.target, gap.kind) == ("VIP", "write") and gap.requests:
            yield f"write downtime so far {gap.longest_s:.1f} s"


def _describe_way_back(world: World) -> Iterator[str]:
    record = world.last_cutover
    if record is not None and record.state is CutoverState.SERVED:
        yield f"to return to {record.old_release}, begin with `onebaton rollback --check`"
