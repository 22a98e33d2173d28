"""Builds a clone in phases, each of which can be resumed: copy, scrub, prove, start."""

import contextlib
import secrets
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from ipaddress import IPv4Network
from pathlib import Path

from onebaton.context.context import Context
from onebaton.core.config.schema import ClonesConfig
from onebaton.core.config.types import Name, duration_s, find_problem
from onebaton.core.config.yaml_file import written
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError, UsageError
from onebaton.core.model.node import ClonePhase, SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.unknown_series import describe_unknown_series
from onebaton.core.model.world import World
from onebaton.core.series.catalogue import is_older_series, series_of
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.machines.node.seeding.seed_pipes import Dump, DumpFile
from onebaton.machines.platform.factory import KNOWN_HOSTS
from onebaton.maintenance.backup.restore import StoredDatabase
from onebaton.maintenance.clone import clone as clones
from onebaton.maintenance.clone import scrub
from onebaton.maintenance.clone.clone import Clone, CloneBuilder
from onebaton.maintenance.clone.isolation import CloneNodes
from onebaton.output.report.status import CloneView, clone_row
from onebaton.upgrade.rollout.observed import choose_source
from onebaton.upgrade.rollout.steps.step import Stopwatch
from onebaton.usecases.backup import choose_backup
from onebaton.usecases.bake import bake_while_locked
from onebaton.usecases.bootstrap import complete_zone
from onebaton.usecases.shared.change.change import begin_change, make_step_context, require_no_clone
from onebaton.usecases.shared.observation import observe, observe_once
from onebaton.usecases.shared.target.target import Target

PASSWORD_BYTES = 24
#: ``onebaton clone NAME`` could not create a clone with the name of a subcommand.
RESERVED = ("create", "refresh", "list", "check", "destroy")


@dataclass(frozen=True, slots=True)
class CloneRequest:
    """``None`` means as configured, or as it was.

    :param examine: is given the clone, its builder and production, before the copy is scrubbed.
    :param is_for_people: it gets ``clones.users`` and ``clones.hooks``, unlike a drill.
    """

    name: str
    size: int | None = None
    ttl: str | None = None
    dump: str | None = None
    examine: Callable[[Context, CloneBuilder, World | None], None] | None = None
    is_for_people: bool = False

    def __post_init__(self) -> None:
        if (problem := find_problem(self.name, Name)) is not None:
            raise UsageError(f"NAME: {problem}", resolution="Give another name.")
        if self.name in RESERVED:
            raise UsageError(
                f"no clone can be called {self.name}: that is a command",
                resolution="Give another name.",
            )
        if self.size not in (None, 1, 3, 5, 7, 9):
            raise UsageError(
                "--size: a zone has 1, 3, 5, 7 or 9 servers", resolution="Use e.g. --size 3."
            )
        try:
            duration_s(self.ttl or "1d")
        except ValueError as error:
            raise UsageError(f"--ttl: {error}", resolution="Use e.g. --ttl 12h.") from None


def build_clone(
    context: Context,
    request: CloneRequest,
    known: Clone | None,
    clear: Callable[[], None] | None = None,
) -> CloneView:
    """Build a clone of the context's zone, or resume at the phase of its note.

    :param clear: destroys the clone's present machines, once nothing speaks against the new ones.
    """
    require_no_clone(context, "clones")
    if (settings := context.config.clones) is None:
        raise RefusedError(
            "no subnets are configured for clones",
            resolution=f"Give clones.subnets in {context.options.config} a subnet that is "
            "isolated from production's.",
        )
    context.platform.check()
    if known is not None:
        size, ttl = request.size or known.size, request.ttl or known.ttl
        request = replace(request, size=size, ttl=ttl, dump=request.dump or known.dump)
    world = try_observe(context, required=request.dump is None)
    note, command = clones.noted(context.store, request.name), f"clone create {request.name}"
    testers = _read_testers(context, settings) if request.is_for_people else {}
    hooks = settings.hooks if request.is_for_people else ()
    if known is None or known.phase is ClonePhase.MAKING:
        clone = _plan_clone(context, settings, request, known, world)
        rules = scrub.read(settings.scrub) if settings.scrub else ()
        if clone.dump is None and (rules or testers or hooks):
            source = choose_source(_require_answer(world, clone.of))
            # A migration may add the table of a rule.
            is_migrated = series_of(source.version or "") != series_of(clone.version)
            database = NodeDatabase(context.ssh, source.host, context.config.database.name)
            scrub.require_named(database, () if is_migrated else rules, testers, hooks)
        if clear is not None:
            clear()
        write_config(context, clone)
        password = context.config.clones_directory / clone.name / clones.PASSWORD_FILE
        password.touch(mode=0o600)
        password.write_text(f"{secrets.token_urlsafe(PASSWORD_BYTES)}\n")
        note.save(clone)
    else:
        clone = _require_same_options(context, request, known)
    for text in describe_unknown_series(clone.version):
        context.reporter.warn(text)
    with context.derive(clone=request.name, version=None) as copy:
        is_named = known is not None or context.options.version is not None
        if is_named and not Target(copy).desired_or_unbaked.image.digest:
            with context.derive(version=clone.version) as production:
                bake_while_locked(production, force=False)
        with begin_change(copy, command):
            builder, began = make_builder(context, copy, world), copy.clock.monotonic()
            identity = replace(builder.identity, testers=testers, hooks=hooks)
            builder = replace(builder, identity=identity)
            clone, changed = _fill_and_prove(context, copy, builder, clone, world, request=request)
        with begin_change(copy, command) as change:
            complete_zone(change)
        clone = replace(clone, phase=ClonePhase.READY)
        note.save(clone)
        builder.watch.since(began, "in total")
        return replace(describe(copy, clone, builder), changed=changed)


