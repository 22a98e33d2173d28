"""Tries a cloud's objects on the old and on the new release, and compares the results."""

import hashlib
from collections.abc import Collection, Sequence
from functools import partial

from onebaton.concurrency.parallel import in_background
from onebaton.errors import DeadlineError, StepFailedError
from onebaton.node.config.onecfg import version_of
from onebaton.node.cutover.new_nodes import LONG_TIMEOUT_S
from onebaton.ports import Reporter
from onebaton.util.plural import plural
from onebaton.views import EffectRow, WorkloadsView
from onebaton.workloads.actions import ACTIONS, IDS_PER_TRIAL, try_action
from onebaton.workloads.effects import Effects, count_objects
from onebaton.workloads.model import Cloud, Sample
from onebaton.workloads.samples import list_samples
from onebaton.workloads.sandbox.sandboxes import Sandboxes
from onebaton.workloads.sandbox.settings import NEW, OLD, digest_settings

#: Of more samples than this, those that stand for the fewest objects are not tried.
MAX_SAMPLES = 5000
UNTRIED = "workload:untried"


def try_workloads(sandboxes: Sandboxes, replica: str, known: Collection[str] = ()) -> WorkloadsView:
    """Try the objects of a database on the node. A trial that breaks down is an effect too.

    :param known: the digests of an earlier result, whose objects are not tried again.
    """
    sandboxes.remove()
    settings = sandboxes.read_settings()
    sandboxes.reporter.progress("grouping equal VMs, templates and other objects")
    database = sandboxes.nodes.open_database(sandboxes.node, replica)
    with database.session(timeout_s=LONG_TIMEOUT_S) as session:
        samples = list_samples(session, replica)
        ((last_id,),) = session.rows("SELECT MAX(last_oid) FROM pool_control", what="reading ids")
    identify = partial(_identify, digest_settings(*settings.values()))
    known = frozenset(known)
    samples = [sample for sample in samples if identify(sample) not in known]
    left_out = {*sorted(samples, key=lambda sample: -sample.count)[MAX_SAMPLES:]}
    chosen = [sample for sample in samples if sample not in left_out]
    if not chosen:
        return WorkloadsView()
    try:
        with sandboxes.open(settings, replica, chosen) as (old, new):
            effects, trials = compare(old, new, chosen, int(last_id) + 1, sandboxes.reporter)
    except (StepFailedError, DeadlineError) as error:
        return WorkloadsView(effects=(_explain_untried(error, samples),))
    return WorkloadsView(
        objects=tuple(count_objects(chosen).items()),
        trials=trials,
        effects=effects.list_rows() + _explain_left_out(left_out),
        not_covered=effects.list_not_covered(),
        tried=tuple(map(identify, samples)),
        is_upgrade=version_of(settings[OLD]) != version_of(settings[NEW]),
    )


def compare(
    old: Cloud, new: Cloud, samples: Sequence[Sample], first_id: int, reporter: Reporter
) -> tuple[Effects, int]:
    """Take each action with each of its samples; returns the effects, and the number of trials.

    Both releases take the same steps in the same order, so that they give out the same addresses.
    """
    trials = [(action, one) for action in ACTIONS for one in samples if one.pool in action.pools]
    effects = Effects()
    for number, (action, sample) in enumerate(trials):
        reporter.progress(
            f"trial {number + 1} of {len(trials)} on both releases: "
            f"{action.name} {sample.pool.noun} {sample.id}"
        )
        ids = first_id + number * IDS_PER_TRIAL
        with in_background(partial(try_action, old, action, sample, ids)) as before:
            after = try_action(new, action, sample, ids)
        effects.add(action, sample, before.result(), after)
    return effects, len(trials)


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
