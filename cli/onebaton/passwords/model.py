"""The logins of a zone's two built-in users, as one server has them."""

import hashlib
from dataclasses import dataclass, field
from typing import Literal

from onebaton.errors import ConfigError
from onebaton.model.secret import Secret

UserName = Literal["oneadmin", "serveradmin"]
#: Their ids, and the authentication drivers with which OpenNebula has created them.
USERS: dict[UserName, tuple[int, str]] = {
    "oneadmin": (0, "core"),
    "serveradmin": (1, "server_cipher"),
}
#: The beginning of the login token that the servers use while oneadmin's password changes.
TOKEN_PREFIX = "onebaton-password-change-"  # noqa: S105 - the rest is random
MAX_BYTES = 256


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


def digest_of(password: Secret) -> str:
    return hashlib.sha256(password.reveal().encode()).hexdigest()


def require_valid(password: Secret) -> None:
    """Refuse what ``oned`` refuses, and what XML-RPC cannot carry."""
    text = password.reveal()
    if " " in text or not text.isprintable() or len(text.encode()) > MAX_BYTES:
        raise ConfigError(
            "zone.credentials.password is no valid password for OpenNebula",
            resolution=f"Choose one of up to {MAX_BYTES} bytes, without spaces or control "
            "characters. Nothing was changed.",
        )
