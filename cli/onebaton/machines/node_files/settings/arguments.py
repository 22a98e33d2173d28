"""Merges two changes of a list in ``oned.conf``: ``-t 15 -d shared,ssh`` or ``ssh,ldap``."""

import re


def is_list(value: str) -> bool:
    return value.startswith("-") or re.fullmatch(r"[\w-]+(\s*,\s*[\w-]+)+", value) is not None


def merge_arguments(original: str, edited: str, new: str) -> str | None:
    """The new value with what the operator added and removed; ``None`` if the changes conflict."""
    before, ours, theirs = map(_split, (original, edited, new))
    if before is None or ours is None or theirs is None:
        return None
    merged = {}
    for option in {**theirs, **ours}:
        was, own, other = before.get(option), ours.get(option), theirs.get(option)
        value = other if own == was else own
        if was not in (own, other) and own != other:
            value = _merge_names(was or "", own, other) if own and other else None
            if value is None:
                return None
        if value is not None:
            merged[option] = value
    return _join(merged)


def unite_arguments(edited: str, new: str) -> str:
    """Add the new value's names to the edited lists, if the original is unknown."""
    ours, theirs = _split(edited), _split(new)
    if ours is None or theirs is None:
        return edited
    united = {key: _merge_names("", own, theirs.get(key, "")) or own for key, own in ours.items()}
    return _join(united)


def _split(value: str) -> dict[str, str] | None:
    """The words after each option; ``None`` if an option is repeated."""
    parts = ["", *re.split(r"(?:^|\s)(--?[A-Za-z][\w-]*)(?=\s|$)", re.sub(r"\s*,\s*", ",", value))]
    options = dict(zip(parts[::2], map(str.strip, parts[1::2]), strict=True))
    return options if 2 * len(options) == len(parts) else None


def _join(options: dict[str, str]) -> str:
    return " ".join(word for pair in options.items() for word in pair if word)


def _merge_names(original: str, edited: str, new: str) -> str | None:
    texts = original + edited + new
    if "," not in texts or " " in texts:
        return None
    before, ours, theirs = ([*filter(None, text.split(","))] for text in (original, edited, new))
    removed = {*before} - ({*ours} & {*theirs})
    names = [name for name in dict.fromkeys((*theirs, *ours)) if name not in removed]
    # Each action of "-l deploy=script" may have one script.
    is_unique = len({name.partition("=")[0] for name in names}) == len(names)
    return ",".join(names) if is_unique else None
