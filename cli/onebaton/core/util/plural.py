"""Numbers with their nouns, for messages."""


def plural(count: int, one: str, several: str = "") -> str:
    """Format ``1 server`` or ``3 servers``. ``several`` is an irregular plural."""
    return f"{count} {one if count == 1 else several or f'{one}s'}"
