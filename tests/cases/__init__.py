"""Inputs that were reconstructed from public bug reports, and from what installers write.

Their addresses and host names are data: nothing connects to them.
"""

from pathlib import Path


def read_case(name: str) -> str:
    return (Path(__file__).parent / name).read_text("utf-8")
