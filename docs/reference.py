"""Hook of mkdocs: the pages of the site that are generated from the code, and its first page.

They are generated at each build and never committed, so they cannot differ from the tool.
"""

import ast
import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import typer
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from typer.cli import get_docs_for_click

from onebaton.checks.health.doctor import CHECKS
from onebaton.core import errors
from onebaton.main import COMMANDS

ROOT = Path(__file__).parents[1]


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Called by mkdocs when it has found the pages that are written by hand."""
    pages = {
        "index.md": (ROOT / "README.md").read_text("utf-8").replace("](docs/", "]("),
        "commands.md": "\n".join(_commands()),
        "messages.md": "\n".join(_messages()),
    }
    for name, text in pages.items():
        files.append(File.generated(config, name, content=text))


def _commands() -> Iterator[str]:
    yield "# Commands\n"
    yield "`onebaton COMMAND --help` shows the same in the terminal.\n"
    for name, (module, _) in COMMANDS.items():
        group = typer.main.get_command(importlib.import_module(f"onebaton.commands.{module}").app)
        context = typer.Context(group, info_name="onebaton")
        yield get_docs_for_click(
            obj=group.commands[name], ctx=context, indent=1, name=name, call_prefix="onebaton"
        )


# Messages


def _messages() -> Iterator[str]:
    """The doctor's checks, and each error with a constant text and a remedy, by exit status."""
    yield "# Errors and remedies\n"
    yield "Search for a part of the message that holds no name or number: … stands for those.\n"
    yield "## What the doctor checks\n"
    yield "`onebaton doctor` reports each failed check with its remedy.\n"
    yield "| requirement | reason | blocks a rollout |\n|---|---|---|"
    for check in CHECKS:
        yield f"| {check.condition} | {check.because} | {'yes' if check.blocks else ''} |"
    kinds = {
        name: kind
        for name, kind in vars(errors).items()
        if isinstance(kind, type) and issubclass(kind, errors.OnebatonError)
    }
    found: dict[errors.Status, dict[str, str]] = {}
    for path in Path(errors.__file__).parents[1].rglob("*.py"):
        for call in ast.walk(ast.parse(path.read_text("utf-8"))):
            if not (isinstance(call, ast.Call) and ast.unparse(call.func) in kinds and call.args):
                continue
            way_out = {word.arg: word.value for word in call.keywords}.get("resolution")
            message, resolution = _text(call.args[0]), _text(way_out)
            if message and resolution:
                found.setdefault(kinds[ast.unparse(call.func)].status, {})[message] = resolution
    for status, message, remedy in _script_errors():
        found[status][message] = remedy
    for status, texts in sorted(found.items()):
        yield f"\n## Exit status {status.value}: {status.name.lower().replace('_', ' ')}\n"
        yield "| message | remedy |\n|---|---|"
        for message in sorted(texts, key=lambda text: text.lstrip("… ").lower()):
            yield f"| {message} | {texts[message]} |"


def _script_errors() -> Iterator[tuple[errors.Status, str, str]]:
    """Status, message and remedy of each call of the functions in ``node/access/errors.sh``."""
    quoted = r"""[\s\\]+("[^"]+"|'[^']+')"""
    for path in Path(errors.__file__).parents[1].rglob("*.sh"):
        for kind, *texts in re.findall(rf"(refuse|fail) [a-z-]+{quoted * 2}", path.read_text()):
            variable = r"\$?\{.*?\}|\$\(\(.*?\)\)|\$\w+"
            message, remedy = (re.sub(variable, "…", text[1:-1]) for text in texts)
            status = errors.Status.REFUSED if kind == "refuse" else errors.Status.STEP_FAILED
            yield status, message, remedy


def _text(node: ast.expr | None) -> str:
    """A text in the code, as Markdown in a table; empty if it is put together elsewhere."""
    parts = node.values if isinstance(node, ast.JoinedStr) else [node]
    texts = [str(one.value) if isinstance(one, ast.Constant) else "…" for one in parts]
    text = "".join(texts)
    return text.replace("|", "\\|").replace("<", "&lt;") if text.strip("…: ") else ""
