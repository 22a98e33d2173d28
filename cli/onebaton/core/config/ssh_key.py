"""Finds the public key of a private ssh key, without a prompt."""

import base64
import re
import shlex
from pathlib import Path

from onebaton.core import process
from onebaton.core.errors import ConfigError

TIMEOUT_S = 30.0
_OPENSSH = re.compile(rb"-----BEGIN OPENSSH PRIVATE KEY-----(.*?)-----END", re.DOTALL)
_MAGIC = b"openssh-key-v1\0"


def read_public_key(private: Path) -> str:
    """A line for ``authorized_keys``: the ``.pub`` file if there is one, or else derived."""
    public = private.with_name(f"{private.name}.pub")
    try:
        if public.exists():
            return public.read_text("utf-8").strip()
        if found := _OPENSSH.search(private.read_bytes()):
            return _extract(base64.b64decode(found[1]))
        argv = ["ssh-keygen", "-y", "-P", "", "-f", str(private)]
        return process.run(argv, timeout_s=TIMEOUT_S).stdout.strip()
    except (OSError, ValueError, process.ProgramError) as error:
        raise ConfigError(
            f"the public key of {private} cannot be read or derived",
            details=error.details if isinstance(error, process.ProgramError) else [str(error)],
            resolution="Name a private ssh key, or write its public key with: "
            f"ssh-keygen -y -f {shlex.quote(str(private))} > {shlex.quote(str(public))}",
        ) from None


def _extract(content: bytes) -> str:
    """A passphrase does not encrypt this part of the file (PROTOCOL.key of OpenSSH)."""
    rest = content.removeprefix(_MAGIC)
    for _field in ("cipher", "key derivation", "its options"):
        _, rest = _split_string(rest)
    key, _ = _split_string(rest[4:])  # after the number of keys
    kind, _ = _split_string(key)
    return f"{kind.decode('ascii')} {base64.b64encode(key).decode()}"


def _split_string(data: bytes) -> tuple[bytes, bytes]:
    """A string that begins with its length (RFC 4251), and what follows it."""
    end = 4 + int.from_bytes(data[:4], "big")
    if end > len(data):
        raise ValueError("the private key is damaged")
    return data[4:end], data[end:]
