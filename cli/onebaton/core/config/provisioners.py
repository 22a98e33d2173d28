"""The operator's own Packer provisioners in ``cluster.yaml``."""

import re
from collections.abc import Iterator
from typing import Any

from pydantic import Field, field_validator

from onebaton.core.config.types import ExistingPath, Many, PackerName, Section

#: With these, Packer would skip a provisioner or a setting without a word.
_SELECTORS = ("only", "except", "override")
#: Settings whose paths are in the image, or name a program. All others may name an input.
_NO_INPUT = re.compile(
    r"destination|inline.*|remote_.*|staging_dir.*|working_directory|.*command|.*bin_dir|env"
)
#: A path that is absolute, or leaves its directory. Ansible reads a file from ``@PATH``.
_OUTSIDE = re.compile(r"(\S*@)?(/|~|(\S*/)?\.\.(/|$))")


class ProvisionerConfig(Section):
    """One of your own Packer provisioners."""

    type: PackerName
    """The provisioner, e.g. ansible, ansible-local, file or shell."""
    files: Many[ExistingPath] = ()
    """The files and directories that it reads. `settings` find each by the last part of its
    path."""
    settings: dict[PackerName, Any] = Field(default={})
    """Its settings, as in Packer's manual. No secrets."""

    @field_validator("settings")
    @classmethod
    def _reads_only_inputs(cls, settings: dict[str, Any]) -> dict[str, Any]:
        for key, value in settings.items():
            if key in _SELECTORS:
                raise ValueError(f"remove `{key}`: a bake has only one source")
            is_outside = any(map(_OUTSIDE.match, _list_texts(key, value)))
            if is_outside and not _NO_INPUT.fullmatch(key):
                raise ValueError(
                    f"`{key}` names a path that is no input of the image: add the path to "
                    "`files`, and write only its last part here"
                )
        return settings


def _list_texts(key: str, value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list | tuple | dict):
        for entry in value.values() if isinstance(value, dict) else value:
            yield from _list_texts(key, entry)
    elif not isinstance(value, int | float):
        raise ValueError(f"`{key}` has an empty value, or one that needs quotes")  # noqa: TRY004 - for pydantic
