"""Notices a leader change during the deletion of a server.

A candidate reads the zone's servers before it applies its last records. So a server that is elected
right after a deletion can still count the deleted one, and then survives one failure less than it
seems to. Nothing shows that, and only another election ends it.
"""

from dataclasses import dataclass

from onebaton.core.model.world import World
from onebaton.core.state.store import Note
from onebaton.upgrade.rollout.events import Event, Observed, StepBegun
from onebaton.upgrade.rollout.progress import Deletion
from onebaton.upgrade.rollout.steps.retire import Fence, Retire


@dataclass
class DeletionWatch:
    """Notes each deletion before it begins, and forgets it when the same leader is seen again."""

    note: Note[Deletion]
    _term: int = 0

    def on(self, event: Event) -> None:
        match event:
            case Observed(world, False) if world.leader and world.leader.raft:
                self._term = world.leader.raft.term
                if (deletion := self.note.load()) and deletion.term == self._term:
                    self.note.forget()
            case StepBegun(Retire() | Fence() as step) if self.note.load() is None:
                self.note.save(Deletion(step.server.name, self._term))


def find_miscounted(note: Note[Deletion], world: World) -> str:
    """The name of a deleted server that the leader may still count; empty if there is none."""
    deletion, raft = note.load(), world.leader and world.leader.raft
    is_doubtful = deletion and raft and raft.term != deletion.term and len(world.members) > 1
    return deletion.server if deletion and is_doubtful else ""
