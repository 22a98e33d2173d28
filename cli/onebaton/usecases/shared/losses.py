"""Adds the lines for ``cluster.yaml`` to a refusal that ``--accept-loss`` would lift."""

import contextlib
from collections.abc import Iterator

from onebaton.context.context import Context
from onebaton.core.config.starter import render_value
from onebaton.core.errors import OnebatonError


def suggest_settings(context: Context, error: OnebatonError) -> None:
    if offered := _list_losses(error):
        version = context.config.image.version
        items = dict.fromkeys((*context.config.accept_loss.get(version, ()), *offered))
        lines = (f"    - {render_value(item)}" for item in items)
        error.settings = "\n".join(("accept_loss:", f"  {version}:", *lines))


def _list_losses(error: BaseException | None) -> tuple[str, ...]:
    """A step that fails repeats the remedy of its cause."""
    if not isinstance(error, OnebatonError):
        return ()
    return error.losses or _list_losses(error.__cause__)


@contextlib.contextmanager
def suggesting_settings(context: Context) -> Iterator[None]:
    try:
        yield
    except OnebatonError as error:
        suggest_settings(context, error)
        raise
