"""The section ``configuration`` of ``cluster.yaml``."""

import re
from typing import Annotated

from pydantic import AfterValidator, Field

from onebaton.config.inventory import can_move
from onebaton.config.types import SecretSource, Section, Text, absolute

DEFAULT_DIRECTORY = "opennebula"


def _secret_name(value: str) -> str:
    if not (can_move(value) or re.fullmatch(r"[\w-]+", value, re.ASCII)):
        raise ValueError("must be a name such as ldap_password, or the path of a carried file")
    return value


class OverlayConfig(Section):
    """Your changes of OpenNebula's configuration, your hooks, and their secrets."""

    directory: Annotated[Text, AfterValidator(absolute)] = DEFAULT_DIRECTORY
    """Directory with the changes: etc/one/oned.conf in it has your settings of that file."""
    secrets: dict[Annotated[str, AfterValidator(_secret_name)], SecretSource] = Field(default={})
    """The source of each secret that these files refer to by name, and of carried files by their
    paths, e.g. {ldap: {env: LDAP_PASSWORD}, /etc/ssl/private/cloud.key: {file: secrets/key}}."""

    @property
    def secret_files(self) -> list[str]:
        return [name for name in self.secrets if name.startswith("/")]
