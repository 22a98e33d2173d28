"""Numbers with their nouns, for messages."""


def plural(count: int, one: str, several: str = "") -> str:
    """``1 server`` or ``3 servers``; ``several`` is for words that do not just gain an s."""
    return f"{count} {one if count == 1 else several or f'{one}s'}"
