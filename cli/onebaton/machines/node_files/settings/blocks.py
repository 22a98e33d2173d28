"""The top-level keys of YAML files, and the variables of shell files. A value is all its lines."""

import json
import re
import shlex

from onebaton.core.config.yaml_file import find_syntax_error, is_same_yaml
from onebaton.machines.node_files.settings.syntax import (
    MINUS,
    REFERENCE,
    InvalidLineError,
    Key,
    Reveal,
    Syntax,
    Values,
    append,
    hide_minus,
)

_VARIABLE = re.compile(rf"({MINUS})?(?:export +)?(\w+)=")
_COMMENT = r"[ \t]*(?:#.*)?\n"
_BLOCK = re.compile(
    rf"^(?:{_VARIABLE.pattern}|(?P<key>(?:{MINUS})?:?\w[\w .-]*):(?!\S)).*"
    rf"(?>(?:\n(?>(?:{_COMMENT})*)(?:[ \t]+[^#\s]|- |[\]}}]).*)*)",
    re.MULTILINE,
)
_WHOLE_REFERENCE = re.compile(
    rf"^([^#=\n]*?(?:: +|=| *- +))([\"']?){REFERENCE.pattern}\2(?=[ \t]*$|[ \t]+#)", re.MULTILINE
)


class Blocks(Syntax):
    def read(self, text: str) -> Values:
        return {_key_of(block): _without_comments(block[0]) for block in _BLOCK.finditer(text)}

    def write(self, text: str, key: Key, value: str | None) -> str:
        own = [block for block in _BLOCK.finditer(text) if _key_of(block) == key]
        for block in reversed(own):
            new = f"{value}\n" if value is not None and block is own[-1] else ""
            text = text[: block.start()] + new + text[block.end() + 1 :]
        return text if own or value is None else append(text, value)

    def check(self, changes: str, stock: Values) -> None:
        text, seen = hide_minus(changes), set[str]()
        kinds = {_is_variable(value) for value in stock.values()}
        rest = _BLOCK.sub(lambda block: "\n" * block[0].count("\n"), text)
        for line, content in enumerate(rest.split("\n"), 1):
            if content.strip() != "---" and not re.fullmatch(_COMMENT, f"{content}\n"):
                raise InvalidLineError(
                    line, "this is no setting: write `:key: value` or NAME=value"
                )
        for block in _BLOCK.finditer(text):
            line, name = text.count("\n", 0, block.start()), _key_of(block).name.removeprefix(MINUS)
            if kinds and _is_variable(block[0]) not in kinds:
                form = "NAME=value" if True in kinds else "`:key: value`"
                raise InvalidLineError(line + 1, f"the settings of this file have the form {form}")
            if error := (1, f"{name} is set twice") if name in seen else _find_error(block[0]):
                raise InvalidLineError(line + error[0], error[1])
            seen.add(name)

    def matches(self, wanted: str | None, found: str | None) -> bool:
        """Compare YAML by its content: ``onecfg`` writes its own indentation and quotes."""
        if super().matches(wanted, found):
            return True
        return bool(wanted and found and not _is_variable(wanted) and is_same_yaml(wanted, found))

    def _mark_removed(self, value: str) -> str:
        return MINUS + value

    def insert_secrets(self, value: str, reveal: Reveal) -> str:
        def insert(found: re.Match[str]) -> str:
            secret = reveal(found[3])
            in_yaml = json.dumps(secret, ensure_ascii=False)
            return found[1] + (shlex.quote(secret) if _is_variable(value) else in_yaml)

        return _WHOLE_REFERENCE.sub(insert, value)


def _key_of(block: re.Match[str]) -> Key:
    return Key((block["key"] or f"{block[1] or ''}{block[2]}").strip())


def _is_variable(value: str) -> bool:
    return _VARIABLE.match(value) is not None


def _without_comments(block: str) -> str:
    has_literal = re.search(r"(?m): +[|>][-+\d]*\s*$", block)
    return block if has_literal else re.sub(rf"(?m)^{_COMMENT}", "", block).rstrip()


def _find_error(block: str) -> tuple[int, str] | None:
    if REFERENCE.search(_WHOLE_REFERENCE.sub("", _without_comments(block))):
        return 1, "a secret must be a whole value"
    if not _is_variable(block):
        return find_syntax_error(block)
    try:
        shlex.split(block, comments=True)
    except ValueError:
        return 1, "a closing quotation mark is missing"
    return None
