"""What the old servers lack besides the database: for ``rollback`` and its ``--check``."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from onebaton.checks.cloud.baseline import baselines
from onebaton.checks.cloud.checks import NAMED, list_failures, list_remedies
from onebaton.checks.cloud.guard import Generations
from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.finding import BlockedError, Finding, Verdict
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import NodeState, SshTarget
from onebaton.core.model.world import World
from onebaton.core.util.lists import grouped
from onebaton.upgrade.rollback.sides import find_sides, has_new_leader, may_have_served


def check_cloud(context: Context, world: World, record: CutoverRecord) -> Sequence[Finding]:
    """One finding for each item and old server. A new node that is broken blocks nothing."""
    sides, what = find_sides(world, record), "datastores, hooks and logins were not checked"
    if not may_have_served(world, record):
        return ()
    if context.config.clone is not None:
        return (_unknown("cloud", what, "a clone does not reach the cloud"),)
    baseline, reason = baselines(context.store).load(), "no new database can be read"
    passed = baseline.passed if baseline and record.leads_to(baseline.digest) else ()
    leader = world.leader if has_new_leader(world, record) else None
    for new in sides.new:
        context.reporter.progress(
            f"comparing the old servers' datastores, hooks and logins with those of {new.name}"
        )
        endpoint = leader.server.endpoint if leader else None
        generations = Generations(new, sides.old, record.addresses, frozenset(passed), endpoint)
        try:
            found = context.cloud.check_old_servers(generations, context.clock)
        except OnebatonError as error:
            reason = error.message
        else:
            return (*found.failures, *found.tolerated)
    return (_unknown("cloud", what, reason),)


def require_cloud(context: Context, world: World, record: CutoverRecord) -> Sequence[Finding]:
    """Returns the findings that do not block."""
    found = check_cloud(context, world, record)
    if failures := [one for one in found if one.blocks]:
        items = [*dict.fromkeys(one.id for one in failures)][:NAMED]
        raise BlockedError(
            "the cloud would not work on the old servers; no server was stopped",
            findings=failures,
            details=[*list_failures(failures)],
            resolution=f"{list_remedies(failures)} Then run the same command again. To roll back "
            f"without these items, pass: {offer_losses(items)}",
        )
    return found


def find_edits(context: Context, world: World, record: CutoverRecord) -> Sequence[Finding]:
    """A node's files can be read without its database."""
    if context.config.clone is not None or not may_have_served(world, record):
        return ()
    context.reporter.progress("looking for files that were edited since the cut")
    new, old = _list_new_nodes(world, record), find_sides(world, record).old
    inherited = read_inherited(context, world, record)
    return context.inspector.find_edits(new, old, record.served_at or record.began_at, inherited)


def read_inherited(context: Context, world: World, record: CutoverRecord) -> str:
    """What onebaton wrote into the new nodes' configuration before the cut."""
    if record.inherited or context.config.clone is not None:
        return record.inherited
    since = record.served_at or record.began_at
    return context.inspector.read_inherited(_list_new_nodes(world, record), since)


def _list_new_nodes(world: World, record: CutoverRecord) -> list[SshTarget]:
    nodes = (node for node in world.nodes if node.spec.address not in record.addresses)
    return [node.host for node in nodes if node.state is not NodeState.VANISHED]


def find_references(context: Context, world: World, record: CutoverRecord) -> Iterator[Finding]:
    """What names a new node by its own address or name."""
    new = find_sides(world, record).new
    if context.config.clone is not None or not new or not may_have_served(world, record):
        return
    context.reporter.progress("searching for the new nodes' addresses")
    try:
        references = context.inspector.find_references(new)
    except OnebatonError as error:
        yield _unknown("references", "uses of the new nodes' addresses are unknown", error.message)
        return
    for one in references:
        if one.remedy and one.target.partition(":")[0] not in ("localhost", "127.0.0.1"):
            what, evidence = f"{one.what} names {one.target}", "that is a new node"
            yield Finding("reference", what, evidence, one.remedy, Verdict.WARNING)


def merge_servers(found: Sequence[Finding]) -> Iterator[Finding]:
    """One of the cloud's findings for each item and verdict; it names the other servers."""
    for first, *others in grouped(((one.id, one.verdict), one) for one in found).values():
        also = ", ".join(other.subjects[0] for other in others)
        yield replace(first, evidence=f"{first.evidence} (also on {also})") if also else first


def _unknown(kind: str, what: str, reason: str) -> Finding:
    return Finding(kind, what, reason, "Run `onebaton verify` afterwards.", Verdict.UNKNOWN)
