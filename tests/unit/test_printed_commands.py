"""Every command line that onebaton prints is accepted by its own parser."""

import ast
import importlib
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
import typer

import onebaton
from onebaton.commands.framework import ParserError
from onebaton.core.options import SHARED_OPTIONS, Options
from onebaton.main import COMMANDS

EVERYTHING = Options(
    Path("x.yaml"), "7.4.0", "s", cut="offline", accepted=("t",), clone="try", until="joined"
)


def parse(line: str) -> None:
    """Raises an error for an unknown command or option; arguments may be missing."""
    _, *words = shlex.split(line)
    module, _ = COMMANDS[words[0]]
    command = typer.main.get_command(importlib.import_module(f"onebaton.commands.{module}").app)
    while hasattr(command, "commands"):
        name = words.pop(0) if words[:1] and words[0] in command.commands else None
        command = command.commands[name or command.default_command]
    command.make_parser(typer.Context(command)).parse_args(words)


@pytest.mark.parametrize("plan", [None, Path("p.json")])
@pytest.mark.parametrize("command", SHARED_OPTIONS)
def test_a_derived_command_parses(command, plan):
    parse(replace(EVERYTHING, plan=plan).command_line(command))


def test_the_parser_rejects_what_a_command_does_not_take():
    with pytest.raises(ParserError):
        parse("onebaton verify --version 7.4.0")


def list_texts(file: Path):
    """Each string of a module; X stands for the values of an f-string."""
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.JoinedStr):
            yield "".join(p.value if isinstance(p, ast.Constant) else "X" for p in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def test_commands_in_messages_parse():
    files = Path(onebaton.__file__).parent.rglob("*.py")
    pattern = re.compile(r"`(onebaton [a-z][^`]*)`")
    lines = {line for file in files for text in list_texts(file) for line in pattern.findall(text)}
    assert len(lines) > 30
    for line in sorted(lines):
        parse(f"{line} VALUE")  # a message may name an option without its value


@pytest.mark.parametrize("command", ["switchover", "continue", "unpark", "fsck", "bootstrap"])
def test_a_command_that_changes_the_zone_accepts_yes(command):
    parse(f"onebaton {command} --yes")
