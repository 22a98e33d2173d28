"""Wraps text for the terminal, without breaking words or commands."""

import re
import textwrap

#: Commands stay on one line, so that they can be copied: those in backquotes, and one at the end.
_COMMAND = re.compile(r"`[^`]+`|(?<=: )onebaton .+$")


def wrap(text: str, width: int | None, *, first: str = "", further: str = "") -> str:
    """Wrap between words, unless ``width`` is ``None``; ``first`` and ``further`` indent."""
    lines: list[str] = []
    for line in text.splitlines() or [""]:
        indent = further if lines else first
        if width is None:
            lines.append(f"{indent}{line}")
            continue
        held = _COMMAND.sub(lambda found: found[0].replace(" ", "\0"), line)
        lines += textwrap.wrap(
            held,
            width,
            initial_indent=indent,
            subsequent_indent=further,
            break_long_words=False,
            break_on_hyphens=False,
        ) or [indent]
    return "\n".join(lines).replace("\0", " ")