def _read_testers(context: Context, settings: ClonesConfig) -> dict[str, Secret]:
    sources = settings.users.items()
    return {name: context.read_secret(one, f"clones.users.{name}") for name, one in sources}


def _require_same_options(context: Context, request: CloneRequest, clone: Clone) -> Clone:
    """Once the copy is taken, a resumed run cannot follow other options."""
    asked = {
        "--version": (context.options.version or clone.version, clone.version),
        "--size": (request.size, clone.size),
        "--ttl": (request.ttl, clone.ttl),
        "--from": (request.dump == clone.dump or _make_absolute(request.dump) == clone.dump, True),
    }
    if other := [option for option, (now, before) in asked.items() if now != before]:
        raise RefusedError(
            f"the unfinished clone {clone.name} was begun with another {' and '.join(other)}",
            resolution=f"Resume it without options, or give them to `onebaton clone refresh "
            f"{clone.name}`.",
        )
    return clone


def _plan_clone(
    context: Context,
    settings: ClonesConfig,
    request: CloneRequest,
    known: Clone | None,
    world: World | None,
) -> Clone:
    """The note of a new clone; RefusedError if its name, the subnets or a wrong role forbid it."""
    config, name = context.config, request.name
    leader = _require_answer(world, config.zone.name).leader if request.dump is None else None
    mode = world.settings.federation_mode if world is not None and world.settings else ""
    if mode.lower() not in ("", config.zone.role):
        raise RefusedError(
            f"the zone's role in a federation is {mode}, and the configured one {config.zone.role}",
            resolution="Set zone.federation as `onebaton adopt` does. Nothing was created.",
        )
    taken = {c.subnet: c.name for c in clones.find_clones(context.store) if c.name != name}
    subnet = known.subnet if known else str(clones.free_subnet(settings.subnets, taken))
    size, ttl, now = request.size or settings.size, request.ttl or settings.ttl, context.clock.now()
    clones.choose_addresses(IPv4Network(subnet), size, taken=clones.TAKEN[config.platform.kind])
    return Clone(
        name=name,
        zone=clones.zone_name(config.zone.name, name),
        of=config.zone.name,
        subnet=subnet,
        size=size,
        version=_choose_version(context, request, known, leader.version if leader else None),
        made_at=now,
        expires_at=now + duration_s(ttl),
        ttl=ttl,
        dump=_make_absolute(request.dump),
        router=known.router if known else clones.describe_router(config),
    )


def _choose_version(
    context: Context, request: CloneRequest, known: Clone | None, running: str | None
) -> str:
    """A clone keeps its version until its data are of a later series: none is migrated back."""
    asked, copied = context.options.version, running
    if request.dump is not None and _is_backup(request.dump):
        copied = choose_backup(context, request.dump.partition(":")[2] or None).version
    version = asked or (known and known.version) or running or context.config.image.version
    if copied is None or not is_older_series(version, copied):
        return version
    if asked is not None:
        raise RefusedError(
            f"--version {asked}: the data are of OpenNebula {copied}, and cannot be migrated back",
            resolution="Leave the option out, or copy an earlier backup with --from.",
        )
    context.reporter.note(f"the clone gets {copied}, as its data have, instead of {version}")
    return copied


def _is_backup(dump: str) -> bool:
    """Whether ``--from`` names a backup: ``backup`` for the newest, or ``backup:NAME``."""
    return dump.partition(":")[0] == "backup"


def _make_absolute(dump: str | None) -> str | None:
    if dump is None or "://" in dump or _is_backup(dump):
        return dump
    if not Path(dump).is_file():
        raise UsageError(f"--from: there is no file {dump}", resolution="Name another one.")
    return str(Path(dump).absolute())


