"""Finds the commands that an edited sudoers file would deny to the new drivers."""

import re
from fnmatch import fnmatchcase

_ALIAS = re.compile(r"^\s*Cmn?d_Alias\s+(\w+)\s*=(.*)", re.MULTILINE)
_RULE = re.compile(r"^\s*(?:\S+,\s*)*%?oneadmin(?:,\s*\S+)*\s+[^=\s]+\s*=(.*NOPASSWD.*)", re.M)
#: The target user and the tags before a command.
_PREFIX = re.compile(r"\([^)]*\)|\b[A-Z_]+:")


def find_denied(packaged: str, future: str) -> tuple[str, ...]:
    """The commands that oneadmin may run with the first rules, but not with the second."""
    granted = _list_granted(future)

    def is_granted(command: str) -> bool:
        # A program without arguments may be run with any.
        forms = (command, command.partition(" ")[0], "ALL")
        return any(fnmatchcase(form, rule) for rule in granted for form in forms)

    return tuple(sorted(command for command in _list_granted(packaged) if not is_granted(command)))


def _list_granted(rules: str) -> set[str]:
    text = re.sub(r"#.*", "", rules).replace("\\\n", " ")
    aliases, waiting, found = dict(_ALIAS.findall(text)), _RULE.findall(text), set[str]()
    while waiting:
        for entry in _PREFIX.sub("", waiting.pop()).split(","):
            command = " ".join(entry.split())
            if command in aliases:
                waiting.append(aliases.pop(command))
            elif command.startswith("/") or command == "ALL":
                found.add(command)
    return found
