"""Encodes calls of ``oned``, for the supervisor and for the command."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from xmlrpc.client import Marshaller, dumps


@dataclass(frozen=True, slots=True)
class Long:
    """An integer that is sent as ``<i8>``, as ``one.zone.replicate`` requires for log indexes."""

    value: int


def _write_long(_: Marshaller, long: Long, write: Callable[[str], object]) -> None:
    write(f"<value><i8>{long.value}</i8></value>\n")


# The standard library can read 64-bit integers, but not write them.
Marshaller.dispatch[Long] = _write_long  # type: ignore[index] # typeshed knows no further types


def encode(method: str, params: Sequence[object]) -> bytes:
    return dumps(tuple(params), method, encoding="utf-8").encode()  # type: ignore[arg-type] # nor Long
