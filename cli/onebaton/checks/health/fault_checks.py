"""The doctor's checks of what is known of the target release."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from onebaton.checks.health.check import CloudInputs, cloud_check, from_gate, seen
from onebaton.checks.health.fault_search import Impact, Matches
from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.unknown_series import check_series
from onebaton.core.series.catalogue import series_of
from onebaton.core.series.faults import Fault
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural

_READ_AGAIN = "Check that the leader answers `onevnet list` and `onevm list`, then check again."


@cloud_check("series-known", because="a new series may need steps that onebaton does not take")
def series_known(case: CloudInputs) -> Iterator[Finding]:
    """Onebaton knows the series of the target release."""
    for found in from_gate(check_series(case.target)):
        yield replace(found, verdict=Verdict.WARNING) if case.is_clone else found
    yield seen(f"OpenNebula {series_of(case.target)}")


@cloud_check(
    "known-faults",
    because="such a fault harms VMs or users although the upgrade itself succeeds",
    warns_in_plan=True,
)
def known_faults(case: CloudInputs) -> Iterator[Finding]:
    """This cloud is safe from the known faults of the target release."""
    if case.faults is not None:
        yield from judge_faults(case.faults, case.target, accepted=case.accepted)
        yield seen(f"tested for {plural(len(case.faults), 'fault')} that the running release lacks")


def list_client_changes(case: CloudInputs) -> dict[str, str]:
    """A line for each fault that concerns this cloud's clients, by the id of the fault's finding.

    A fault without ``affects`` has a line for any cloud, because no cloud shows whether it matters.
    """
    lines = {}
    for impact in (one for one in case.faults or () if one.fault.for_clients):
        fault = impact.fault
        if impact.affected:
            found = _describe_affected(impact, case.target)
            lines[fault.loss] = f"{fault.effect} ({found.evidence}). {found.remedy}"
        elif not fault.affects:
            lines[fault.loss] = f"{fault.effect}. {fault.remedy}"
    return lines


def judge_faults(
    impacts: Iterable[Impact], target: str, *, accepted: Collection[str] = ()
) -> Iterator[Finding]:
    """Yield a finding for each fault that affects the cloud, or may affect it."""
    for impact in impacts:
        fault = impact.fault
        refuses = fault.refuses and not is_accepted(fault.loss, accepted)
        if impact.affected:
            found = _describe_affected(impact, target)
            yield _make_refusal(found, fault, Verdict.BLOCKER) if refuses else found
        elif impact.unknown is not None:
            what = f"it is unknown whether the fault {fault.id} of {target} affects this cloud"
            reason = impact.unknown.reason
            found = Finding(fault.loss, what, reason, _READ_AGAIN, Verdict.WARNING, (fault.loss,))
            yield _make_refusal(found, fault, Verdict.UNKNOWN) if refuses else found


def _describe_affected(impact: Impact, target: str) -> Finding:
    fault = impact.fault
    evidence = "affects " + "; ".join(map(_name_objects, impact.affected))
    if unlisted := impact.affected[0].selector.unlisted:
        values = sorted({value for matches in impact.affected for value in matches.values})
        evidence += f"; {plural(len(values), unlisted.noun)}: {name_some(values)}"
    if impact.unknown is not None:
        evidence += f"; perhaps more, because {impact.unknown.reason}"
    remedy = fault.remedy
    if fault.fixed is not None:
        remedy += f" Or upgrade to {fault.fixed} or later, which fixes the fault."
    what = f"with OpenNebula {target}, {fault.effect}"
    return Finding(fault.loss, what, f"{evidence}. Source: {fault.source}", remedy, Verdict.WARNING)


def _name_objects(matches: Matches) -> str:
    count = len(matches.ids)
    return f"{plural(count, matches.selector.pool)}: {name_some(matches.names, total=count)}"


def _make_refusal(found: Finding, fault: Fault, verdict: Verdict) -> Finding:
    remedy = f"{found.remedy} To accept the fault: `onebaton rollout --accept-loss {fault.loss}`."
    return replace(found, remedy=remedy, verdict=verdict, loss=fault.loss)
