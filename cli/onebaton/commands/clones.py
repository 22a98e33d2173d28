"""``clone``: fenced copies of the zone, to try things on."""

from __future__ import annotations

import contextlib
import shutil
from dataclasses import dataclass, replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import Answer, command, new_app, require_name
from onebaton.errors import OnebatonError, RefusedError, UnavailableError, UsageError
from onebaton.model import ClonePhase, Node, SshTarget, World
from onebaton.operation import begin_change, hold_lock, open_cluster

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from onebaton.clone.clone import Clone, CloneBuilder
    from onebaton.cluster import Cluster, Options
    from onebaton.config.schema import ClonesConfig
    from onebaton.node import seed_pipes
    from onebaton.report.status import ClonesView, CloneView

    #: A check of a fresh copy. It is given production, the clone, how it is made, and production's
    #: servers.
    Examine = Callable[[Cluster, Cluster, CloneBuilder, World | None], None]

app = new_app()
clone_app = new_app(default="create")
app.add_typer(
    clone_app,
    name="clone",
    help="""Fenced copies of the zone, to try things on.

    No login of production works in them, they list none of its servers and reach none of its
    machines. All of that is proved before their first start. Other data of users stays, unless
    `clones.scrub` removes it.""",
)

#: Bytes of a clone's password.
PASSWORD_BYTES = 24
NewName = Annotated[str, typer.Argument(metavar="NAME", help="The clone's name.")]
Name = Annotated[str, typer.Argument(metavar="CLONE", help="The clone's name.")]
Size = Annotated[int | None, typer.Option("--size", help="Servers; overrides `clones.size`.")]
Ttl = Annotated[
    str | None,
    typer.Option("--ttl", metavar="TIME", help="E.g. 90m, 12h, 3d, 1w; overrides `clones.ttl`."),
]
Dump = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="DUMP",
        help="Make it from a dump of the database instead of the running zone: a file (plain, .gz, "
        ".zst), s3://BUCKET/KEY, or `backup` for the newest backup.",
    ),
]


@dataclass(frozen=True, slots=True)
class CloneWish:
    """What is asked of a clone; ``None`` means as configured, or as it was.

    :param examine: is called once the copy is there, before it is changed.
    """

    name: str
    size: int | None = None
    ttl: str | None = None
    dump: str | None = None
    examine: Examine | None = None

    def as_before(self, known: Clone) -> CloneWish:
        """Options that are not given keep their earlier values."""
        size, ttl, dump = self.size or known.size, self.ttl or known.ttl, self.dump or known.dump
        return replace(self, size=size, ttl=ttl, dump=dump)

    def __post_init__(self) -> None:
        from onebaton.config.types import duration_s

        require_name("NAME", self.name)
        if self.name in {one.name for one in clone_app.registered_commands}:
            raise UsageError(
                f"no clone can be called {self.name}: that is a command",
                resolution="Give another name.",
            )
        if self.size is not None and self.size not in (1, 3, 5, 7, 9):
            raise UsageError(
                "--size: a zone has 1, 3, 5, 7 or 9 servers", resolution="Say e.g. --size 3."
            )
        try:
            duration_s(self.ttl or "1d")
        except ValueError as error:
            raise UsageError(f"--ttl: {error}", resolution="Say e.g. --ttl 12h.") from None


@command(clone_app, "version", "break_lock", "json")
def create(
    options: Options, name: NewName, *, size: Size = None, ttl: Ttl = None, dump: Dump = None
) -> CloneView:
    """Make a clone of the zone.

    Production is only read, from a follower, without locks. The clone has production's version;
    made from a dump, that of `image.version`. --version names another. After an interruption, run
    the same command again: it goes on.
    """
    return create_clone(options, CloneWish(name, size, ttl, dump))


