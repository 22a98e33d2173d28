"""Notices a leader change during the deletion of a server.

A candidate reads the zone's servers before it applies its last records. So a server that is elected
right after a deletion can still count the deleted one, and then survives one failure less than it
seems to. Nothing shows that, and only another election ends it.
"""

from dataclasses import dataclass

from onebaton.model.world import World
from onebaton.rollout.events import Event, Observed, StepBegun, StepEnded
from onebaton.rollout.progress import Deletion
from onebaton.rollout.steps.retire import Fence, Retire
from onebaton.state.store import Note


@dataclass
class DeletionWatch:
    """Keeps a note for as long as a step deletes a server. A step that fails leaves it behind."""

    note: Note[Deletion]
    _term: int = 0
    _is_own: bool = False

    def on(self, event: Event) -> None:
        match event:
            case Observed(world, False) if world.leader and world.leader.raft:
                self._term = world.leader.raft.term
            case StepBegun(Retire() | Fence() as step):
                earlier = self.note.load()
                self._is_own = earlier is None or earlier.term == self._term
                if self._is_own:
                    self.note.save(Deletion(step.server.name, self._term))
            case StepEnded(row) if self._is_own and row.outcome in ("done", "skipped"):
                self._is_own = False
                self.note.forget()


def find_miscounted(note: Note[Deletion], world: World) -> str:
    """The name of a deleted server that the leader may still count; empty if there is none."""
    deletion, raft = note.load(), world.leader and world.leader.raft
    is_doubtful = deletion and raft and raft.term != deletion.term and len(world.members) > 1
    return deletion.server if deletion and is_doubtful else ""
