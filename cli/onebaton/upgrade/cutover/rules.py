"""Plan a cut-over: gates that have to be open before it, and rules that choose its steps.

A cut-over changes the database schema, so that old and new servers cannot share a zone, or replaces
a single server, which has no majority to hand over to. The new nodes are created, seeded and, for
the held stand-by, premigrated while the old generation serves. One step, ``CutOver``, stops the
old generation and lets one new node lead a zone of its own. The other new nodes join it by the
rules of a roll.

**Invariants**, in every world that a plan passes through and after a crash at any point:

1. At most one generation leads. A held stand-by is outside of the zone and can win no election.
2. The old servers are *seen* stopped and masked before the new node is given its real server list.
3. Nothing of the old generation is destroyed, retired or changed before the cut-over is
   final; until then it can be restored.
4. The new node leads only with every record that the old zone acknowledged. A copy that lacks any
   never joins: its node is reseeded from the new zone.
5. While a cut-over is in progress nothing else is done, whatever the members' health: the step
   itself finishes the cut-over or rolls it back.
6. The database schema decides, and a rehearsal of this image with it; version numbers never do.
"""

from collections.abc import Collection, Iterator

from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.facts import PremigrationStage, describe_bound
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import NodeSpec
from onebaton.core.series.catalogue import oldest_series
from onebaton.core.series.versions import version_key
from onebaton.core.views import RehearsalView
from onebaton.upgrade.cutover.limits import METHODS, allowed_outage_s
from onebaton.upgrade.cutover.prepare import COMPLETE_STAGES, Hold, Prepare
from onebaton.upgrade.cutover.single import AssignVip, KeepHypervisor
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.rollout.federation_gates import refuse_shared_changes
from onebaton.upgrade.rollout.gates import (
    FINALIZE_OR_UNDO,
    Gate,
    large_enough,
    not_older,
    same_schema,
    schema_unknown,
    steering,
)
from onebaton.upgrade.rollout.observed import stage_of
from onebaton.upgrade.rollout.plan import (
    Choice,
    Rule,
    destroy_blocking,
    provision,
    seed,
    source_name,
)
from onebaton.upgrade.rollout.seeds import estimate_seed_s, find_log_window, is_seeded
from onebaton.upgrade.rollout.situation import Situation

_UNITS = ((86400.0, "days"), (3600.0, "hours"), (60.0, "minutes"))


def duration(seconds: float) -> str:
    """A duration in the largest unit of which it has at least two: ``36 hours``, ``90 seconds``."""
    size, unit = next((u for u in _UNITS if seconds >= 2 * u[0]), (1.0, "seconds"))
    return f"{seconds / size:.0f} {unit}"


def one_schema(situation: Situation) -> Iterator[Finding]:
    for member in situation.world.members:
        if member.facts is None or not situation.counts(member):
            continue
        if member.facts.schema is None:
            yield schema_unknown(member)
        elif member.facts.schema != situation.schema:
            yield Finding(
                "schemas-differ",
                f"the database schema of {member.server.name} differs from the leader's",
                f"{member.facts.schema}, and the zone's is {situation.schema}",
                "One of them was misread: run `onedb version -v` on both.",
            )


def catalogue_consistent(situation: Situation) -> Iterator[Finding]:
    """Check that no server of the target image is in the zone: it could not run on its schema."""
    if situation.new:
        yield Finding(
            "catalogue-wrong",
            "servers of the target image run in the zone, on another schema than it requires",
            f"{', '.join(m.server.name for m in situation.new)}: {situation.schema}, and the "
            f"catalogue says {situation.desired.image.schema}",
            "The image's catalogue entry is wrong: bake it again (`onebaton bake --force`).",
        )


def not_newer(situation: Situation) -> Iterator[Finding]:
    """Check that the image's schema is not older than the zone's: migrators cannot go back."""
    schema, required = situation.schema, situation.desired.image.schema
    if schema is None or any(not_older(situation)):
        return
    if version_key(schema.local) > version_key(required.local):
        yield Finding(
            "database-newer",
            "the zone's database is newer than the target image",
            f"its schema is {schema}, the image requires {required}",
            "OpenNebula cannot downgrade: bake a release of this schema or later.",
        )


