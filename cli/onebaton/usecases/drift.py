"""``drift``: where the zone differs from its configuration."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from onebaton.checks.health import drift
from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.world import World
from onebaton.core.util.lists import grouped, name_some
from onebaton.machines.node.inspection.facts import Configurations
from onebaton.machines.node_files.overlay.fetch import ServerFiles
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.maintenance.hypervisors.record import Records
from onebaton.usecases.shared.observation import observe, survey_cloud
from onebaton.usecases.shared.planning.check_inputs import find_undecided
from onebaton.usecases.shared.target.outdated import find_unbaked
from onebaton.usecases.shared.target.overlay import add_edits, has_overlay, read_servers
from onebaton.usecases.shared.target.own_secrets import make_scanner
from onebaton.usecases.shared.target.renewal import plan_renewal
from onebaton.usecases.shared.target.target import Target

#: Deadline of a call to an address where no server should answer, in seconds.
STRANGER_S = 2.0
NAMED = 10
_ROLL_OUT = "`onebaton plan` shows the steps, `onebaton rollout` runs them."


def find_drift(context: Context) -> drift.DriftView:
    context.platform.check()
    config, target, why_unbaked = context.config, Target(context), ""
    try:
        desired = target.desired
    except RefusedError as error:
        desired, why_unbaked = target.desired_or_unbaked, error.message
    world, zone, channel = observe(context), config.zone, config.image.channel
    context.reporter.progress("reading the configuration files of the nodes")
    inputs = drift.collect_drift_inputs(
        drift.DriftInputs(
            desired, world, zone.vips[0], zone.monitored_at, why_unbaked, channel, target.revoked
        ),
        context.platform,
        Configurations(context.ssh, config),
        context.open_api(STRANGER_S, connect_timeout_s=STRANGER_S / 2),
    )
    undecided = find_undecided(context, desired, world)
    servers = read_servers(context, world) if has_overlay(context) else []
    scanner = make_scanner(context, world)
    outdated = () if why_unbaked else _list_outdated(context, target, world, scanner)
    inputs = replace(
        inputs,
        repository=(*outdated, *_list_edits(servers), *_list_unrenewed(context, world)),
        compared=frozenset(server.name for server in servers if server.applied.overlay),
        undecided=undecided,
        is_locked=target.lock.path.exists(),
        has_inventory=config.inventory is not None,
        survey=survey_cloud(context, world, log_in=True),
        in_maintenance={r.name: r.error for r in Records(context.store).hosts.values()},
    )
    view = drift.drift_view(inputs, context.clock.now(), context.notes.read_pending())
    return replace(view, notes=(*view.notes, *_list_unfetched(context, servers, scanner)))


def _list_outdated(
    context: Context, target: Target, world: World, scanner: SecretScanner
) -> Iterator[drift.Deviation]:
    describe = partial(target.compare(world).describe, scanner=scanner)
    names = grouped((line, m.host.name) for m in world.members for line in describe([m.node]))
    files = grouped(((line[2:].partition(": ")[0], *at), line) for line, at in names.items())
    for (subject, *nodes), lines in files.items():
        wanted, present = (
            name_some([line.partition(": ")[2] for line in lines if line[0] == sign], NAMED)
            for sign in "+-"
        )
        yield ", ".join(nodes), f"{subject}: {wanted or 'removed'}", present or "missing", _ROLL_OUT
    if context.config.image.channel is None and (found := find_unbaked(context, target)):
        yield target.image.short, "the repository's files", found.evidence, found.remedy


def _list_edits(servers: Sequence[ServerFiles]) -> Iterator[drift.Deviation]:
    remedy = "Revert the edit, or run `onebaton inventory --fetch` and commit the result."
    for server in servers:
        for name, keys in server.list_edits():
            expected = f"{name_some(keys, NAMED)} as in the repository"
            yield f"{server.name}:/{name}", expected, "edited by hand", remedy


def _list_unrenewed(context: Context, world: World) -> Iterator[drift.Deviation]:
    try:
        for step in plan_renewal(context, world).steps:
            yield "secrets", "the newest on all nodes", f"due: {step}", _ROLL_OUT
    except OnebatonError as error:
        yield "secrets", "the newest on all nodes", error.message, error.resolution or ""


def _list_unfetched(
    context: Context, servers: Sequence[ServerFiles], scanner: SecretScanner
) -> Iterator[str]:
    """Inherited edits, and settings that an upgrade has migrated, are no drift."""
    before = context.definitions.wanted.overlay
    after = add_edits(context, before, servers, scanner)[0]
    if names := sorted(n for n in {*before, *after} if before.get(n) != after.get(n)):
        yield f"`onebaton inventory --fetch` would update {name_some(names, NAMED)}"
