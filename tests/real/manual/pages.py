"""The commands and settings in the fenced blocks of three pages of the manual."""

import re
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent

DOCS = Path(__file__).resolve().parents[3] / "docs"
PAGES = ("day-two.md", "clones.md", "rollback.md")
#: Words of the snippets that this lab cannot run, each with the test that has its subject.
NOT_RUN = {
    # It needs a VM that the old release cannot store.
    "onebaton rollback --accept-loss row:vm_pool:12": "tests/real/failed/test_broken_drivers.py",
    # It needs podman hosts.
    "router:": "tests/real/test_staging.py",
}
_BLOCK = re.compile(r"^ *(```|~~~).*?\n(.*?)^ *\1", re.DOTALL | re.MULTILINE)
_COMMAND = re.compile(r"(onebaton|git|make) [^'\"<|\\]*")


def split_page(page: str) -> Iterator[str]:
    """Each command of a block that only lists commands, without its comment. Others are whole."""
    for _, block in _BLOCK.findall(page):
        lines = [re.sub(r"(^| +)#.*", "", line).strip() for line in block.splitlines()]
        if all(_COMMAND.fullmatch(line) for line in lines if line):
            yield from (command for line in lines if line for command in line.split(" && "))
        else:
            yield dedent(block)


def read_snippets() -> set[str]:
    return {snippet for name in PAGES for snippet in split_page((DOCS / name).read_text())}


def find_snippet(words: str) -> str:
    found = [snippet for snippet in read_snippets() if words in snippet]
    assert len(found) == 1, f"{len(found)} blocks of the manual have {words!r}"
    return found[0]


def list_left(done: set[str]) -> list[str]:
    """The snippets that are neither among these nor excused."""
    return sorted(read_snippets() - done - {*map(find_snippet, NOT_RUN)})
