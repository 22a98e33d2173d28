"""Tells the webhook when a change has started, and how it has ended."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property

from onebaton.context.context import Context
from onebaton.core.config.schema import Event
from onebaton.core.errors import InterruptedRunError, OnebatonError
from onebaton.upgrade.rollout.notices import Notice, Notify
from onebaton.upgrade.rollout.recorder import RunRecorder

#: What a command's run is called, unless that is the command's first word.
_NAMES = {
    "abort": "Abort of the rollout",
    "destroy": "Destruction",
    "finalize": "Finalization of the cut-over",
    "hypervisors": "Upgrade of the hypervisors",
    "fsck": "Repair of the database",
    "park": "Parking of the server {}",
    "password": "Change of {}'s password",
    "recover": "Recovery",
    "replace": "Replacement of the node {}",
    "unpark": "Unparking of the server {}",
}


class Announcer:
    """A run that is refused before it starts, or has nothing to do, sends nothing.

    :param recorder: is called late, because a report begins when its recorder is created.
    :ivar subject: what starts and ends, such as "Rollback of zone shop to 6.10.0".
    :ivar result: the details of a run that has finished.
    """

    def __init__(self, context: Context, command: str, recorder: Callable[[], RunRecorder]) -> None:
        self._context, self._recorder = context, recorder
        self._zone = context.config.zone.name
        word, _, node = command.partition(" ")
        self.subject = f"{_NAMES.get(word, word.capitalize()).format(node)} of zone {self._zone}"
        self.result: Sequence[str] = ()
        self._has_started = False
        self._closing = contextlib.ExitStack()

    @cached_property
    def _webhook(self) -> Notify:
        return self._closing.enter_context(self._context.open_webhook())

    def tell(self, event: Event, how: str, details: Sequence[str] = (), stage: str = "") -> None:
        """A chat shows only the text, so that is a whole sentence."""
        run, now, text = self._recorder().run, self._context.clock.now(), f"{self.subject} {how}"
        self._webhook(Notice(event, self._zone, run, now, text, stage, tuple(details)))

    def start(self, details: Sequence[str] = ()) -> None:
        if not self._has_started:
            self._has_started = True
            self.tell("begun", f"started {self._context.initiator}", details)

    @contextlib.contextmanager
    def telling_end(self) -> Iterator[None]:
        """A rollout that stops between two stages has said so itself."""
        with self._closing:
            try:
                yield
            except (InterruptedRunError, KeyboardInterrupt):
                self._end("failed", "was interrupted")
                raise
            except OnebatonError as error:
                self._end("failed", f"failed: {error.message}", error.details)
                raise
            except Exception as error:
                self._end("failed", f"failed: an internal error ({type(error).__name__})")
                raise
            if self._recorder().ending == "finished":
                self._end("finished", "finished", self.result)
            elif self._recorder().ending == "interrupted":
                self._end("failed", "was interrupted")

    def _end(self, event: Event, how: str, details: Sequence[str] = ()) -> None:
        # Interrupted operations are recovered without a runner, and so without a start.
        if self._has_started or self._recorder().steps:
            self.tell(event, how, details)