def _fill_and_prove(
    context: Context,
    copy: Context,
    builder: CloneBuilder,
    clone: Clone,
    world: World | None,
    *,
    request: CloneRequest,
) -> tuple[Clone, tuple[tuple[str, int], ...]]:
    """Copy the database, scrub it, and prove that the clone is isolated, before its first start.

    :returns: the clone's present note, and the number of changed rows by table.
    """
    note = clones.noted(context.store, clone.name)
    path = copy.config.local_directory / clones.PRODUCTION_FILE
    changed: tuple[tuple[str, int], ...] = ()
    if clone.phase is ClonePhase.MAKING or not builder.exists():
        builder.provision()
        with _open_source(context, clone, world) as source:
            made_at = context.clock.now()
            production = builder.copy(source)
            if request.examine is not None:
                request.examine(copy, builder, world)
        clones.remember(production, path)
        changed = tuple(builder.change().items())
        if builder.identity.hooks and world is not None:
            builder.nodes.copy_hooks(
                choose_source(world).host, [*dict.fromkeys((builder.first, *builder.running()))]
            )
        elif builder.identity.hooks:
            context.reporter.warn("production does not answer: only baked hooks have a command")
        clone = replace(
            clone,
            phase=ClonePhase.CHANGED,
            source=clones.describe_source(source),
            made_at=made_at,
            expires_at=made_at + duration_s(clone.ttl),
        )
        note.save(clone)
        context.reporter.note("the copy is scrubbed; its isolation is checked before its start")
    if clone.phase is ClonePhase.CHANGED:
        builder.prove(clones.remembered(path))
        clone = replace(clone, phase=ClonePhase.PROVED)
        note.save(clone)
    return clone, changed


@contextlib.contextmanager
def _open_source(context: Context, clone: Clone, world: World | None) -> Iterator[SshTarget | Dump]:
    """Where the copy comes from. A dump that was fetched is removed after the block."""
    if clone.dump is None:
        yield choose_source(_require_answer(world, clone.of)).host
    elif _is_backup(clone.dump):
        backup = choose_backup(context, clone.dump.partition(":")[2] or None)
        yield StoredDatabase(context.backups, backup, context.reporter.warn)
    elif "://" not in clone.dump:
        yield DumpFile(Path(clone.dump))
    else:
        from onebaton.core.state.s3 import fetch

        config = context.config
        fetched = config.clones_directory / clone.name / f"fetched-{clone.dump.rpartition('/')[2]}"
        try:
            context.reporter.progress(f"fetching {clone.dump}")
            fetch(clone.dump, config.s3, fetched, timeout_s=config.timeouts.seed_s)
            yield DumpFile(fetched)
        finally:
            fetched.unlink(missing_ok=True)


def _require_answer(world: World | None, zone: str) -> World:
    if world is None:
        raise UnavailableError(
            f"no server of the zone {zone} answers",
            resolution="A clone is made from a running zone, or from a dump (--from).",
        )
    return world


def try_observe(context: Context, *, required: bool) -> World | None:
    """Production, if it answers. Unless it is required, even its password may be missing."""
    with contextlib.suppress(UnavailableError if required else OnebatonError):
        return observe(context) if required else observe_once(context)
    return None


def make_builder(context: Context, copy: Context, world: World | None) -> CloneBuilder:
    config, settings = context.config, context.config.clones
    ctx, desired = make_step_context(copy), Target(copy).desired
    addresses = {vip.address for vip in config.zone.vips}
    addresses |= {*config.network.places}
    addresses |= {server.address for server in (world.zone.servers if world else ())}
    return CloneBuilder(
        ctx=ctx,
        nodes=CloneNodes(
            copy.ssh,
            production=context.ssh,
            database=copy.config.database.name,
            pace_mib_s=settings.copy_mib_s if settings is not None else None,
            reporter=copy.reporter,
        ),
        desired=desired,
        identity=clones.identity_of(
            desired,
            zone_id=copy.config.zone.id,
            endpoint=copy.vip_endpoint,
            user=copy.config.zone.credentials.user,
            password=copy.password,
        ),
        rules=scrub.read(settings.scrub) if settings and settings.scrub else (),
        front_ends=tuple(sorted(addresses)),
        ssh_port=config.ssh.port,
        watch=Stopwatch(ctx),
        retry_command=context.options.command_line(f"clone create {copy.options.clone}"),
    )


def write_config(context: Context, clone: Clone) -> None:
    directory = context.config.clones_directory / clone.name
    directory.mkdir(parents=True, exist_ok=True)
    directory.chmod(0o700)
    head = f"Written by `onebaton clone`: {clone.name}, a copy of {clone.of}."
    text = written(clones.derive_config(context.config, clone, directory.absolute()), head=head)
    (directory / clones.CONFIG_FILE).write_text(text)
    if clone.router and (keys := context.config.local_directory / KNOWN_HOSTS).exists():
        with contextlib.suppress(FileExistsError):
            (directory / KNOWN_HOSTS).symlink_to(keys)


def describe(copy: Context, clone: Clone, builder: CloneBuilder) -> CloneView:
    credentials = copy.config.zone.credentials
    return CloneView(
        clone=clone_row(clone, copy.clock.now()),
        endpoint=copy.vip_endpoint,
        user=credentials.user,
        password_file=str(credentials.password.file),
        fence=copy.config.clone.fence if copy.config.clone is not None else "",
        parts=tuple(builder.watch.parts),
    )
