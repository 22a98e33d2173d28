"""`tests/real/manual` runs every block of its pages. This finds a new block without the lab."""

import ast

from tests.real.manual.pages import DOCS, NOT_RUN, find_snippet, list_left, split_page


def list_used() -> set[str]:
    used = set()
    for node in ast.walk(ast.parse((DOCS.parent / "tests/real/manual/test_pages.py").read_text())):
        match node:
            case ast.Call(ast.Attribute(ast.Name("reader"), method), [ast.Constant(words), *_]):
                if method == "run":
                    used.add(words)
                elif method.endswith("_block"):
                    used.add(find_snippet(words))
    return used


def test_every_block_is_run_or_has_another_test():
    assert list_left(list_used()) == []
    assert all((DOCS.parent / test).is_file() for test in NOT_RUN.values())


def test_a_list_of_commands_is_split_and_a_script_is_not():
    script = "onebaton exec -- cat < key\nonebaton plan\n"
    page = (
        f"```sh\ngit pull   # first\nonebaton bake && onebaton plan\n```\ntext\n```\n{script}```\n"
        "1. Then:\n   ```yaml\n   zone:\n     size: 5\n   ```\n"
    )
    whole = [script, "zone:\n  size: 5\n"]
    assert [*split_page(page)] == ["git pull", "onebaton bake", "onebaton plan", *whole]