@command(clone_app, "version", "break_lock", "json")
def refresh(
    options: Options, name: Name, *, size: Size = None, ttl: Ttl = None, dump: Dump = None
) -> CloneView:
    """Make a clone again, from the zone as it is now or the same dump, with a new password."""
    wish = CloneWish(name, size, ttl, dump)
    with open_cluster(options) as production, hold_lock(production, f"clone refresh {name}"):
        known = _require(production, name)
        wish = wish.as_before(known)
        _take_down(production, known)
        return _make(production, wish, replace(known, phase=ClonePhase.MAKING))


@command(clone_app, "json", name="list")
def list_clones(options: Options) -> ClonesView:
    """List the zone's clones, and when they expire."""
    from onebaton.clone.clone import clones_in
    from onebaton.report.status import ClonesView, clone_row

    with open_cluster(options) as production:
        now = production.clock.now()
        return ClonesView(tuple(clone_row(clone, now) for clone in clones_in(production.store)))


@command(clone_app, "json")
def check(options: Options, name: Name) -> CloneView:
    """Prove again that a clone is apart from production.

    No server and no login of production may be in it, and it must reach no machine there. The
    status is 4 otherwise.
    """
    from onebaton.clone.clone import PRODUCTION_FILE, remembered

    with open_cluster(options) as production, open_cluster(replace(options, clone=name)) as copy:
        clone = _require(production, name)
        if clone.phase is not ClonePhase.READY:
            raise RefusedError(
                f"the clone {name} is not finished",
                resolution=f"Go on with it: {_again(production, name)}",
            )
        making = _making(production, copy, name, _observe(production, living=False))
        making.prove(remembered(copy.local / PRODUCTION_FILE), started=True)
        return _view(
            copy, clone, making, ("no server or login of production is in it, and it reaches none",)
        )


def ask_destroy(options: Options, name: str | None, expired: bool) -> str | Answer:
    """Say which clone would be destroyed. With ``--expired`` there is no question."""
    if (name is None) != expired:
        raise UsageError(
            "give either the name of a clone or --expired",
            resolution="See which there are: onebaton clone list",
        )
    if expired and not _expired(options):
        return Answer("no clone is past its time")
    return f"destroy the clone {name}" if name is not None else ""


@command(clone_app, "break_lock", ask=ask_destroy)
def destroy(
    options: Options,
    name: Annotated[str | None, typer.Argument(metavar="CLONE", help="The clone's name.")] = None,
    *,
    expired: Annotated[
        bool, typer.Option("--expired", help="Destroy all that have expired, without asking.")
    ] = False,
) -> str:
    """Destroy a clone: its machines, network, state and secrets."""
    names = _expired(options) if expired or name is None else (name,)
    for one in names:
        destroy_clone(options, one)
    return f"destroyed {', '.join(names)}"


def _expired(options: Options) -> tuple[str, ...]:
    return tuple(row.name for row in list_clones(options).clones if row.expired)


def nodes_of_clones(production: Cluster) -> Iterator[Node]:
    """The machines of all clones: they use images too."""
    from onebaton.clone.clone import clones_in

    for clone in clones_in(production.store):
        write_config(production, clone)
        with open_cluster(replace(production.options, clone=clone.name)) as copy:
            yield from copy.platform.nodes()


def _require(production: Cluster, name: str) -> Clone:
    from onebaton.clone.clone import noted

    clone = noted(production.store, name).load()
    if clone is None:
        raise UsageError(
            f"there is no clone {name!r}", resolution="See which there are: onebaton clone list"
        )
    return clone


# Making


def create_clone(options: Options, wish: CloneWish) -> CloneView:
    """Make a clone, or finish one; RefusedError if it exists already, or is not isolated."""
    from onebaton.clone.clone import noted

    with open_cluster(options) as production, hold_lock(production, f"clone create {wish.name}"):
        known = noted(production.store, wish.name).load()
        if known is not None and known.phase is ClonePhase.READY:
            raise RefusedError(
                f"there is a clone {wish.name} already",
                details=[f"made of {known.source}"],
                resolution="Make it anew (`onebaton clone refresh`), or give it up (`onebaton "
                "clone destroy`).",
            )
        return _make(production, wish, known)


