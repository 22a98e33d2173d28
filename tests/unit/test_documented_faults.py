"""The tests and make targets that the page on tests and the contributor's guide name exist."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = ("docs/tests.md", "CONTRIBUTING.md")


@pytest.mark.parametrize("page", PAGES)
def test_named_tests_exist(page: str) -> None:
    paths = re.findall(r"\btests/[\w/]+(?:\.py)?", (ROOT / page).read_text())
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("page", PAGES)
def test_named_make_targets_exist(page: str) -> None:
    named = set(re.findall(r"`make ([a-z-]+)", (ROOT / page).read_text()))
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert named
    assert named <= targets
