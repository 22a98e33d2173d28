"""Rewords messages for ``assess``, whose user has options, but no ``cluster.yaml`` to correct."""

import contextlib
import re
from collections.abc import Iterator

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import sections_in
from onebaton.core.errors import OnebatonError
from onebaton.upgrade.adoption.assessed import DIRECTORY

#: The option that each setting is made from. A longer name comes before its beginning.
OPTIONS = {
    "image.repository.login": "--repository-login",
    "image.repository.key": "--repository-key",
    "image.repository.url": "--repository",
    "image.repository": "--repository",
    "image.version": "--version",
    "image.base": "--base",
    "zone.credentials.password.file": "--password-file",
    "zone.credentials.password": "--password-file",
    "zone.credentials.user": "--user",
    "ssh.user": "--ssh-user",
    "ssh.port": "--ssh-port",
    "ssh.key": "--ssh-key",
}
_WITH_OPTION = re.compile(
    rf"(?<![\w./-])({'|'.join(map(re.escape, OPTIONS))})(`?)( in cluster\.yaml)?"
)
_FILE = rf"\S*{re.escape(str(DIRECTORY))}/cluster\.yaml"
_SETTINGS = "|".join(
    rf"{name}\.{key}"
    for name, field in ClusterConfig.model_fields.items()
    for section in sections_in(field.annotation)
    for key in section.model_fields
)
#: What is still of no use to the reader once the options are in place.
_NEEDS_FILE = re.compile(rf"cluster\.yaml|timeout_factor|(?<![\w./-])({_SETTINGS})\b")
RETRY = "Correct that, then run the same command again."


def name_options(text: str) -> str:
    """Replace the names of settings by their options, and leave out the generated file."""
    text = re.sub(rf"{_FILE}(:\d+)?: | --config {_FILE}", "", text)
    text = re.sub(_FILE, "the command line", text)
    return _WITH_OPTION.sub(lambda found: OPTIONS[found[1]] + found[2], text)


def reword_remedy(remedy: str) -> str:
    if "onebaton config check" in remedy:
        return RETRY
    remedy = name_options(remedy)
    if _NEEDS_FILE.search(remedy):
        return (
            f"{remedy} `assess` has no settings: to change one, run `onebaton adopt`. "
            "`onebaton rehearse` then makes the same trials."
        )
    return remedy


@contextlib.contextmanager
def naming_options() -> Iterator[None]:
    """Reword the error with which the block ends."""
    try:
        yield
    except OnebatonError as error:
        error.message = name_options(error.message)
        error.details = tuple(map(name_options, error.details))
        error.resolution = error.resolution and reword_remedy(error.resolution)
        raise
