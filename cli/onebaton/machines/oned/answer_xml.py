"""Parses the XML in answers of ``oned``."""

import contextlib
import io
from collections.abc import Iterator
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from onebaton.core.errors import OnebatonError, StepFailedError


def parse_answer(
    answer: object, method: str, failure: type[OnebatonError] = StepFailedError
) -> Element:
    with _explaining(method, failure):
        return ElementTree.fromstring(str(answer))  # noqa: S314 - of the operator's own oned


def stream_objects(answer: object, method: str, tag: str) -> Iterator[Element]:
    """Yield a pool's objects. To save memory, each is valid only until the next."""
    source, depth, level = io.BytesIO(str(answer).encode()), 0, int("pool" in method)
    del answer
    with _explaining(method, StepFailedError):
        for event, element in ElementTree.iterparse(source, ("start", "end")):  # noqa: S314 - as above
            depth += 1 if event == "start" else -1
            if event == "end" and depth == level and element.tag == tag:
                yield element
                element.clear()


@contextlib.contextmanager
def _explaining(method: str, failure: type[OnebatonError]) -> Iterator[None]:
    try:
        yield
    except ElementTree.ParseError as error:
        raise failure(
            f"the answer to one.{method} is not XML: {error}",
            resolution="Read oned.log on the leader of that zone.",
        ) from None