def _make(production: Cluster, wish: CloneWish, known: Clone | None) -> CloneView:
    from onebaton.clone.clone import noted
    from onebaton.commands.zone import found_zone

    production.require_no_clone("clones")
    settings = production.config.clones
    if settings is None:
        raise RefusedError(
            "no subnets are configured for clones",
            resolution=f"Give clones.subnets in {production.options.config} a subnet that is "
            "apart from production's.",
        )
    production.platform.check()
    if known is not None:
        wish = wish.as_before(known)
    world = _observe(production, living=wish.dump is None)
    note = noted(production.store, wish.name)
    if known is None or known.phase is ClonePhase.MAKING:
        known = _begin(production, settings, wish, known, world)
        write_config(production, known)
        _write_password(production, known)
        note.save(known)
    options = replace(production.options, clone=wish.name, version=None)
    with open_cluster(options) as copy:
        copy.platform.check()
        making = _making(production, copy, wish.name, world)
        with hold_lock(copy, f"clone create {wish.name}"):
            known, changed = _fill_and_prove(
                production, copy, making, known, world, examine=wish.examine
            )
    with begin_change(options, f"clone create {wish.name}") as change:
        found_zone(change)
    with open_cluster(options) as copy:
        known = replace(known, phase=ClonePhase.READY)
        note.save(known)
        making.watch.since(making.began, "in total")
        return _view(copy, known, making, (), changed)


def _begin(
    production: Cluster,
    settings: ClonesConfig,
    wish: CloneWish,
    known: Clone | None,
    world: World | None,
) -> Clone:
    """The note of a new clone; RefusedError if its name, the subnets or a federation forbid it."""
    from onebaton.clone.clone import (
        TAKEN,
        Clone,
        choose_addresses,
        clones_in,
        free_subnet,
        zone_name,
    )
    from onebaton.config.types import duration_s

    config = production.config
    leader = world.leader if world is not None else None
    if wish.dump is None:
        _require_answer(world, config.zone.name)
    mode = world.settings.federation_mode if world is not None and world.settings else ""
    if mode.upper() not in ("", "STANDALONE"):
        raise RefusedError(
            f"the zone is part of a federation ({mode})",
            resolution="Such a zone cannot be cloned. Nothing was made.",
        )
    taken = {c.subnet: c.name for c in clones_in(production.store) if c.name != wish.name}
    subnet = known.subnet if known is not None else str(free_subnet(settings.subnets, taken))
    size = wish.size or settings.size
    choose_addresses(IPv4Network(subnet), size, taken=TAKEN[config.platform.kind])
    running = leader.version if leader is not None and wish.dump is None else None
    ttl = wish.ttl or settings.ttl
    now = production.clock.now()
    return Clone(
        name=wish.name,
        zone=zone_name(config.zone.name, wish.name),
        of=config.zone.name,
        subnet=subnet,
        size=size,
        version=production.options.version or running or config.image.version,
        made_at=now,
        expires_at=now + duration_s(ttl),
        ttl=ttl,
        dump=_absolute_place(wish.dump),
    )


def _is_backup(dump: str) -> bool:
    """Whether ``--from`` names a backup: ``backup`` for the newest, or ``backup:NAME``."""
    return dump.partition(":")[0] == "backup"


def _absolute_place(dump: str | None) -> str | None:
    """A dump's place, whatever the working folder is later; UsageError if there is no such file."""
    if dump is None or "://" in dump or _is_backup(dump):
        return dump
    path = Path(dump).absolute()
    if not path.is_file():
        raise UsageError(f"--from: there is no file {dump}", resolution="Name another one.")
    return str(path)


