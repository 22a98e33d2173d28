"""The manual agrees with the code."""

import re
import runpy
from pathlib import Path

import pytest

from onebaton.core.config.inventory import _BAKED, _OTHER_KINDS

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


def test_the_reference_of_the_settings_is_current(capsys) -> None:
    runpy.run_path(str(ROOT / "docs/settings.py"), run_name="__main__")
    assert (ROOT / "docs/settings.md").read_text() == capsys.readouterr().out, "run `make docs`"


def test_each_kind_of_item_is_in_the_table_of_losses() -> None:
    listed = set(re.findall(r"`([a-z-]+):", (ROOT / "docs/losses.md").read_text()))
    assert {*_BAKED, *_OTHER_KINDS} <= listed


def test_each_page_and_heading_that_the_code_names_exists() -> None:
    missing = []
    for path in (ROOT / "cli").rglob("*.*"):
        if path.suffix not in (".py", ".sh", ".rb", ".toml"):
            continue
        for heading, name in re.findall(r'(?:"([^"\n]+)" in )?docs/([\w-]+\.md)', path.read_text()):
            page = ROOT / "docs" / name
            if not page.exists() or f"# {heading}" not in page.read_text():
                missing.append((path.name, name, heading))
    assert missing == []
