"""The comment for reviewers, in Markdown, short enough to read in a minute.

It says what changes, the effect on users, the evidence, and whether a revert undoes it. The rest is
folded. It must stay the same as long as the zone does, so it has no ages and no measurements.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from onebaton.core.errors import OnebatonError
from onebaton.core.model.finding import Verdict
from onebaton.core.model.image import short_name
from onebaton.core.templates import render_template
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.core.views import RehearsalView, WorkloadsView
from onebaton.machines.image.catalogue import PackageRow
from onebaton.maintenance.hypervisors.step import hosts_in
from onebaton.maintenance.hypervisors.waves import KINDS
from onebaton.output.review.artefact import Artefact, RollbackArtefact, essence
from onebaton.upgrade.planner import LOGIN_WARNING, describe_loss, headline

#: GitHub takes 65,536 characters in a comment; GitLab a million.
MAX_LENGTH = 60_000
#: Entries shown per list: the first limit with which the comment fits.
LIMITS = (400, 200, 100, 50, 25, 10, 5)
#: Entries of a list that are shown before the rest is folded.
UNFOLDED = 10
#: Longest text of one entry.
MAX_TEXT = 600
STRATEGIES = {
    "surge": "all new nodes are created and seeded at once; healthy voters never decrease",
    "one-by-one": "at most one extra node; takes longer, and needs less capacity",
    "swap": "each machine is re-created under its name, address and server id, with one voter "
    "fewer meanwhile",
}
_WORST_FIRST = (Verdict.BLOCKER, Verdict.UNKNOWN, Verdict.WARNING)


@dataclass(frozen=True, slots=True)
class Machines:
    """What the whole rollout does to machines, by their names.

    :param kept: stopped by a cut-over, and kept until it is final.
    :param retired: adopted machines, which onebaton never destroys.
    """

    created: tuple[str, ...] = ()
    destroyed: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    retired: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Background:
    """What a comment says beyond the plan's file, which names the image and rehearsal by digest.

    :param revert: see :func:`onebaton.output.review.undo.describe_revert`.
    :param images: the names of those that the old servers run.
    :param packages: ``None`` if an image has no list of its packages.
    :param effects: those of the plan's warnings that the trials found.
    :param checks: how many the doctor made.
    :param unsaved_lock: the name of the lock file, if planning has written it.
    """

    revert: Sequence[str]
    machines: Machines = Machines()
    images: Sequence[str] = ()
    packages: Sequence[PackageRow] | None = ()
    rehearsal: RehearsalView | None = None
    trials: WorkloadsView | None = None
    effects: Sequence[str] = ()
    checks: int = 0
    unsaved_lock: str = ""


def plan_comment(artefact: Artefact, background: Background, *, command: str) -> str:
    findings = sorted(
        artefact.findings, key=lambda f: (_WORST_FIRST.index(f.verdict), f.check, f.what)
    )
    effects = _find_effects(artefact, background)
    warnings = [warning for warning in artefact.warnings if warning not in effects]
    warnings += [f"{found.what} (doctor: {found.verdict}). {found.way_out}" for found in findings]
    return _render(
        "comments/plan.md.j2",
        artefact.zone,
        plan=artefact,
        about=background,
        title=headline(artefact.title, artefact.from_version, artefact.image.version),
        image=short_name(artefact.image.name),
        essence=essence(artefact).removeprefix("sha256:")[:12],
        about_strategy=STRATEGIES.get(artefact.strategy, "") if artefact.cut_way is None else "",
        downtime=_describe_downtime(artefact),
        effects=[*effects.values()],
        warnings=warnings,
        fragile=[n for n, s in enumerate(artefact.steps, 1) if s.during.healthy <= s.during.needed],
        hypervisors=_describe_waves(artefact),
        command=command,
    )


def rollback_comment(artefact: RollbackArtefact, *, is_begun: bool, command: str) -> str:
    title = headline(f"roll back zone {artefact.zone}", artefact.from_version, artefact.to_version)
    return _render(
        "comments/rollback.md.j2",
        artefact.zone,
        plan=artefact,
        title=title,
        is_begun=is_begun,
        command=command,
    )


def refusal_comment(zone: str, error: OnebatonError) -> str:
    return _render("comments/refused.md.j2", zone, error=error)


def _find_effects(artefact: Artefact, background: Background) -> dict[str, str]:
    """The warnings that concern users, each with its text for the comment."""
    effects, rehearsal = {}, background.rehearsal
    for loss in artefact.losses:
        text = describe_loss(loss.table, loss.rows)
        objects = rehearsal.name_removed(loss.table) if rehearsal else ""
        effects[text] = f"{text} ({objects})" if objects else text
    for_users = (LOGIN_WARNING, *background.effects)
    return effects | {warning: warning for warning in artefact.warnings if warning in for_users}


def _describe_waves(artefact: Artefact) -> str:
    parts = []
    for kind, what in zip(KINDS, ("the packages", "the drivers"), strict=True):
        if waves := [step.id for step in artefact.steps if step.kind == kind]:
            hosts = plural(len(hosts_in(waves)), "host")
            parts.append(f"{what} of {hosts} in {plural(len(waves), 'wave')}")
    return "; then ".join(parts)


def _describe_downtime(artefact: Artefact) -> str:
    known = [gap.seconds for gap in artefact.gaps if gap.seconds is not None]
    if not artefact.gaps:
        return "The API does not pause"
    if len(known) < len(artefact.gaps):
        return "The API is down once, for an unknown time"
    times = "once" if len(known) == 1 else f"{len(known)} times"
    return f"The API pauses {times}, for about {max(known):.1f} s"


def _render(template: str, zone: str, **variables: object) -> str:
    """Render a comment with as many entries as fit; pipelines find it again by its marker."""
    variables |= {"zone": zone, "marker": f"<!-- onebaton-plan zone={zone} -->"}
    variables |= {"cut": _cut, "fence": fence, "plural": plural, "name_some": name_some}
    for limit in LIMITS:
        text = render_template(template, {**variables, "limit": limit, "few": min(limit, UNFOLDED)})
        if len(text) <= MAX_LENGTH:
            break
    return re.sub(r"\n{3,}", "\n\n", text).rstrip() + "\n"


def fence(text: str) -> str:
    """A code fence with more backticks than the text has."""
    return "`" * max(3, 1 + max(map(len, re.findall(r"`+", text)), default=0))


def _cut(text: str) -> str:
    return text if len(text) <= MAX_TEXT else f"{text[:MAX_TEXT]}… ({len(text) - MAX_TEXT} more)"