def not_too_old(situation: Situation) -> Iterator[Finding]:
    for member in situation.old:
        if member.version and version_key(member.version) < version_key(oldest_series()):
            yield too_old(member.server.name, member.version)


def too_old(name: str, version: str) -> Finding:
    return Finding(
        "release-too-old",
        f"{name} runs OpenNebula {version}",
        f"the public packages have no migrators for databases before {oldest_series()}",
        f"Upgrade it to {oldest_series()} or later by the vendor's procedure first.",
    )


#: The findings that another rehearsal removes.
NEEDS_REHEARSAL = ("not-rehearsed", "rehearsal-of-other-schema", "rehearsal-too-old")


def rehearsed(situation: Situation) -> Iterator[Finding]:
    if any(not_older(situation)):
        return  # no rehearsal can help
    cut, image = situation.desired.cut, situation.desired.image
    found = cut.rehearsal
    remedy = f"Rehearse it: `onebaton rehearse --version {image.version}`."
    if found is None:
        change = f"the change of the schema to {image.schema}"
        yield Finding(
            "not-rehearsed",
            f"{change if situation.changes_schema else 'the cut-over'} was never rehearsed",
            f"the zone's is {situation.schema}, and there is no rehearsal of {image.short}",
            remedy,
        )
        return
    if found.from_schema != str(situation.schema):
        yield Finding(
            "rehearsal-of-other-schema",
            "another change of the schema was rehearsed",
            f"{found.kept_as}: {found.from_schema} → {found.to_schema}, to be carried out: "
            f"{situation.schema} → {image.schema}",
            remedy,
        )
    if found.verdict != "cut-over":
        yield Finding(
            "nothing-to-migrate",
            "the image's own onedb reports nothing to migrate",
            f"{found.kept_as}: {found.verdict}; the catalogue says {image.schema}, the zone's "
            f"schema is {situation.schema}",
            "The image's catalogue entry is wrong: bake it again (`onebaton bake --force`), then "
            "rehearse again.",
        )
    if cut.rehearsal_age_s > cut.rehearsal_max_age_s:
        yield Finding(
            "rehearsal-too-old",
            "the rehearsal is too old",
            f"{found.kept_as}: {duration(cut.rehearsal_age_s)} ago, the limit is "
            f"{duration(cut.rehearsal_max_age_s)}",
            remedy,
        )


def losses_accepted(situation: Situation) -> Iterator[Finding]:
    """Check that each table that loses rows was accepted by name.

    A migrator may drop rows silently.
    """
    cut = situation.desired.cut
    if cut.rehearsal is not None:
        yield from refuse_losses(cut.rehearsal, cut.accepted.tables)


def shared_tables_kept(situation: Situation) -> Iterator[Finding]:
    if (rehearsal := situation.desired.cut.rehearsal) is not None:
        yield from refuse_shared_changes(rehearsal, situation.desired.role)


def refuse_losses(found: RehearsalView, accepted: Collection[str]) -> Iterator[Finding]:
    for table, rows in sorted(found.losses.items()):
        if table not in accepted:
            names = found.name_removed(table)
            objects = f"; OpenNebula will no longer manage {names}" if names else ""
            yield Finding(
                "rows-lost",
                f"the migration loses rows of {table}",
                f"{rows} in the rehearsal{objects}",
                "Save the rows that you need by other means; to continue without them: "
                f"--accept-loss {table}.",
                loss=table,
            )


def standby_proven(situation: Situation) -> Iterator[Finding]:
    cut = situation.desired.cut
    if cut.method == "stand-by" and cut.rehearsal is not None and not cut.rehearsal.ahead_proven:
        yield Finding(
            "standby-unproven",
            "a premigrated copy was not proven equal to a fully migrated one",
            "; ".join(cut.rehearsal.doubts) or f"not tried in {cut.rehearsal.kept_as}",
            "Use the offline migration (`--cut offline`), or let the rehearsal decide (`--cut "
            "auto`).",
        )


