"""Tries a cloud's objects on the old and on the new release, and compares the results."""

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.util.plural import plural
from onebaton.core.views import EffectRow, WorkloadsView
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S
from onebaton.machines.node_files.onecfg import version_of
from onebaton.upgrade.trials.comparison import Comparison
from onebaton.upgrade.trials.effects import count_objects, list_harmless
from onebaton.upgrade.trials.model import Sample, TrialError
from onebaton.upgrade.trials.samples import list_samples
from onebaton.upgrade.trials.sandbox.sandboxes import Sandboxes
from onebaton.upgrade.trials.sandbox.settings import NEW, OLD, digest_settings
from onebaton.upgrade.trials.web.files import read_web_files

#: Of more samples than this, those that stand for the fewest objects are not tried.
MAX_SAMPLES = 5000
UNTRIED = "workload:untried"


def try_workloads(sandboxes: Sandboxes, replica: str, known: Collection[str] = ()) -> WorkloadsView:
    """Try the objects of a database on the node. A trial that breaks down is an effect too.

    :param known: the digests of an earlier result, whose objects are not tried again. If any of
        them still applies, neither are the API's methods.
    """
    sandboxes.remove()
    settings = sandboxes.read_settings()
    sandboxes.reporter.progress("grouping equal VMs, templates and other objects")
    database = sandboxes.nodes.open_database(sandboxes.node, replica)
    with database.session(timeout_s=LONG_TIMEOUT_S) as session:
        every = list_samples(session, replica)
        ((last_id,),) = session.rows("SELECT MAX(last_oid) FROM pool_control", what="reading ids")
    identify = partial(_identify, digest_settings(*settings.values()))
    known = frozenset(known)
    samples = [sample for sample in every if identify(sample) not in known]
    left_out = {*sorted(samples, key=lambda sample: -sample.count)[MAX_SAMPLES:]}
    chosen = [sample for sample in samples if sample not in left_out]
    if not chosen:
        return WorkloadsView()
    is_upgrade = version_of(settings[OLD]) != version_of(settings[NEW])
    harmless, first_id = list_harmless(version_of(settings[OLD])), int(last_id) + 1
    try:
        with sandboxes.open(settings, replica, chosen) as (old, new):
            comparison = Comparison(old, new, chosen, first_id, sandboxes.reporter, harmless)
            if is_upgrade:
                machines = (sandboxes.server, sandboxes.node)
                comparison.compare_web(*(read_web_files(sandboxes.nodes.ssh, m) for m in machines))
            comparison.try_objects()
            if samples == every:
                comparison.try_methods()
            comparison.try_old_formats()
    except (StepFailedError, DeadlineError) as error:
        return WorkloadsView(effects=(_explain_untried(error, samples),))
    except TrialError as refusal:
        failure = StepFailedError(f"a sandbox has refused a request: {refusal}")
        return WorkloadsView(effects=(_explain_untried(failure, samples),))
    view = comparison.make_view()
    return replace(
        view,
        objects=tuple(count_objects(chosen).items()),
        effects=view.effects + _explain_left_out(left_out),
        tried=tuple(map(identify, samples)),
        is_upgrade=is_upgrade,
    )


def _identify(settings: str, sample: Sample) -> str:
    return hashlib.sha256(f"{settings} {sample.pool.kind} {sample.digest}".encode()).hexdigest()[
        :12
    ]


def _explain_untried(
    error: StepFailedError | DeadlineError, samples: Sequence[Sample]
) -> EffectRow:
    count = sum(sample.count for sample in samples)
    return EffectRow(
        UNTRIED,
        f"it is unknown what the new nodes would do to {plural(count, 'object')}",
        "; ".join((error.message, *error.details)),
        error.resolution or "Run the same command again.",
        count,
        is_failure=True,
    )


def _explain_left_out(samples: Collection[Sample]) -> tuple[EffectRow, ...]:
    if not samples:
        return ()
    count = sum(sample.count for sample in samples)
    row = EffectRow(
        "workload:too-many",
        f"{plural(count, 'object')} would not be tried",
        f"the cloud has more than {MAX_SAMPLES} groups of equal objects; these are the smallest",
        "Try those that matter in a clone (docs/clones.md).",
        count,
        is_failure=False,
    )
    return (row,)
