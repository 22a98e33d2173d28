"""Temporary files for other programs."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def nameless_file(directory: str | None = None) -> Iterator[Path]:
    """A private file that is gone even if this run is killed."""
    with tempfile.TemporaryFile(dir=directory) as file:
        yield Path(f"/proc/{os.getpid()}/fd/{file.fileno()}")
