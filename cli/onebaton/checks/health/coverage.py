"""Which command is the first that can make each kind of check."""

#: In the order of an upgrade. Each needs something that the commands before it do not have.
_FIRST_CHECKED_BY = {
    "doctor": "the zone's health, its machines, and what new nodes would lack",
    "rehearse": "the image on a copy of the database, with the files that objects and hooks need",
    "rollout": "the new nodes' access to hypervisors, storage and other services",
}


def list_unchecked(first_command: str) -> tuple[str, ...]:
    """Name what is left to this command and the later ones."""
    commands = [*_FIRST_CHECKED_BY]
    left = commands[commands.index(first_command) :]
    return tuple(f"not checked until `onebaton {one}`: {_FIRST_CHECKED_BY[one]}" for one in left)
