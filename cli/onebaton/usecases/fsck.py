"""``fsck``: checks the database of a zone that serves, and repairs its counters."""

from collections.abc import Iterator, Sequence

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.plural import plural
from onebaton.machines.node.migration.repair import by_subject, subject_of
from onebaton.usecases.shared.change.change import begin_change
from onebaton.usecases.shared.observation import observe

#: How many findings a rollout's report names.
NAMED = 5


def check_database(context: Context, *, repair: bool) -> tuple[list[str], bool]:
    """The lines to show, and whether findings are left."""
    host = _choose_node(context)
    if not repair:
        left = context.repairer.check(host)
        return [*_describe(context, left)] or ["fsck finds no error"], bool(left)
    with begin_change(context, "fsck --repair") as change:
        with change.acting("repair the findings of onedb fsck"):
            result = context.repairer.repair(host)
        lines = [*(f"repaired: {line}" for line in result.done), *_describe(context, result.left)]
        repaired = f"repaired {plural(len(result.done), 'finding')} of onedb fsck"
        change.report(f"zone {context.config.zone.name}: {repaired}", notes=lines)
    return lines or ["fsck finds no error"], bool(result.left)


def repair_after_migration(context: Context, caused: Sequence[str]) -> tuple[str, ...]:
    """Repair the objects of a rehearsal's findings; returns notes. The zone serves in any case."""
    rows, command = by_subject(caused).keys(), f"{context.options.command_line('fsck')} --repair"
    try:
        result = context.repairer.repair(_choose_node(context), rows)
    except OnebatonError as error:
        return (f"what the migration left for fsck is not repaired ({error.message}): {command}",)
    left = [line for line in result.left if line in caused or subject_of(line) in rows]
    notes = [f"repaired {plural(len(result.done), 'finding')} of onedb fsck"] if result.done else []
    if left:
        more = f" and {len(left) - NAMED} more" if len(left) > NAMED else ""
        notes.append(f"onedb fsck still finds: {'; '.join(left[:NAMED])}{more}. Run: {command}")
    return tuple(notes)


def _describe(context: Context, findings: Sequence[str]) -> Iterator[str]:
    yield from findings
    if count := sum(subject_of(line) is not None for line in findings):
        yield f"to repair {count} of these: {context.options.command_line('fsck')} --repair"
    if others := len(findings) - count:
        yield f"{others} of these cannot be repaired while the zone serves (docs/rollout.md)"


def _choose_node(context: Context) -> SshTarget:
    members = observe(context).leader_first
    hosts = [member.host for member in members if member.node and member.facts is not None]
    if not hosts:
        raise RefusedError(
            "no server of the zone runs on a node that onebaton created",
            resolution="Run `onedb fsck --dry` on a front-end; `onebaton rehearse` runs it too.",
        )
    return hosts[-1]
