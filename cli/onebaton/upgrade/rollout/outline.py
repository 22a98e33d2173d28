"""The few facts of a zone by which a report says what a run has changed."""

from collections.abc import Iterable, Mapping

from onebaton.core.model.image import short_name
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.observed import parked

#: A fact that is unknown has no key.
Outline = Mapping[str, str]


def outline_zone(world: World) -> Outline:
    members, leader = world.members, world.leader
    outline = {"version": leader.version} if leader is not None and leader.version else {}
    return outline | {
        "image": _join(short_name(m.node.spec.image) for m in members if m.node is not None),
        "servers": _join(member.host.name for member in members),
        "leader": leader.host.name if leader is not None else "none",
        "parked": _join(member.host.name for member in members if parked(member)),
        "kept for a rollback": _join(server.name for server in world.kept_servers),
    }


def list_differences(before: Outline, after: Outline) -> list[str]:
    changed = (key for key, value in after.items() if before.get(key, value) != value)
    return [f"{key}: {before[key]} → {after[key]}" for key in changed]


def _join(names: Iterable[str]) -> str:
    return ", ".join(sorted({*names})) or "none"
