"""A string that is hidden from ``repr``, ``str``, formats, logs and JSON; and signs of one."""

import re

PRIVATE_KEY = re.compile(rb"^-----BEGIN [A-Z ]*PRIVATE KEY", re.MULTILINE)
#: Text that may hold a secret, in any case; for ``re`` and for ``grep -E``.
SUSPECTED_SECRET = (
    "PRIVATE KEY|://[^/@ ]+:[^/@ ]+@|passw(or)?d|passphrase|auth_?pass|secret|token|credential"  # noqa: S105 - a pattern
    "|authorization|api.?key|community|(pass|pwd?|\\bkey|psk)[\"']?[ \t]*[=:]|[ \t]-p[^ -]"
    "|/hooks?/[^ ]*[0-9]|hooks\\."
)


class Secret:
    __slots__ = ("_value",)

    def __init__(self, value: str) -> None:
        self._value = value

    def reveal(self) -> str:
        """The plain text; call this only where the text is sent to its destination."""
        return self._value

    def __repr__(self) -> str:
        return "Secret('***')"

    __str__ = __repr__

    def __format__(self, spec: str) -> str:
        return format(repr(self), spec)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and other._value == self._value

    def __hash__(self) -> int:
        return hash(self._value)

    def __reduce__(self) -> tuple[type, tuple[str]]:
        raise TypeError("a secret is not pickled")
