"""What ``status`` says of the nodes' supervisors."""

from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.model.facts import SupervisorState
from onebaton.core.model.world import World

UNIT = "onebaton-supervisor"
#: Of the whole zone, this many actions are shown, up to this age.
SHOWN_ACTIONS, RECENT_S = 10, 24 * 3600.0


@dataclass(frozen=True, slots=True)
class ActionRow:
    """What a node's supervisor has done, and why."""

    at: float
    node: str
    text: str


def list_actions(world: World, now: float) -> tuple[ActionRow, ...]:
    rows = [
        ActionRow(at, member.server.name, text)
        for member in world.members
        if member.facts is not None
        for at, text in member.facts.supervisor_actions
        if now - at < RECENT_S
    ]
    return tuple(sorted(rows, key=lambda row: row.at)[-SHOWN_ACTIONS:])


def list_failing(world: World) -> Iterator[str]:
    if names := _name_nodes(world, SupervisorState.FAILING):
        yield f"the supervisor fails on {names}: read `journalctl -u {UNIT}` there"
    for member in world.members:
        if member.facts is not None and (problem := member.facts.supervisor_problem):
            yield f"the supervisor on {member.server.name} cannot do its job: {problem}"


def describe_supervisors(world: World) -> Iterator[str]:
    if names := _name_nodes(world, SupervisorState.RUNNING):
        yield f"the supervisor runs on {names}"
    if names := _name_nodes(world, SupervisorState.PAUSED):
        yield f"the supervisor is paused on {names}: `systemctl start {UNIT}` resumes it"
    if names := _name_nodes(world, SupervisorState.MISSING):
        yield f"there is no supervisor on {names}: `onebaton bake` and a rollout add it"


def _name_nodes(world: World, state: SupervisorState) -> str:
    """Adopted machines are left out: they never have one."""
    return ", ".join(
        member.server.name
        for member in world.members
        if member.node is not None and member.facts is not None and member.facts.supervisor is state
    )
