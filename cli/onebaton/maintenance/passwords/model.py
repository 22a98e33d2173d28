"""The logins of a zone's two built-in users, as one server has them."""

import hashlib
import re
from dataclasses import dataclass, field
from typing import Literal

from onebaton.core.errors import ConfigError
from onebaton.core.model.secret import Secret

UserName = Literal["oneadmin", "serveradmin"]
#: Their ids, and the authentication drivers with which OpenNebula has created them.
USERS: dict[UserName, tuple[int, str]] = {
    "oneadmin": (0, "core"),
    "serveradmin": (1, "server_cipher"),
}
#: The beginning of the login token that the servers use while oneadmin's password changes.
TOKEN_PREFIX = "onebaton-password-change-"  # noqa: S105 - the rest is random
MAX_LENGTH = 256


@dataclass(frozen=True, slots=True)
class Account:
    """A user in one server's database.

    :param digest: of its password.
    :param token: the one with ``TOKEN_PREFIX``, if it has that.
    """

    name: str
    driver: str
    digest: str = field(repr=False)
    token: Secret | None = None


@dataclass(frozen=True, slots=True)
class Login:
    """The user and the password or token in a machine's ``one_auth``."""

    user: str
    password: Secret
    has_vip: bool


def digest_of(password: Secret) -> str:
    return hashlib.sha256(password.reveal().encode()).hexdigest()


def require_valid(password: Secret) -> None:
    """``oned`` refuses spaces. Without a locale, its Ruby tools cannot read other than ASCII."""
    if not re.fullmatch(f"[!-~]{{1,{MAX_LENGTH}}}", password.reveal()):
        raise ConfigError(
            "zone.credentials.password is no valid password for oneadmin",
            resolution=f"Choose up to {MAX_LENGTH} letters, digits and punctuation marks of ASCII, "
            "without spaces. Nothing was changed.",
        )