def downtime_within_limit(situation: Situation) -> Iterator[Finding]:
    cut, found = situation.desired.cut, situation.desired.cut.rehearsal
    outage_s = found.outage_s(situation.method) if found is not None else None
    allowed_s = allowed_outage_s(cut.max_outage_s, situation.method, cut.deadline_factor)
    if found is None or outage_s is None or outage_s <= allowed_s:
        return
    remedy = "Raise rollout.max_outage_s if that downtime is acceptable."
    if allowed_s < cut.max_outage_s:
        remedy = "Use the offline migration (`--cut offline`) if its downtime is acceptable."
    held_s = found.outage_s("stand-by")
    held_allowed_s = allowed_outage_s(cut.max_outage_s, "stand-by", cut.deadline_factor)
    if found.ahead_proven and held_s is not None and held_s <= held_allowed_s:
        remedy = f"The held stand-by takes {held_s:.1f} s: `--cut stand-by`."
    yield Finding(
        "downtime-too-long",
        "the write downtime would exceed its limit",
        f"{outage_s:.1f} s {METHODS[situation.method]}, and {allowed_s:g} s are allowed",
        remedy,
    )


def log_retention_suffices(situation: Situation) -> Iterator[Finding]:
    """Check that the zone's log keeps what is written while copies are seeded and migrated."""
    settings, found = situation.world.settings, situation.desired.cut.rehearsal
    budget = find_log_window(situation)
    if settings is None or budget is None or found is None or situation.method == "offline":
        return
    if all(is_prepared(situation, spec) for spec in situation.targets):
        return
    rate = situation.world.records_per_second
    # The offline migration's estimate is mostly the migration of the whole database.
    taken_s = estimate_seed_s(situation) + (found.outage_s("offline") or 0.0)
    if rate * estimate_seed_s(situation) < budget <= rate * taken_s:
        yield Finding(
            "log-too-short",
            "the leader may delete records that the copies still need while they are migrated",
            f"{rate:.1f} records/s for {taken_s:.0f} s are {rate * taken_s:.0f}, and "
            f"LOG_RETENTION {settings.log_retention} leaves {budget:.0f}",
            "Prepare at a time with fewer writes, raise LOG_RETENTION, or use the offline "
            "migration (`--cut offline`).",
        )


def no_kept_generation(situation: Situation) -> Iterator[Finding]:
    """Check that no old generation is kept: a second cut-over would prevent a rollback to it."""
    ours = {address for slot in situation.desired.slots.values() for address in slot}
    kept = [*(node.spec.name for node in situation.kept), *sorted(situation.kept_addresses - ours)]
    if kept:
        yield Finding(
            "generation-kept",
            "the old generation of the last cut-over is still kept",
            ", ".join(kept),
            FINALIZE_OR_UNDO,
        )


#: Not needed by a cut-over, which never mixes old and new servers and steers no election.
ROLL_GATES: tuple[Gate, ...] = (same_schema, large_enough, steering)

CUT_GATES: tuple[Gate, ...] = (
    no_kept_generation,
    one_schema,
    catalogue_consistent,
    not_newer,
    not_too_old,
    rehearsed,
    losses_accepted,
    shared_tables_kept,
    standby_proven,
    downtime_within_limit,
    log_retention_suffices,
)


def continuable(situation: Situation) -> Iterator[Finding]:
    last_cutover, image = situation.world.last_cutover, situation.desired.image
    if last_cutover is None:
        return
    if last_cutover.state is CutoverState.ROLLING_BACK:
        yield Finding(
            "rollback-unfinished",
            "the last cut-over is being rolled back",
            f"its new server {last_cutover.node} served, and has to be stopped permanently",
            "Finish that first: `onebaton rollback`.",
        )
    if last_cutover.image_digest != image.digest:
        yield Finding(
            "cutover-to-other-image",
            "a cut-over to another image is in progress",
            f"to {last_cutover.image_digest} on {last_cutover.node}, and "
            f"{image.short} ({image.digest}) is configured",
            "Resume with that image (restore image.version), or roll back: `onebaton rollback`.",
        )
    elif all(
        spec.name != last_cutover.node or situation.node_of(spec) is None
        for spec in situation.targets
    ):
        yield Finding(
            "cutover-node-gone",
            f"the target node of the interrupted cut-over is gone: {last_cutover.node}",
            "the platform has no such node of the target image",
            "Roll the cut-over back: `onebaton rollback`.",
        )


