"""``rehearse``, ``rollback`` and ``finalize``."""

from typing import Annotated, Literal

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app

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
    measured downtime as its estimate. The status is 4 if tables lose rows that were not accepted.
    """
    return Answer(*usecases.rehearse.rehearse(call.obj, name, in_clone=bool(inside), keep=keep))


@command(app, "rollback")
def rollback(call: Call) -> Answer:
    """Roll back the last cut-over: the old generation serves again.

    The writes since the cut are listed, and lost. If virtual machines were created, moved or
    deleted since, it is refused until that is accepted (`--accept-loss vm_pool`): one could run
    twice. After ^C or a kill, run it again to resume.
    """
    return Answer(usecases.rollback.roll_back(call.obj))


@command(app, "finalize")
def finalize(call: Call) -> Answer:
    """Destroy the old generation that the last cut-over left.

    There is no rollback afterwards. If the cloud has not passed its checks since the cut-over, it
    is verified first.
    """
    return Answer(usecases.rollback.finalize(call.obj))
