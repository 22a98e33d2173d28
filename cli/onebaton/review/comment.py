"""The comment for reviewers, in Markdown, short enough to read in a minute.

It must stay the same as long as the zone does, so it has no ages and no measurements.
"""

import re
from collections import Counter
from collections.abc import Sequence

from onebaton.errors import OnebatonError
from onebaton.hypervisors.step import hosts_in
from onebaton.hypervisors.waves import KINDS
from onebaton.model.finding import Verdict
from onebaton.review.artefact import Artefact, PlannedFinding, RollbackArtefact, essence
from onebaton.templates import render_template
from onebaton.util.plural import plural
from onebaton.views import RehearsalView

#: GitHub takes 65,536 characters in a comment; GitLab a million.
MAX_LENGTH = 60_000
#: Entries shown per list: the first limit with which the comment fits.
LIMITS = (400, 200, 100, 50, 25, 10, 5)
#: Longest text of one entry.
MAX_TEXT = 600
STRATEGIES = {
    "surge": "all new nodes are created and seeded at once; healthy voters never decrease",
    "one-by-one": "at most one extra node; takes longer, and needs less capacity",
    "swap": "each machine is re-created under its name, address and server id, with one voter "
    "fewer meanwhile",
}
_WORST_FIRST = (Verdict.BLOCKER, Verdict.UNKNOWN, Verdict.WARNING)


def plan_comment(
    artefact: Artefact, *, command: str, rollback: str, rehearsal: RehearsalView | None = None
) -> str:
    """Write a plan's comment. ``rollback`` says in Markdown whether one will be possible."""
    findings = sorted(
        artefact.findings, key=lambda f: (_WORST_FIRST.index(f.verdict), f.check, f.what)
    )
    return _render(
        "comments/plan.md.j2",
        artefact.zone,
        plan=artefact,
        essence=essence(artefact).removeprefix("sha256:")[:12],
        about_strategy=STRATEGIES.get(artefact.strategy, "") if artefact.cut_way is None else "",
        downtime=_downtime(artefact),
        findings=findings,
        doctor=_count(findings),
        command=command,
        fence=fence(command),
        rollback=rollback,
        rehearsal=rehearsal,
        hypervisors=_describe_waves(artefact),
    )


def rollback_comment(artefact: RollbackArtefact, *, command: str) -> str:
    template = "comments/rollback.md.j2"
    return _render(template, artefact.zone, plan=artefact, command=command, fence=fence(command))


def _describe_waves(artefact: Artefact) -> str:
    parts = []
    for kind, what in zip(KINDS, ("the packages", "the drivers"), strict=True):
        if waves := [step.id for step in artefact.steps if step.kind == kind]:
            hosts = plural(len(hosts_in(waves)), "host")
            parts.append(f"{what} of {hosts} in {plural(len(waves), 'wave')}")
    return "; then ".join(parts) or "none is upgraded"


def refusal_comment(zone: str, error: OnebatonError) -> str:
    return _render("comments/refused.md.j2", zone, error=error, fence=fence(error.settings))


def _render(template: str, zone: str, **variables: object) -> str:
    """Render a comment with as many entries as fit; pipelines find it again by its marker."""
    variables |= {"zone": zone, "marker": f"<!-- onebaton-plan zone={zone} -->", "cut": _cut}
    for limit in LIMITS:
        text = render_template(template, {**variables, "limit": limit})
        if len(text) <= MAX_LENGTH:
            break
    return text


def fence(text: str) -> str:
    """A code fence with more backticks than the text has."""
    return "`" * max(3, 1 + max(map(len, re.findall(r"`+", text)), default=0))


def _count(found: Sequence[PlannedFinding]) -> str:
    counts = Counter(finding.verdict for finding in found)
    return ", ".join(f"{count} {verdict}" for verdict, count in counts.items()) or "all is well"


def _downtime(artefact: Artefact) -> str:
    known = [gap.seconds for gap in artefact.gaps if gap.seconds is not None]
    if not artefact.gaps:
        return "none expected"
    if len(known) < len(artefact.gaps):
        return "unknown"
    times = "once" if len(known) == 1 else f"{len(known)} times"
    return f"{times}, about {max(known):.1f} s"


def _cut(text: str) -> str:
    return text if len(text) <= MAX_TEXT else f"{text[:MAX_TEXT]}… ({len(text) - MAX_TEXT} more)"
