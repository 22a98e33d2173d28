"""Reads what a zone's durations are estimated from, and shows a run's remaining time."""

import contextlib
from dataclasses import dataclass

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.ports import Reporter
from onebaton.core.views import RehearsalView
from onebaton.output.report import kept
from onebaton.upgrade.cutover.duration import Durations
from onebaton.upgrade.rehearsal.rehearse import newest_rehearsal
from onebaton.upgrade.rollout.events import Event, Planned
from onebaton.upgrade.rollout.numbers import StepNumbers


def read_durations(context: Context, rehearsal: RehearsalView | None = None) -> Durations:
    """An unreadable report only makes the estimate worse."""
    with contextlib.suppress(OnebatonError):
        return Durations(rehearsal, kept.step_times(context.store))
    return Durations(rehearsal)


def read_rollback_durations(context: Context, record: CutoverRecord) -> Durations:
    with contextlib.suppress(OnebatonError):
        if image := context.catalogue.by_digest(record.image_digest):
            return read_durations(context, newest_rehearsal(context.store, image))
    return read_durations(context)


@dataclass(frozen=True, slots=True)
class Forecast:
    """``numbers`` has the whole plan, if a run takes it in parts."""

    reporter: Reporter
    durations: Durations
    numbers: StepNumbers | None

    def on(self, event: Event) -> None:
        if isinstance(event, Planned):
            left = self.numbers.list_left() if self.numbers else [s.id for s in event.plan.steps]
            self.reporter.expect(self.durations.estimate(left))