def _fill_and_prove(
    production: Cluster,
    copy: Cluster,
    making: CloneBuilder,
    clone: Clone,
    world: World | None,
    *,
    examine: Examine | None,
) -> tuple[Clone, tuple[tuple[str, int], ...]]:
    """Copy the database, change it, and prove that the clone is isolated, before its first start.

    :returns: the clone's present note, and the number of changed rows by table.
    """
    from onebaton.clone.clone import PRODUCTION_FILE, describe_source, noted, remember, remembered
    from onebaton.config.types import duration_s

    note = noted(production.store, clone.name)
    path = copy.local / PRODUCTION_FILE
    changed: tuple[tuple[str, int], ...] = ()
    if clone.phase is not ClonePhase.MAKING and not making.exists():
        clone = replace(clone, phase=ClonePhase.MAKING)
    if clone.phase is ClonePhase.MAKING:
        making.provision()
        with _source(production, clone, world) as source:
            made_at = production.clock.now()
            before = making.copy(source)
            if examine is not None:
                examine(production, copy, making, world)
        remember(before, path)
        changed = tuple(making.change().items())
        clone = replace(
            clone,
            phase=ClonePhase.CHANGED,
            source=describe_source(source),
            made_at=made_at,
            expires_at=made_at + duration_s(clone.ttl),
        )
        note.save(clone)
        production.reporter.note("the copy is changed; it is proved before its start")
    if clone.phase is ClonePhase.CHANGED:
        making.prove(remembered(path))
        clone = replace(clone, phase=ClonePhase.PROVED)
        note.save(clone)
    return clone, changed


@contextlib.contextmanager
def _source(
    production: Cluster, clone: Clone, world: World | None
) -> Iterator[SshTarget | seed_pipes.Dump]:
    """Where the copy comes from. A dump that was fetched is removed after the block."""
    from onebaton.node.seed_pipes import DumpFile
    from onebaton.rollout.situation import choose_source

    if clone.dump is None:
        yield choose_source(_require_answer(world, clone.of)).host
        return
    if _is_backup(clone.dump):
        from onebaton.backup.restore import StoredDatabase
        from onebaton.commands.backups import choose_backup

        chosen = choose_backup(production, clone.dump.partition(":")[2] or None)
        yield StoredDatabase(production.backups, chosen, production.reporter.warn)
        return
    if "://" not in clone.dump:
        yield DumpFile(Path(clone.dump))
        return
    from onebaton.state.s3 import fetch

    folder = production.clone_folder(clone.name)
    fetched = folder / f"fetched-{clone.dump.rpartition('/')[2]}"
    try:
        timeout_s = production.config.rollout.timeouts.seed_s
        production.reporter.progress(f"fetching {clone.dump}")
        fetch(clone.dump, production.config.s3, fetched, timeout_s=timeout_s)
        yield DumpFile(fetched)
    finally:
        fetched.unlink(missing_ok=True)


def _require_answer(world: World | None, zone: str) -> World:
    if world is None:
        raise UnavailableError(
            f"no server of the zone {zone} answers",
            resolution="A clone is made from a living zone, or from a dump (--from).",
        )
    return world


def _making(production: Cluster, copy: Cluster, name: str, world: World | None) -> CloneBuilder:
    from onebaton.clone.clone import CloneBuilder, identity_of
    from onebaton.clone.isolation import CloneNodes
    from onebaton.clone.scrub import read
    from onebaton.rollout.steps.step import Stopwatch

    settings = production.config.clones
    scrub = settings.scrub if settings is not None else None
    credentials = copy.config.zone.credentials
    return CloneBuilder(
        ctx=copy.ctx,
        nodes=CloneNodes(
            copy.ssh,
            production=production.ssh,
            database=copy.config.database.name,
            pace_mib_s=settings.copy_mib_s if settings is not None else None,
            reporter=copy.reporter,
        ),
        desired=copy.desired,
        identity=identity_of(
            copy.desired,
            zone_id=copy.config.zone.id,
            endpoint=copy.vip_endpoint,
            user=credentials.user,
            password=copy.password,
        ),
        rules=read(scrub) if scrub is not None else (),
        front_ends=_front_ends(production, world),
        ssh_port=production.config.ssh.port,
        watch=Stopwatch(copy.ctx),
        began=copy.clock.monotonic(),
        again=_again(production, name),
    )


