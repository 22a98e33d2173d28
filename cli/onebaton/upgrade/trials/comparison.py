"""The order of the trials in two running sandboxes, and what they have found."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.ports import Reporter
from onebaton.core.series.model import Harmless
from onebaton.core.util.lists import grouped
from onebaton.core.views import EffectRow, WorkloadsView
from onebaton.upgrade.trials import clients, placement
from onebaton.upgrade.trials.actions import (
    ACTIONS,
    IDS_PER_TRIAL,
    INSTANTIATE_VM,
    Action,
    Outcome,
    try_action,
)
from onebaton.upgrade.trials.effects import Effects
from onebaton.upgrade.trials.machines import name_state
from onebaton.upgrade.trials.methods import MethodTrials
from onebaton.upgrade.trials.model import VM, VM_TEMPLATE, Cloud, Sample
from onebaton.upgrade.trials.web.files import WebFiles
from onebaton.upgrade.trials.web.findings import Accounts, compare_web


@dataclass
class Comparison:
    """Both releases take the same steps in the same order, so they give out the same addresses.

    :param first_id: no object of the cloud has this id, or a higher one.
    """

    old: Cloud
    new: Cloud
    samples: Sequence[Sample]
    first_id: int
    reporter: Reporter
    harmless: Sequence[Harmless]
    _trials: int = 0
    _effects: Effects = field(init=False)
    _failed: set[Sample] = field(default_factory=set)
    _rows: list[EffectRow] = field(default_factory=list)
    _not_covered: list[str] = field(default_factory=list)
    _clients: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._effects = Effects(self.harmless)

    def compare_web(self, old_files: WebFiles, new_files: WebFiles) -> None:
        self.reporter.progress("comparing what users get in the web interface")
        old, new = Accounts.read(self.old), Accounts.read(self.new)
        self._rows += compare_web(old, new, old_files, new_files)

    def try_objects(self) -> None:
        """The scheduler is tried before any VM boots, while the hosts have production's load."""
        demands = {}
        for sample in self._select(INSTANTIATE_VM):
            outcome = self._try(INSTANTIATE_VM, sample)
            if sample not in self._failed:
                demands[sample] = placement.describe_demands(outcome.results[0])
        self._try_scheduler(demands)
        for action in ACTIONS:
            for sample in self._select(action):
                self._try(action, sample)

    def _try_scheduler(self, of_templates: Mapping[Sample, str]) -> None:
        problems = {self.old.scheduler_problem, self.new.scheduler_problem}
        if problems != {None}:
            self._not_covered += filter(None, problems)
            return
        demands = dict(of_templates)
        for sample in (one for one in self.samples if one.pool == VM):
            if name_state(vm := self.old.read("vm", sample.id)) in ("PENDING", "HOLD"):
                demands[sample] = placement.describe_demands(vm)
        groups = grouped(((sample.pool, text), sample) for sample, text in demands.items())
        merged = sorted(map(placement.merge_samples, groups.values()), key=lambda one: -one.count)
        usual = next((sample for sample in merged if sample.pool == VM_TEMPLATE), None)
        with contextlib.ExitStack() as stack:
            for cloud in (self.old, self.new):
                placement.hold_pending(cloud)
                stack.enter_context(cloud.scheduling())
            for sample in merged:
                self._try(placement.PLACE_SERIES if sample == usual else placement.PLACE, sample)

    def try_methods(self) -> None:
        trials = MethodTrials(self.old, self.new, self._sound, self.reporter, self.harmless)
        trials.run(self._next_id)
        self._trials += trials.count
        self._rows += trials.effects
        self._clients += clients.describe_removed(trials.removed)
        self._not_covered += trials.not_covered

    def try_old_formats(self) -> None:
        """Send the service templates in their old format. That damages them, so it comes last."""
        self._clients += clients.describe_old_formats(self.old, self.new, self._sound)

    def make_view(self) -> WorkloadsView:
        return WorkloadsView(
            trials=self._trials,
            effects=(*self._effects.list_rows(), *self._rows),
            not_covered=(*self._effects.list_not_covered(), *self._not_covered),
            clients=tuple(self._clients),
        )

    @property
    def _sound(self) -> list[Sample]:
        return [sample for sample in self.samples if sample not in self._failed]

    @property
    def _next_id(self) -> int:
        return self.first_id + self._trials * IDS_PER_TRIAL

    def _select(self, action: Action) -> list[Sample]:
        return [sample for sample in self.samples if sample.pool in action.pools]

    def _try(self, action: Action, sample: Sample) -> Outcome:
        """Returns the outcome on the old release."""
        self.reporter.progress(
            f"trial {self._trials + 1} on both releases, for {len(self.samples)} groups: "
            f"{action.name} {sample.pool.noun} {sample.id}"
        )
        with in_background(partial(try_action, self.old, action, sample, self._next_id)) as before:
            after = try_action(self.new, action, sample, self._next_id)
        self._trials += 1
        self._effects.add(action, sample, before.result(), after)
        if before.result().error or after.error:
            self._failed.add(sample)
        return before.result()