# The rules, in the order in which they apply.


def finish_cut(situation: Situation) -> Choice | None:
    last_cutover = situation.world.last_cutover
    if last_cutover is None or not situation.cutting:
        return None
    method = last_cutover.way
    others = _completed(situation, last_cutover.node)
    return (
        CutOver(last_cutover.node, method, others),
        "an earlier run began it: it is finished, or rolled back if that is impossible",
    )


def assign_vip(situation: Situation) -> Choice | None:
    solo = situation.world.solo
    if solo is None or solo.facts is None or (solo.facts.holds_vip and not solo.facts.lacks_vips):
        return None
    return AssignVip(solo.host.name), "clients can use the virtual IP before the cut"


def keep_hypervisor(situation: Situation) -> Choice | None:
    single = situation.single
    if single is None or single.facts is None or not single.facts.bound_objects:
        return None
    changed = describe_bound(single.facts.bound_objects)
    return KeepHypervisor(
        single.host.name
    ), f"it stays a hypervisor, with its VMs; this sets {changed}"


def provision_all(situation: Situation) -> Choice | None:
    """Create all new nodes before the cut, so that the new zone soon has more than one server."""
    return provision(
        situation, situation.targets, f"runs {situation.desired.image.version}, outside of the zone"
    )


def seed_all(situation: Situation) -> Choice | None:
    """Seed all new nodes for the stand-by, or only the first for the offline migration.

    After an offline migration, the other nodes' schema would be too old.
    """
    return seed(
        situation, situation.targets if situation.method == "stand-by" else (_first(situation),)
    )


def prepare(situation: Situation) -> Choice | None:
    if situation.method == "offline":
        return None
    targets = tuple(spec.name for spec in situation.targets if not is_prepared(situation, spec))
    if not targets:
        return None
    return (
        Prepare(source_name(situation, _first(situation)), targets),
        f"migrated to schema {situation.desired.image.schema} while the zone is running, and "
        "kept in sync",
    )


def hold(situation: Situation) -> Choice | None:
    first = _first(situation)
    if situation.method == "offline" or is_held(situation, first):
        return None
    return (
        Hold(first.name, source_name(situation, first), _completed(situation, first.name)),
        "keeps its start and the migration out of the downtime",
    )


def cut(situation: Situation) -> Choice | None:
    first = _first(situation)
    others = _completed(situation, first.name) if situation.method == "stand-by" else ()
    why = (
        f"servers of schema {situation.schema} and of {situation.desired.image.schema} cannot "
        "serve one zone; the old ones are kept, stopped and masked"
    )
    if not situation.changes_schema:
        why = "a single server cannot hand over; it is kept, stopped and masked"
    return CutOver(first.name, situation.method, others), why


RUNBOOK: tuple[Rule, ...] = (
    finish_cut,
    keep_hypervisor,
    assign_vip,
    destroy_blocking,
    provision_all,
    seed_all,
    prepare,
    hold,
    cut,
)


def _first(situation: Situation) -> NodeSpec:
    held = (spec for spec in situation.targets if is_held(situation, spec))
    return next(held, situation.targets[0])


def _completed(situation: Situation, first: str) -> tuple[str, ...]:
    """Names of the other nodes whose copies are premigrated and only lack the last records."""
    return tuple(
        spec.name
        for spec in situation.targets
        if spec.name != first
        and (facts := situation.facts_of(spec)) is not None
        and facts.premigrated is not None
        and facts.premigrated.replica is not None
        and stage_of(facts) in COMPLETE_STAGES
    )


def is_prepared(situation: Situation, spec: NodeSpec) -> bool:
    """Whether the node holds a copy that was pre-migrated and follows the zone."""
    facts = situation.facts_of(spec)
    if facts is None or stage_of(facts) not in COMPLETE_STAGES:
        return False
    return facts.schema == situation.desired.image.schema and is_seeded(situation, spec)


def is_held(situation: Situation, spec: NodeSpec) -> bool:
    """Whether the next release runs on its migrated copy, unable to win an election."""
    facts = situation.facts_of(spec)
    held = facts is not None and facts.oned_active and stage_of(facts) is PremigrationStage.HELD
    return held and is_prepared(situation, spec)
