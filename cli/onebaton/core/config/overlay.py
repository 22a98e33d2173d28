"""The section ``configuration`` of ``cluster.yaml``."""

import re
from typing import Annotated, Self

from pydantic import AfterValidator, Field, PrivateAttr, ValidationInfo, model_validator

from onebaton.core.config.inventory import can_move
from onebaton.core.config.types import SecretSource, Section, Text, absolute

DEFAULT_DIRECTORY = "opennebula"


def _secret_name(value: str) -> str:
    if not (can_move(value) or re.fullmatch(r"[\w-]+", value, re.ASCII)):
        raise ValueError("must be a name such as ldap_password, or the path of a carried file")
    return value


class OverlayConfig(Section):
    """Your changes of OpenNebula's configuration, your hooks, and their secrets."""

    directory: Annotated[Text, AfterValidator(absolute)] = DEFAULT_DIRECTORY
    """Directory with the changes: etc/one/oned.conf in it has your settings of that file. The
    default also counts without this section."""
    secrets: dict[Annotated[str, AfterValidator(_secret_name)], SecretSource] = Field(default={})
    """The source of each secret that these files refer to by name, and of carried files by their
    paths, e.g. {ldap: {env: LDAP_PASSWORD}, /etc/ssl/private/cloud.key: {file: secrets/key}}."""

    _is_default: bool = PrivateAttr(default=False)

    @model_validator(mode="after")
    def _compare_with_default(self, info: ValidationInfo) -> Self:
        self._is_default = self.directory == absolute(DEFAULT_DIRECTORY, info)
        return self

    @property
    def may_be_missing(self) -> bool:
        """git removes a directory with its last file. Only the default cannot be mistyped."""
        return self._is_default

    @property
    def secret_files(self) -> list[str]:
        return [name for name in self.secrets if name.startswith("/")]

    def without_secret_files(self) -> Self:
        """For a clone. It only names the other secrets, and leaves out the settings with them."""
        named = {name: one for name, one in self.secrets.items() if name not in self.secret_files}
        return self.model_copy(update={"secrets": named})
