"""The errors with which remote scripts end; ``errors.sh`` describes them."""

import re
from typing import NamedTuple

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.facts import CORRUPTION_REMEDY
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed, ProgramError

_LINE = re.compile(r"^onebaton-error\t(.*\t.*\t.*\t.*)", re.MULTILINE)
#: The id of the error of ``sqlite.rb`` for a corrupt file.
CORRUPT = "sqlite-corrupt"


class ScriptError(NamedTuple):
    kind: str = ""
    id: str = ""
    problem: str = ""
    remedy: str = ""
    details: tuple[str, ...] = ()


def read_error(done: Completed) -> ScriptError:
    """The first error that a failed script has reported; its id is empty if there is none."""
    if done.status == 0 or (found := _LINE.search(done.stderr)) is None:
        return ScriptError()
    kind, name, problem, remedy, *details = found[1].split("\t")
    remedy = CORRUPTION_REMEDY if name == CORRUPT else remedy
    return ScriptError(kind, name, problem, remedy, tuple(details))


def explain_failure(done: Completed, host: SshTarget, what: str) -> OnebatonError:
    if not (error := read_error(done)).id:
        return ProgramError(done, what=f"{what} on {host.name}")
    kind, verb = (
        (RefusedError, "is refused") if error.kind == "refused" else (StepFailedError, "failed")
    )
    lead = "" if "{host}" in error.problem else f"{what} on {host.name} {verb}: "
    problem, remedy, *details = (
        text.replace("{what}", what).replace("{host}", host.name)
        for text in (error.problem, error.remedy, *error.details)
    )
    return kind(lead + problem, details=details, resolution=remedy)