def _front_ends(production: Cluster, world: World | None) -> tuple[str, ...]:
    """Addresses of production's servers and machines, known or configured, and its virtual IPs."""
    config = production.config
    found = {vip.address for vip in config.zone.vips}
    found |= {str(a) for _, group in config.network.generations for a in group}
    if world is not None:
        found |= {server.address for server in world.zone.servers}
    return tuple(sorted(found))


def _observe(production: Cluster, *, living: bool) -> World | None:
    """Production as it is now; ``None`` if it does not answer.

    A clone of a dump does not need it (``living`` is false): then even its password may be missing.
    """
    with contextlib.suppress(UnavailableError if living else OnebatonError):
        return production.look()
    return None


def _again(production: Cluster, name: str) -> str:
    return production.options.again(f"clone create {name}")


def _write_password(production: Cluster, clone: Clone) -> None:
    """Write a new password for the clone, which only the operator may read."""
    import secrets

    from onebaton.clone.clone import PASSWORD_FILE

    password = production.clone_folder(clone.name) / PASSWORD_FILE
    password.touch(mode=0o600)
    password.write_text(f"{secrets.token_urlsafe(PASSWORD_BYTES)}\n")


def write_config(production: Cluster, clone: Clone) -> None:
    """Write the clone's own ``cluster.yaml``."""
    from onebaton.clone.clone import CONFIG_FILE, derive_config
    from onebaton.config.yaml_file import written

    folder = production.clone_folder(clone.name)
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o700)
    head = f"Written by `onebaton clone`: {clone.name}, a copy of {clone.of}."
    text = written(derive_config(production.config, clone, folder.absolute()), head=head)
    (folder / CONFIG_FILE).write_text(text)


def _view(
    copy: Cluster,
    clone: Clone,
    making: CloneBuilder,
    notes: tuple[str, ...],
    changed: tuple[tuple[str, int], ...] = (),
) -> CloneView:
    from onebaton.report.status import CloneView, clone_row

    return CloneView(
        clone=clone_row(clone, copy.clock.now()),
        endpoint=copy.vip_endpoint,
        user=copy.config.zone.credentials.user,
        password_file=str(copy.config.zone.credentials.password.file),
        fence=copy.config.clone.fence if copy.config.clone is not None else "",
        parts=tuple(making.watch.parts),
        changed=changed,
        notes=notes,
    )


# Destroying


def destroy_clone(options: Options, name: str) -> None:
    """Destroy a clone's machines and network, then its state and secrets; UsageError if none."""
    from onebaton.clone.clone import NOTE, PREFIX

    with open_cluster(options) as production:
        clone = _require(production, name)
        _take_down(production, clone)
        mine = f"{PREFIX}{name}/"
        # The note goes last: with it, the rest is found again if this run is killed.
        keys = sorted(production.store.keys(mine), key=lambda key: key == f"{mine}{NOTE}")
        for key in keys:
            production.store.delete(key)
        folders = {production.clone_folder(name)}
        if "://" not in production.config.state:
            folders.add(Path(production.config.state) / PREFIX / name)
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)


def _take_down(production: Cluster, clone: Clone) -> None:
    """Destroy its machines and its network, and forget what was begun in its zone."""
    write_config(production, clone)
    with open_cluster(replace(production.options, clone=clone.name, version=None)) as copy:
        copy.platform.check()
        with hold_lock(copy, f"clone destroy {clone.name}"):
            copy.platform.apply([])
            production.reporter.note(f"the machines and the network of {clone.zone} are gone")
            copy.forget_changes()
