"""Whether reverting a commit undoes its rollout, in Markdown for the reviewer.

The manual has the same cases: docs/rollback.md, "What a revert undoes".
"""

from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.series.versions import version_key
from onebaton.core.templates import markdown
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollout.situation import Situation


@dataclass(frozen=True, slots=True)
class Change:
    """What a revert depends on, besides the zone.

    :param is_rebake: the image changes, but neither its version nor its inputs do.
    :param has_lock: the lock file names the image, and planning has not written it.
    :param channel: ``image.channel``, if the image changes.
    """

    from_version: str | None
    is_rebake: bool = False
    has_lock: bool = False
    channel: str | None = None
    upgrades_hosts: bool = False
    renews_secrets: bool = False


def describe_revert(situation: Situation, change: Change) -> tuple[str, ...]:
    """The answer, and then what a revert leaves as it is."""
    if situation.cutting or situation.needs_cut_over:
        answer = f"{_before_finalize(situation, change)} {_after_finalize(situation, change)}"
    elif obstacle := _find_obstacle(situation, change):
        answer = f"**No.** {obstacle}"
    elif not situation.old:
        answer = "No front-end is replaced. A revert is planned and reviewed like any other change."
    else:
        answer = (
            f"**Yes.** `git revert` and an ordinary rollout undo it, and keep all writes."
            f"{_condition(change)}"
        )
    return (answer, *_list_exceptions(situation, change))


def _before_finalize(situation: Situation, change: Change) -> str:
    desired, old = situation.desired, situation.schema
    if desired.role == "master":
        return (
            "**No.** The master of a federation cannot be rolled back once a slave has a record "
            "from after the cut-over."
        )
    discarding = (
        "Until `onebaton finalize`, `onebaton rollback --discard-writes` returns to the old "
        "front-ends, **without the writes since the cut-over**."
    )
    if desired.role == "slave":
        return f"**No,** because the zone is a slave of a federation. {discarding}"
    if old is None or not Chain(old.local, desired.image.schema.local, old.local).is_complete:
        return f"**No,** because the database cannot be converted back. {discarding}"
    if change.from_version in (None, desired.image.version):
        return (
            "**Not by itself.** Until `onebaton finalize`, `onebaton rollback` returns to the old "
            "front-end with all writes; then revert the commit."
        )
    return (
        f"**Yes, until `onebaton finalize`.** A revert to {markdown(change.from_version)} returns "
        "to the old front-ends, and keeps all writes."
    )


def _after_finalize(situation: Situation, change: Change) -> str:
    if situation.changes_schema or situation.cutting:
        return "After `finalize`, only the restore of a backup goes back, without the later writes."
    if obstacle := _find_obstacle(situation, change):
        return f"After `finalize`, a revert does not undo it. {obstacle}"
    how = "another cut-over" if situation.desired.size == 1 else "an ordinary rollout"
    return f"After `finalize`, a revert is {how}, and keeps all writes.{_condition(change)}"


def _find_obstacle(situation: Situation, change: Change) -> str:
    """Why the reverted commit would not describe the present front-ends; empty if it would."""
    if any(member.node is None for member in situation.old):
        text = "The adopted machines are retired, and no rollout brings them back."
        if change.from_version in (None, situation.desired.image.version):
            return text
        return f"{text} A revert to {markdown(change.from_version)} creates new nodes."
    if change.channel is not None:
        return (
            f"The channel {markdown(change.channel)} chooses the image: also promote the present "
            "image again, with `onebaton images promote`."
        )
    if change.is_rebake and not change.has_lock:
        return (
            "No commit names the new image, so the nodes keep it after a revert. To change that, "
            "first run `onebaton images lock`, and merge the lock file by itself."
        )
    return ""


def _condition(change: Change) -> str:
    """A plan sees only this commit, and not whether the one before it had a lock file."""
    return " The previous commit must have the lock file too." if change.is_rebake else ""


def _list_exceptions(situation: Situation, change: Change) -> Iterator[str]:
    old, new = change.from_version, situation.desired.image.version
    if old is not None and version_key(old) < version_key(new):
        yield f"Going back is refused while an object uses a feature that {markdown(old)} lacks."
    if change.upgrades_hosts:
        yield "The hypervisors keep their new packages."
    if change.renews_secrets:
        yield "Renewed secrets follow their sources, and not the commit."
