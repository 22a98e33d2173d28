"""``rehearse``, ``rollback`` and ``finalize``."""

from typing import Annotated, Literal

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app
from onebaton.core.errors import UsageError

app = new_app()


@command(app, "rehearse")
def rehearse(
    call: Call,
    name: Annotated[
        str | None,
        Argument(metavar="CLONE", help="With --in clone: which one, if there are several."),
    ] = None,
    *,
    inside: Annotated[
        Literal["clone"] | None,
        Option("--in", help="clone: try the whole rollout in a clone, or in a temporary one."),
    ] = None,
    keep: Annotated[bool, Option("--keep", help="Keep the temporary node or clone.")] = False,
) -> Answer:
    """Try a change of the database schema on a copy, on one new node; the zone is only read.

    With --in clone the whole rollout is carried out in a clone, and `onebaton plan` shows the
    measured downtime as its estimate. The exit status is 4 if the migration would drop rows, and
    you have not accepted that loss.
    """
    return Answer(*usecases.rehearse.rehearse(call.obj, name, in_clone=bool(inside), keep=keep))


@command(app, "rollback")
def rollback(
    call: Call,
    *,
    check: Annotated[
        bool,
        Option("--check", help="Prove on copies that the writes can be kept; status 4 if not."),
    ] = False,
    discard_writes: Annotated[
        bool,
        Option(
            "--discard-writes",
            help="Return to the database as it was at the cut, and lose all later writes. Use "
            "this if the new database is damaged.",
        ),
    ] = False,
) -> Answer:
    """Roll back the last cut-over: the old generation serves again, with all writes since the cut.

    The rollback is refused while an object uses something that the old release cannot store or
    run. The error names the `--accept-loss` with which all other writes are kept. If the rollback
    is interrupted, run it again.

    Only --discard-writes discards the writes since the cut. A rollback needs that option in a
    federation, and if onebaton has no conversion between the two releases.
    """
    if check and discard_writes:
        raise UsageError(
            "--check cannot be combined with --discard-writes", resolution="Leave one out."
        )
    if check:
        return Answer(usecases.rollback_check.check_rollback(call.obj))
    return Answer(usecases.rollback.roll_back(call.obj, discard=discard_writes))


@command(app, "finalize")
def finalize(call: Call) -> Answer:
    """Make the last cut-over final: there is no rollback afterwards.

    Only old nodes that onebaton created are destroyed. Adopted front-ends stay, with oned stopped
    and masked. Podman hosts stay too, and have to keep running: the new nodes are on them.

    If the cloud has not passed its checks since the cut-over, those checks run first.
    """
    return Answer(usecases.finalize.finalize(call.obj))
