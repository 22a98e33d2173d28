"""Collects and parses the answers of machines."""

from collections.abc import Callable, Sequence
from tarfile import TarError
from typing import TypeVar

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget

T = TypeVar("T")


def query_each(hosts: Sequence[SshTarget], ask: Callable[[SshTarget], T]) -> dict[str, T | Unknown]:
    return {
        host.name: Unknown("; ".join([answer.message, *answer.details[:1]]))
        if isinstance(answer, OnebatonError)
        else answer
        for host, answer in on_each(hosts, ask).items()
    }


def parse_or_raise(place: str, read: Callable[[], T]) -> T:
    """The result of ``read``; StepFailedError if a machine's output is incomplete or malformed."""
    try:
        return read()
    except (LookupError, ValueError, TarError) as error:
        raise StepFailedError(
            f"the output of {place} cannot be parsed: {error}",
            resolution="Run the same command again. If the error stays, check that oneadmin's "
            "shell startup files print nothing, also on the hypervisors.",
        ) from None
