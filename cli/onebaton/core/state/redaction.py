"""Removes secrets from a text that others have written."""

import base64
import json
import re
from collections.abc import Iterable
from urllib.parse import quote

from onebaton.core.errors import hide_url_passwords
from onebaton.core.model.secret import Secret

HIDDEN = "***"
_NAMED = r"(?:passw(?:or)?d|passphrase|secret|token|signature|credential|api[_-]?key|authorization)"
_PLAIN = r"""(?:'[^'\n]*'|(?:(?:basic|bearer)[ ]+)?[^\s,&"'\]]+)"""
#: Secret-like text: logins in URLs, keys, command options and setting values, but not settings that
#: only locate a secret. The first group stays visible.
_LOOKS_SECRET = tuple(
    re.compile(pattern, re.IGNORECASE | re.DOTALL)
    for pattern in (
        r"(://)[^/\s\"'@]+(?=@)",
        r"(-----BEGIN [A-Z ]*PRIVATE KEY-----)(?:.*?(?=-----END)|.*)",
        rf"(--[\w-]*{_NAMED}[\w-]*[\"']?[ ,=]+[\"']?){_PLAIN}",
        rf"({_NAMED}\w*[\"']?[ \t]*[=:][ \t]*\")(?:\\.|[^\"\\\n])*",
        rf"({_NAMED}\w*[\"']?[ \t]*[=:][ \t]*)(?![\s{{\[]|null|true|false){_PLAIN}",
    )
)


def hide(text: str, secrets: Iterable[Secret]) -> str:
    """Redact these secrets in their common encodings, and anything that looks like a secret."""
    forms = set()
    for secret in secrets:
        value = secret.reveal()
        forms |= {value, json.dumps(value)[1:-1], quote(value, safe="")}
        forms |= {json.dumps(value, ensure_ascii=False)[1:-1]}
        forms |= {base64.b64encode(value.encode()).decode()}
    # The longest first: a shorter one may be a part of it.
    for form in sorted(forms - {""}, key=len, reverse=True):
        text = text.replace(form, HIDDEN)
    text = hide_url_passwords(text)
    for pattern in _LOOKS_SECRET:
        text = pattern.sub(rf"\1{HIDDEN}", text)
    return text
