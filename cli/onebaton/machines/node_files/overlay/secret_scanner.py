"""Decides whether a text may go into the repository or into a plan (docs/configuration.md).

The zone's own secrets are matched exactly. Others are found by keywords, by the ways in which hooks
log in, and by the detectors of ``detect-secrets``.
"""

import json
import re
import shlex
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache, cached_property
from typing import TYPE_CHECKING
from urllib.parse import quote

from onebaton.core.model.secret import SUSPECTED_SECRET, Secret
from onebaton.machines.node_files.settings.syntax import REFERENCE

if TYPE_CHECKING:
    from detect_secrets.plugins.base import BasePlugin

#: Nearly every script has these default passwords, and any shorter text, for another reason.
PUBLIC_WORDS, MIN_LENGTH = ("oneadmin", "opennebula"), 4
#: A longer line counts as a secret: nobody reviews it, and the detectors would be slow.
MAX_LINE = 2000
#: The rest of a command, with the lines that continue it.
_ARGUMENTS = r"(?:[\\,\[(]\n|.){0,400}?[\s\"']"
_LOGINS = (
    r"\b(?:one|server)admin:(?!(?:oneadmin|root)\s)[^\s\"'$]",
    r"(?i:session|auth|login|client|server)\w*(?:[,(]\n|.){0,200}?[\"'][\w.@-]+:(?!//|:)[^\s\"']",
    r"(?i:auth)\W{1,5}[\w.@-]+[\"'],\s*[\"']",
    r"[\s\"'](?:-[a-zA-Z]*[uU]|--(?:proxy-)?user)[\s=,\"']*[\w.@${}\\-]+[:%][^\s:]",
    r"(?i:sshpass)",
    rf"\b(?:ipmi[\w-]+|fence_\w+|racadm|mosquitto_\w+|mongo\w*|login){_ARGUMENTS}-[pP]",
    rf"\bldap\w+{_ARGUMENTS}-w",
    rf"\bredis-cli{_ARGUMENTS}-a",
    rf"\bsnmp\w+{_ARGUMENTS}-[cAX]",
    rf"\bnsupdate{_ARGUMENTS}-y",
)
_SIGNS = "|".join((f"(?i:{SUSPECTED_SECRET})", *_LOGINS))
#: A reference, with the name of the setting whose value it is.
_NAMED_REFERENCE = rf"(?:\b[\w-]+[\"' ]*[=:][\"' ]*)?{REFERENCE.pattern}"


@dataclass(frozen=True)
class SecretScanner:
    """Searches texts for secrets, without any connection of its own.

    :param read_own: returns the zone's secrets, and is called at the first search. ``None`` means
        that they are unknown, so that every text may hold one.
    """

    read_own: Callable[[], Iterable[Secret] | None]

    def may_hold_secret(self, text: str) -> bool:
        if self._own_forms is None or self.holds_own_secret(text):
            return True
        if any(len(line) > MAX_LINE for line in text.splitlines()):
            return True
        text = re.sub(_NAMED_REFERENCE, "", text)
        return bool(re.search(_SIGNS, text)) or any(map(_is_detected, {*text.splitlines()}))

    def holds_own_secret(self, text: str) -> bool:
        return any(form in text for form in self._own_forms or ())

    @cached_property
    def _own_forms(self) -> set[str] | None:
        if (secrets := self.read_own()) is None:
            return None
        return {form for secret in secrets for form in _list_forms(secret.reveal().strip())}


def _list_forms(value: str) -> Iterator[str]:
    """Yield a secret as it is written in a script, a string, a URL or an HTTP header."""
    if len(value) < MIN_LENGTH or value in PUBLIC_WORDS:
        return
    yield from (value, json.dumps(value)[1:-1], quote(value, safe=""))
    yield from (shlex.quote(value), value.replace("'", "'\\''"))
    yield re.sub(r'[$`"\\]', r"\\\g<0>", value)
    yield from (b64encode(text.encode()).decode() for text in (value, f"{value}\n"))


def _is_detected(line: str) -> bool:
    """Ask each detector. Unlike the library's scans, this never tries a finding at its service."""
    from detect_secrets.plugins.high_entropy_strings import HighEntropyStringsPlugin

    for detector in _load_detectors():
        for found in detector.analyze_string(line):
            if not isinstance(detector, HighEntropyStringsPlugin):
                return True
            if detector.calculate_shannon_entropy(found) > detector.entropy_limit:
                return True
    return False


@cache
def _load_detectors() -> list["BasePlugin"]:
    from detect_secrets.core.plugins.util import get_mapping_from_secret_type_to_class

    return [kind() for kind in get_mapping_from_secret_type_to_class().values()]
