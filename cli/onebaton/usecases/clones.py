"""``clone``: creates, checks and destroys fenced copies of the zone."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.model.node import ClonePhase, Node
from onebaton.core.util.signals import as_one_step
from onebaton.maintenance.clone.clone import (
    NOTE,
    PREFIX,
    PRODUCTION_FILE,
    Clone,
    describe_router,
    find_clones,
    noted,
    remembered,
)
from onebaton.output.report.status import ClonesView, CloneView, clone_row
from onebaton.usecases import cloning
from onebaton.usecases.cloning import CloneRequest

__all__ = ["CloneRequest"]


def create_clone(context: Context, request: CloneRequest) -> CloneView:
    """Create a clone, or finish one; RefusedError if it exists already, or is not isolated."""
    with context.hold_lock(f"clone create {request.name}"):
        known = noted(context.store, request.name).load()
        if known is not None and known.phase is ClonePhase.READY:
            raise RefusedError(
                f"there is a clone {request.name} already",
                details=[f"made of {known.source}"],
                resolution="Re-create it (`onebaton clone refresh`), or destroy it (`onebaton "
                "clone destroy`).",
            )
        return cloning.build_clone(context, request, known)


def refresh_clone(context: Context, request: CloneRequest) -> CloneView:
    with context.hold_lock(f"clone refresh {request.name}"):
        known = _require(context, request.name)
        refreshed = replace(known, phase=ClonePhase.MAKING, router=describe_router(context.config))
        clear = partial(_destroy_machines, context, known)
        return cloning.build_clone(context, request, refreshed, clear)


def list_clones(context: Context) -> ClonesView:
    now = context.clock.now()
    return ClonesView(tuple(clone_row(clone, now) for clone in find_clones(context.store)))


def check_clone(context: Context, name: str) -> CloneView:
    clone = _require(context, name)
    if clone.phase is not ClonePhase.READY:
        raise RefusedError(
            f"the clone {name} is not finished",
            resolution=f"Resume it: {context.options.command_line(f'clone create {name}')}",
        )
    with context.derive(clone=name) as copy:
        builder = cloning.make_builder(context, copy, cloning.try_observe(context, required=False))
        builder.prove(remembered(copy.config.local_directory / PRODUCTION_FILE), started=True)
        proved = "it has no server or login of production, and cannot reach production"
        return replace(cloning.describe(copy, clone, builder), notes=(proved,))


def destroy_clones(context: Context, name: str | None, *, expired: bool) -> str:
    if (name is None) != expired:
        raise UsageError(
            "give either the name of a clone or --expired",
            resolution="List the clones: onebaton clone list",
        )
    if name is not None:
        context.confirm(f"destroy the clone {name}", "")
    names = [name] if name else [row.name for row in list_clones(context).clones if row.expired]
    for clone in names:
        remove_clone(context, clone)
    return f"destroyed {', '.join(names)}" if names else "no clone has expired"


def remove_clone(context: Context, name: str) -> None:
    """Destroy a clone's machines and network, then its state and secrets."""
    _destroy_machines(context, _require(context, name))
    prefix = f"{PREFIX}{name}/"
    # The note goes last: with it, the rest is found again if this run is killed.
    for key in sorted(context.store.keys(prefix), key=lambda key: key == f"{prefix}{NOTE}"):
        context.store.delete(key)
    shutil.rmtree(context.config.clones_directory / name, ignore_errors=True)
    if "://" not in context.config.state:
        shutil.rmtree(Path(context.config.state) / PREFIX / name, ignore_errors=True)


def list_nodes_of_clones(context: Context) -> Iterator[Node]:
    for clone in find_clones(context.store):
        cloning.write_config(context, clone)
        with context.derive(clone=clone.name) as copy:
            yield from copy.platform.nodes()


def _require(context: Context, name: str) -> Clone:
    clone = noted(context.store, name).load()
    if clone is None:
        raise UsageError(
            f"there is no clone {name!r}", resolution="List the clones: onebaton clone list"
        )
    return clone


def _destroy_machines(context: Context, clone: Clone) -> None:
    cloning.write_config(context, clone)
    with context.derive(clone=clone.name, version=None) as copy:
        copy.platform.check()
        with copy.hold_lock(f"clone destroy {clone.name}"):
            with as_one_step(context.reporter.warn):
                copy.platform.apply([])
            context.reporter.note(f"the machines and the network of {clone.zone} are gone")
            copy.notes.forget_changes()
